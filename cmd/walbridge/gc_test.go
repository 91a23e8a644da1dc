package main

import (
	"context"
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/internal/command/backupgc"
)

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
	var m backupgc.Window
	require.NoError(t, json.NewDecoder(strings.NewReader(stdout)).Decode(&m), stdout)
	require.Equal(t, backupgc.Window{Start: m.Start, Broker: 1, Incarnation: 1, Kind: "backup", Reason: m.Reason}, m)
	require.Contains(t, m.Reason, "within retention")
	expect(t, exitOK, "0 expired", "backup", "gc", "--target", c.Listen)
	require.FileExists(t, filepath.Join(zones[0], name))
}
