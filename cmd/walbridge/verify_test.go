package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// zonesWithObject returns three file zones with the same object, and their configuration.
func zonesWithObject(t *testing.T) (config string, zones []string, name string) {
	first, name := zoneWithObject(t)
	zones = []string{first, t.TempDir(), t.TempDir()}
	text := fmt.Sprintf("cluster_id: cluster\nbroker_id: 1\nlisten: unix://%s/s\nzones:\n",
		t.TempDir())
	for i, dir := range zones {
		if i > 0 {
			require.NoError(t, os.CopyFS(dir, os.DirFS(first)))
		}
		text += fmt.Sprintf("  - {name: %c, url: \"file://%s\"}\n", 'a'+i, dir)
	}
	return writeFile(t, text), zones, name
}

func flipLastBit(t *testing.T, path string) {
	t.Helper()
	b := []byte(readFile(t, path))
	b[len(b)-1] ^= 1
	require.NoError(t, os.WriteFile(path, b, 0o600))
}

func TestVerify(t *testing.T) {
	for _, tc := range []struct {
		name         string
		damage       func(t *testing.T, zones []string, name string)
		code         int
		corrupt      int
		text, stderr string
	}{
		{name: "intact", code: exitOK, text: "1 objects, 2 frames, 2 entries: 0 corrupt"},
		{name: "a flipped bit", code: exitCorrupt, corrupt: 1, text: "b: cluster/1/", stderr: "is corrupt",
			damage: func(t *testing.T, zones []string, name string) { flipLastBit(t, filepath.Join(zones[1], name)) }},
		{name: "missing zone", code: exitFailed, text: "1 objects, 2 frames", stderr: "incomplete: zone c: ",
			damage: func(t *testing.T, zones []string, _ string) {
				require.NoError(t, os.RemoveAll(zones[2]))
			}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			config, zones, name := zonesWithObject(t)
			if tc.damage != nil {
				tc.damage(t, zones, name)
			}
			args := []string{"verify", "--config", config}
			require.Contains(t, expect(t, tc.code, tc.stderr, append(args, "--since", "10m")...), tc.text)
			stdout := expect(t, tc.code, "", append(args, "--output", "json")...)
			var r verifyReport
			require.NoError(t, json.Unmarshal([]byte(stdout), &r), stdout)
			require.Equal(t, tc.code == exitOK, r.OK)
			require.Equal(t, tc.corrupt, r.Corrupt)
			require.EqualValues(t, 2, r.Frames)
			require.Zero(t, r.BelowQuorum)
		})
	}
}

func TestVerifyUsage(t *testing.T) {
	config, _, _ := zonesWithObject(t)
	for args, want := range map[string]string{
		"--since yesterday":     "must be a time, such as",
		"--since 1h --until 2h": "is before --since",
		"--rate 10":             "is not a size",
		"--output xml":          "text or json",
	} {
		expect(t, exitUsage, want, append([]string{"verify", "--config", config}, strings.Fields(args)...)...)
	}
}
