package config

import (
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestKeysMatchConfigFields(t *testing.T) {
	var fields []string
	var walk func(t reflect.Type, path string)
	walk = func(t reflect.Type, path string) {
		if t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Struct {
			fields = append(fields, path)
			t, path = t.Elem(), path+"[]"
		}
		if t.Kind() != reflect.Struct {
			fields = append(fields, path)
			return
		}
		for i := range t.NumField() {
			if key := t.Field(i).Tag.Get("yaml"); key != "-" {
				walk(t.Field(i).Type, strings.TrimPrefix(path+"."+key, "."))
			}
		}
	}
	walk(reflect.TypeFor[Config](), "")
	var keys []string
	for _, k := range Keys {
		keys = append(keys, k.Path)
		if k.Doc == "" || k.Valid == "" {
			t.Errorf("%s: Doc or Valid is empty", k.Path)
		}
	}
	slices.Sort(fields)
	slices.Sort(keys)
	if !slices.Equal(fields, keys) {
		t.Errorf("Config has %q\nKeys has %q", fields, keys)
	}
}

// The example shows every key that has a default, with that default.
func TestExampleShowsTheDefaults(t *testing.T) {
	b, err := os.ReadFile("../../deploy/walbridge.yaml")
	require.NoError(t, err)
	section := ""
	shown := map[string]string{}
	for line := range strings.Lines(string(b)) {
		line = strings.TrimPrefix(strings.TrimPrefix(line, "# "), "#")
		name, value, ok := strings.Cut(line, ":")
		if !ok {
			continue
		}
		value, _, _ = strings.Cut(value, " #")
		if value = strings.TrimSpace(value); value == "" && !strings.HasPrefix(name, " ") {
			section = name + "."
			continue
		}
		if strings.HasPrefix(name, " ") {
			name = section + strings.TrimSpace(name)
		}
		shown[name] = value
	}
	for _, k := range Keys {
		if k.Default != "" && shown[k.Path] != k.Default {
			t.Errorf("%s: the example shows %q, the default is %q", k.Path, shown[k.Path], k.Default)
		}
	}
}

func TestSecretsFromTheEnvironment(t *testing.T) {
	env := []string{"WALBRIDGE_ZONE_B_URL=s3://b?external_id=hush", "WALBRIDGE_TRACING_HEADERS=authorization=hush"}
	c, err := Parse("w.yaml", []byte(valid), env, anyZone)
	require.NoError(t, err)
	if c.Zones[1].URL != "s3://b?external_id=hush" || c.Tracing.Headers != "authorization=hush" {
		t.Errorf("got %+v", c)
	}
	if _, err := Parse("w.yaml", []byte(valid), []string{"WALBRIDGE_ZONE_X_URL=file:///x"}, anyZone); err == nil {
		t.Error("a variable for an unknown zone was accepted")
	}
	// Errors must not leak secrets.
	for _, invalid := range []string{
		"WALBRIDGE_TRACING_HEADERS=hush", "WALBRIDGE_ZONE_B_URL=file:///srv/a?external_id=hush",
	} {
		if _, err := Parse("w.yaml", []byte(valid), []string{invalid}, anyZone); err == nil ||
			strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: got %v", invalid, err)
		}
	}
}

func TestChanges(t *testing.T) {
	a, err := Parse("w.yaml", []byte(valid), nil, anyZone)
	require.NoError(t, err)
	text := strings.Replace(valid, "linger: 0s", "linger: 1ms",
		1) + "log: {level: debug}\nsocket: {allow_users: [kafka]}\n"
	b, err := Parse("w.yaml", []byte(text), nil, anyZone)
	require.NoError(t, err)
	applied, needRestart := Changes(a, b)
	if !slices.Equal(applied, []string{"log.level", "socket.allow_users"}) ||
		!slices.Equal(needRestart, []string{"combine.linger"}) {
		t.Errorf("applied %q, need restart %q", applied, needRestart)
	}
}
