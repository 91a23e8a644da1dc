package main

import (
	"context"
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/command/backupgc"
	"github.com/walbridge/walbridge/command/daemonconfig"
)

func TestGC(t *testing.T) {
	config, zones, name := zonesWithObject(t)
	c, err := daemonconfig.Load(config)
	require.NoError(t, err)
	startDaemon(t, c.Listen, func(ctx context.Context) error {
		root := rootCommand()
		root.SetArgs([]string{"serve", "--config", config})
		return root.ExecuteContext(ctx)
	})
	stdout := expect(t, exitOK, "", "backup", "gc", "--dry-run", "--target", c.Listen, "--output", "json")
	lines := json.NewDecoder(strings.NewReader(stdout))
	var totals backupgc.Totals
	require.NoError(t, lines.Decode(&totals), stdout)
	require.Equal(t, backupgc.Totals{Windows: 1}, totals)
	var m backupgc.Decision
	require.NoError(t, lines.Decode(&m), stdout)
	require.Equal(t, backupgc.Decision{Start: m.Start, Period: "1m", Broker: 1, Incarnation: 1, Kind: "backup", Reason: m.Reason}, m)
	require.Contains(t, m.Reason, "within retention")
	expect(t, exitOK, "The backup has 1 window.", "backup", "gc", "--dry-run", "--target", c.Listen)
	expect(t, exitUsage, "run walbridge backup erase", "backup", "gc", "--target", c.Listen)
	require.FileExists(t, filepath.Join(zones[0], name))
}
