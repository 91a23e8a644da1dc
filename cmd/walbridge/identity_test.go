package main

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/command/daemonconfig"
	"github.com/walbridge/walbridge/server/daemon"
)

func TestOfflineIdentity(t *testing.T) {
	explicit, _, _ := zonesWithObject(t)
	minimal := writeFile(t, strings.TrimPrefix(readFile(t, explicit), "cluster_id: cluster\nbroker_id: 1\n"))
	run := func(code int, want, command string, args ...string) {
		t.Helper()
		expect(t, code, want, append([]string{command, "--config", minimal}, args...)...)
	}
	restore := []string{"restore", "--log-dir", t.TempDir(), "--bootstrap-server", "x:1", "--cluster-id"}

	run(exitUsage, "pass --broker", "backup", append(restore, "cluster")...)
	run(exitUsage, "must be 1 to 64", "backup", append(restore, "../cluster")...)
	run(exitFailed, "zone a: works", "doctor", "--verbose")
	expect(t, exitUsage, "differs from the configured cluster", "doctor", "--config", explicit, "--cluster-id", "other")

	c, err := daemonconfig.Load(explicit)
	require.NoError(t, err)
	startDaemon(t, c.Listen, func(ctx context.Context) error {
		return daemon.Main(ctx, c, daemonEnvironment(explicit))
	})
	_, stdout, _ := walbridge(t, "doctor", "--verbose", "--config", minimal)
	require.Contains(t, stdout, "identity: broker 1 of cluster cluster")
}
