package main

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/server/daemon"
)

func TestOfflineIdentity(t *testing.T) {
	explicit, _, _ := zonesWithObject(t)
	minimal := writeFile(t, strings.TrimPrefix(readFile(t, explicit), "cluster_id: cluster\nbroker_id: 1\n"))
	meta := writeFile(t, "#comment\nversion=1\ncluster.id=cluster\nnode.id=1\n")
	run := func(code int, want, command string, args ...string) {
		t.Helper()
		expect(t, code, want, append([]string{command, "--config", minimal}, args...)...)
	}
	const verified = "1 objects, 2 frames"

	run(exitUsage, "the daemon is not running", "backup", "verify")
	run(exitUsage, "pass --cluster-id or --meta-properties", "backup", "verify")
	run(exitOK, "The buckets have no backup", "backup", "replay")
	run(exitOK, verified, "backup", "verify", "--cluster-id", "cluster")
	run(exitOK, verified, "backup", "verify", "--meta-properties", meta)
	run(exitUsage, "pass --broker", "backup", "restore", "--cluster-id", "cluster", "--log-dir", t.TempDir(), "--bootstrap-server", "x:1")
	run(exitUsage, "must be 1 to 64", "backup", "verify", "--cluster-id", "../cluster")
	run(exitUsage, "differs from", "backup", "verify", "--cluster-id", "other", "--meta-properties", meta)
	run(exitUsage, "no valid node.id", "backup", "verify", "--meta-properties", minimal)
	run(exitFailed, "zone a: works", "doctor", "--verbose")
	expect(t, exitUsage, "differs from the configured cluster", "backup", "verify", "--config", explicit, "--cluster-id", "other")

	c, err := loadConfig(explicit)
	require.NoError(t, err)
	startDaemon(t, c.Listen, func(ctx context.Context) error {
		return daemon.Main(ctx, c, daemonEnvironment(explicit))
	})
	run(exitOK, verified, "backup", "verify")
	_, stdout, _ := walbridge(t, "doctor", "--verbose", "--config", minimal)
	require.Contains(t, stdout, "identity: broker 1 of cluster cluster")
}
