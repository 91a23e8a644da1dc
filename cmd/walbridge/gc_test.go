package main

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/internal/command/cleanup"
)

func TestPurge(t *testing.T) { synctest.Test(t, testPurge) }

func testPurge(t *testing.T) {
	config, zones, name := zonesWithObject(t) // of broker 1
	countReplicas := func() (n int) {
		for _, z := range zones {
			if _, err := os.Stat(filepath.Join(z, name)); err == nil {
				n++
			}
		}
		return n
	}
	soon := time.Now().Add(10 * time.Minute).Format(time.RFC3339)
	purge := func(code, left int, want string, args ...string) {
		t.Helper()
		expect(t, code, want, append([]string{"backup", "purge", "--config", config}, args...)...)
		require.Equal(t, left, countReplicas(), "object replicas after %q", args)
	}
	purge(exitUsage, 3, "is the local broker", "--broker", "1", "--yes")
	other := strings.Replace(readFile(t, config), "broker_id: 1", "broker_id: 2", 1)
	require.NoError(t, os.WriteFile(config, []byte(other), 0o600))
	purge(exitUsage, 3, "--broker is required", "--yes")
	purge(exitOK, 3, "No objects found", "--broker", "3", "--yes")
	purge(exitFailed, 3, "stop its daemon first", "--broker", "1", "--yes")
	purge(exitFailed, 3, "No objects were deleted.\n", "--broker", "1", "--yes")
	purge(exitOK, 3, "No objects found", "--broker", "1", "--before", "1h", "--yes")
	purge(exitUsage, 3, "is in the future", "--broker", "1", "--before", soon, "--yes")

	time.Sleep(2 * time.Hour)
	purge(exitOK, 3, "WARNING: purging RF=1 data", "--broker", "1", "--before", "1h")
	purge(exitOK, 3, `"objects":3`, "--broker", "1", "--before", "1h", "--output", "json")
	purge(exitOK, 0, "Deleting these objects", "--broker", "1", "--before", "1h", "--yes")
}

func TestGC(t *testing.T) {
	config, zones, name := zonesWithObject(t)
	c, err := loadConfig(config)
	require.NoError(t, err)
	startDaemon(t, c.Listen, func(ctx context.Context) error {
		root := rootCommand()
		root.SetArgs([]string{"serve", "--config", config})
		return root.ExecuteContext(ctx)
	})
	stdout := expect(t, exitOK, "", "backup", "gc", "--dry-run", "--target", c.Listen, "--output", "json")
	var m cleanup.Window
	require.NoError(t, json.NewDecoder(strings.NewReader(stdout)).Decode(&m), stdout)
	require.Equal(t, cleanup.Window{Start: m.Start, Broker: 1, Incarnation: 1, Kind: "unreplicated", Reason: m.Reason}, m)
	require.Contains(t, m.Reason, "within retention")
	expect(t, exitOK, "0 expired", "backup", "gc", "--target", c.Listen)
	require.FileExists(t, filepath.Join(zones[0], name))
}
