package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// zonesWithObject returns three file zones with the same object, and their configuration.
func zonesWithObject(t *testing.T) (config string, zones []string, name string) {
	first, name := zoneWithObject(t)
	zones = []string{first, t.TempDir(), t.TempDir()}
	text := fmt.Sprintf("cluster_id: cluster\nbroker_id: 1\nlisten: unix://%s/s\nzones:\n", t.TempDir())
	for i, dir := range zones {
		if i > 0 {
			if err := os.CopyFS(dir, os.DirFS(first)); err != nil {
				t.Fatal(err)
			}
		}
		text += fmt.Sprintf("  - {name: %c, url: \"file://%s\"}\n", 'a'+i, dir)
	}
	config = filepath.Join(t.TempDir(), "w.yaml")
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return config, zones, name
}

func TestVerify(t *testing.T) {
	flip := func(t *testing.T, path string) {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		b[len(b)-1] ^= 1
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, tc := range []struct {
		name         string
		spoil        func(t *testing.T, zones []string, name string)
		code         int
		corrupt      int
		text, stderr string
	}{
		{name: "all is well", code: exitOK, text: "1 objects, 2 frames and 2 entries: 0 are corrupt"},
		{name: "a flipped bit", code: exitCorrupt, corrupt: 1, text: "b: cluster/1/", stderr: "corrupt, different or missing",
			spoil: func(t *testing.T, zones []string, name string) { flip(t, filepath.Join(zones[1], name)) }},
		{name: "a zone is not there", code: exitFailed, text: "1 objects, 2 frames", stderr: "not everything was read: zone c: ",
			spoil: func(t *testing.T, zones []string, _ string) {
				if err := os.RemoveAll(zones[2]); err != nil {
					t.Fatal(err)
				}
			}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			config, zones, name := zonesWithObject(t)
			if tc.spoil != nil {
				tc.spoil(t, zones, name)
			}
			code, stdout, stderr := walbridge(t, "verify", "--config", config, "--since", "10m")
			if code != tc.code || !strings.Contains(stdout, tc.text) || !strings.Contains(stderr, tc.stderr) {
				t.Errorf("%d, %s%s", code, stdout, stderr)
			}
			code, stdout, _ = walbridge(t, "verify", "--config", config, "--output", "json")
			var r verified
			if err := json.Unmarshal([]byte(stdout), &r); err != nil {
				t.Fatalf("%v: %s", err, stdout)
			}
			if code != tc.code || r.OK != (code == exitOK) || r.Corrupt != tc.corrupt || r.Frames != 2 || r.BelowQuorum != 0 {
				t.Errorf("%d, %s", code, stdout)
			}
		})
	}
}

func TestVerifyIsToldNonsense(t *testing.T) {
	config, _, _ := zonesWithObject(t)
	for _, tc := range []struct {
		args []string
		want string
	}{
		{[]string{"--since", "yesterday"}, "must be a time, such as"},
		{[]string{"--since", "1h", "--until", "2h"}, "is before --since"},
		{[]string{"--rate", "10"}, "is not a size"},
		{[]string{"--output", "xml"}, "text or json"},
		{[]string{"--command-config", "x"}, "--bootstrap-server"},
		{[]string{"--bootstrap-server", "broker"}, "must be host:port"},
	} {
		code, _, stderr := walbridge(t, append([]string{"verify", "--config", config}, tc.args...)...)
		if code != exitUsage || !strings.Contains(stderr, tc.want) {
			t.Errorf("%v: %d, %s", tc.args, code, stderr)
		}
	}
}
