package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"
)

func TestAFileFromWindowsLoadsLikeAnyOther(t *testing.T) {
	path := filepath.Join(t.TempDir(), "walbridge.yaml")
	load := func(text string) (*Config, error) {
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		return Load(path, func(string) error { return nil })
	}
	good := "# one\n# two\n" + valid
	bad := good + "retention: long\n"
	want, err := load(good)
	require.NoError(t, err)
	_, wantErr := load(bad)
	require.Error(t, wantErr)

	for name, convert := range map[string]func(string) string{
		"CRLF":            func(text string) string { return strings.ReplaceAll(text, "\n", "\r\n") },
		"byte order mark": func(text string) string { return "\ufeff" + text },
		"UTF-16": func(text string) string {
			encoded, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
			return encoded
		},
	} {
		got, err := load(convert(good))
		require.NoError(t, err, name)
		require.Equal(t, want, got, name)
		_, err = load(convert(bad))
		require.EqualError(t, err, wantErr.Error(), name)
	}
}
