//go:build integration && release

package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// firstFormatCommit has the first daemon of storage format 1. It knows no copies.
const firstFormatCommit = "379f4486"

// The daemon is old, then new, old and new again, while the agent and the broker keep running.
func TestOldDaemonBesideTheAgent(t *testing.T) {
	ctx := t.Context()
	source := t.TempDir()
	fixture.Run(t, "bash", "-c", `set -o pipefail; git -C "$1" archive "$2" | tar -x -C "$3" && go build -C "$3" -o old ./cmd/walbridge`,
		"build", fixture.RepoPath(t, "."), firstFormatCommit, source)
	current, err := artifact.Daemon()
	require.NoError(t, err)
	old, installed := filepath.Join(source, "old"), filepath.Join(source, "installed")
	require.NoError(t, os.Symlink(old, installed))
	t.Setenv("TEST_DAEMON", installed)

	c := fixture.Start(t, testbed.Config{Zones: 1, Upload: "log,table"})
	z := c.Zones[0]
	require.NoError(t, c.CreateTopic(ctx, "log", 1, nil))
	require.NoError(t, c.CreateTopic(ctx, "table", 1, map[string]string{"cleanup.policy": "compact"}))
	client := newClient(t, c)
	var values []string
	for round, binary := range []string{old, current, old, current} {
		require.NoError(t, z.Daemon.Stop(fixture.Deadline(t, time.Minute)))
		require.NoError(t, errors.Join(os.Remove(installed), os.Symlink(binary, installed), z.Daemon.Start(ctx)))
		values = append(values, fmt.Sprint("value-", round))
		for _, topic := range []string{"log", "table"} {
			record := &kgo.Record{Topic: topic, Key: []byte(values[round]), Value: []byte(values[round])}
			require.NoError(t, client.ProduceSync(ctx, record).FirstErr())
		}
		awaitExport(t, c, z, "log")
		if binary == current {
			awaitExport(t, c, z, "table")
			continue
		}
		fixture.Eventually(t, "the old daemon reports the table as a fault", func(ctx context.Context) error {
			status, statusErr := z.Status(ctx)
			report := status.GetAgent().GetReport()
			return errors.Join(statusErr, fixture.ErrorUnless(len(report.GetIneligibleTopics()) == 1 && report.GetPartitions() == 1, "%v", report))
		})
	}
	for _, topic := range []string{"log", "table"} {
		out, replayErr := z.Daemon.Run(ctx, "backup", "replay", "--bootstrap-server", z.Broker.Address(), "--topic", topic, "--to-topic", "new-"+topic)
		require.NoError(t, replayErr, "%s", out)
		requireValues(t, values, readValues(t, c, "new-"+topic, 0))
	}
}
