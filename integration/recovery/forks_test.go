//go:build integration && release

package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

const quietWait = "75 seconds old"

// forBothLayouts runs a test with two brokers and a separate controller, and with three combined nodes.
func forBothLayouts(t *testing.T, nodes kafka.Config, partitions int, test func(*testing.T, *original)) {
	t.Run("separate", func(t *testing.T) {
		separate := nodes
		separate.SeparateController = true
		test(t, startOriginal(t, separate, 2, partitions))
	})
	t.Run("combined", func(t *testing.T) { test(t, startOriginal(t, nodes, 3, partitions)) })
}

func TestForksAreRefused(t *testing.T) {
	forBothLayouts(t, kafka.Config{}, 1000, func(t *testing.T, o *original) {
		t.Run("a hot snapshot, which an empty broker joins", func(t *testing.T) {
			o.requireRefusal(t, o.snapshot(t), len(o.Zones)+1)
		})
		t.Run("a cold snapshot, whose controller gets the same epoch", func(t *testing.T) {
			o.Cluster.Cluster.Close()
			dir := o.snapshot(t)
			require.NoError(t, o.Cluster.Cluster.Start(t.Context()))
			o.requireNewPrefixHelps(t, o.requireRefusal(t, dir, len(o.Zones)))
		})
	})
}

// The original's partitions have given it a metadata offset that an idle cluster takes minutes to reach.
func TestRebuiltCluster(t *testing.T) {
	o := startOriginal(t, kafka.Config{SeparateController: true}, 1, 300)
	o.Close()
	rebuilt := o.startFork(t, socketdir.New(t), 1)
	z := rebuilt.Zones[0]
	replay := z.Daemon.Command(t.Context(), "backup", "replay", "--bootstrap-server", z.Broker.Address(), "--topic", forkOrders)
	output, err := os.Create(filepath.Join(rebuilt.Dir, "replay.txt"))
	require.NoError(t, err)
	defer output.Close()
	replay.Stdout, replay.Stderr = output, output
	require.NoError(t, replay.Start())
	defer func() { _, _ = replay.Process.Kill(), replay.Wait() }()

	awaitStatus(t, z, newPrefixAdvice)
	fixture.Eventually(t, "the replay warns", func(context.Context) error {
		text := fixture.ReadFile(t, output.Name())
		return fixture.ErrorUnless(strings.Contains(text, "prefix"), "%s", text)
	})
}

func TestOneHistoryIsAccepted(t *testing.T) {
	forBothLayouts(t, kafka.Config{}, 0, func(t *testing.T, o *original) {
		z := o.Zones[0]
		t.Run("the controllers restart one by one", func(t *testing.T) {
			controllers := o.Cluster.Cluster.Brokers
			if o.config.Kafka.SeparateController {
				controllers = []*kafka.Broker{o.Cluster.Cluster.Controller}
			}
			for _, node := range controllers {
				require.NoError(t, errors.Join(node.Stop(fixture.Deadline(t, time.Minute)), node.Launch()))
				fixture.Eventually(t, "the node is back", func(ctx context.Context) error {
					return o.CreateTopic(ctx, fmt.Sprint("unselected-", time.Now().UnixNano()), 1, nil)
				})
			}
			time.Sleep(5 * time.Second) // The brokers store pins with the new epoch.
			o.requireAcks(t)
			o.requireNoQuietWait(t, z)
		})
		t.Run("a broker returns from a snapshot", func(t *testing.T) {
			other := o.Zones[1]
			logDir := other.Broker.LogDirs[0]
			fixture.CopyFrozen(t, logDir, logDir+".snapshot", other.Broker)
			o.storePins(t)
			require.NoError(t, other.Broker.Stop(fixture.Deadline(t, time.Minute)))
			require.NoError(t, errors.Join(os.RemoveAll(logDir), os.Rename(logDir+".snapshot", logDir), other.Broker.Start(t.Context())))
			o.requireNoQuietWait(t, other)
		})
		t.Run("the broker is behind another broker's mark", func(t *testing.T) {
			pins := catalog.MarshalChecksummed(&framev1.PinSet{Mark: &framev1.Mark{Offset: 1 << 40, Epoch: 1, AppendTimeMs: 1}})
			name := filepath.Join(o.bucketDir(), o.Cluster.Cluster.ID, "pins", "99-0")
			require.NoError(t, os.WriteFile(name, pins, 0o600))
			o.requireNoQuietWait(t, z)
			require.NoError(t, os.Remove(name))
		})
		t.Run("everything restarts", func(t *testing.T) {
			o.storePins(t)
			o.Cluster.Cluster.Close()
			for _, each := range o.Zones {
				restartDaemon(t, each)
			}
			require.NoError(t, o.Cluster.Cluster.Start(t.Context()))
			awaitStatus(t, z, quietWait)
			awaitReady(t, z, func(string) {})
			o.requireAcks(t)
		})
	})
}

// The controller writes a snapshot every second, and a broker with an empty disk starts at the last one.
func TestReplacementWithTrimmedMarks(t *testing.T) {
	snapshots := map[string]string{"metadata.log.max.snapshot.interval.ms": "1000"}
	o := startOriginal(t, kafka.Config{SeparateController: true, ControllerProperties: snapshots}, 2, 0)
	ctx, old := t.Context(), o.Zones[0]
	before := readValues(t, o.Cluster, forkOrders, 0)
	o.Zones[1].Daemon.Kill() // Its next pins would be a witness.
	require.NoError(t, errors.Join(old.Daemon.Pause(), old.Broker.Pause()))
	replacement, err := old.Replacement(ctx)
	require.NoError(t, err)
	t.Cleanup(replacement.Close)
	runRestore(t, o.Cluster, replacement)
	require.NoError(t, replacement.Broker.Start(ctx))
	awaitReady(t, replacement, func(string) {})
	awaitLeaders(t, o.Cluster, forkOrders)
	o.requireAcks(t)
	require.Equal(t, before, readValues(t, o.Cluster, forkOrders, 0)[:len(before)])

	require.NoError(t, errors.Join(old.Daemon.Resume(), old.Broker.Resume()))
	o.requireAcks(t)
	for _, z := range []*testbed.Zone{old, replacement} {
		status, statusErr := z.Status(ctx)
		require.NoError(t, statusErr)
		require.False(t, status.GetHistoryForked())
	}
	require.Contains(t, fixture.ReadFile(t, replacement.Daemon.LogFile()), "Kafka has trimmed the metadata")
}

func TestUpgradeToMarks(t *testing.T) {
	released, err := artifact.Released()
	require.NoError(t, err)
	currentDaemon, err := artifact.Daemon()
	require.NoError(t, err)
	currentAgent, err := artifact.AgentJar()
	require.NoError(t, err)
	daemon, agent := filepath.Join(t.TempDir(), "walbridge"), filepath.Join(t.TempDir(), "agent.jar")
	install := func(t *testing.T, target, link string) {
		require.NoError(t, errors.Join(os.RemoveAll(link), os.Symlink(target, link)))
	}
	t.Setenv("TEST_DAEMON", daemon)
	t.Setenv("TEST_AGENT", agent)

	for name, nodes := range map[string]kafka.Config{"separate": {SeparateController: true}, "combined": {}} {
		t.Run(name, func(t *testing.T) {
			install(t, released.Daemon, daemon)
			install(t, released.AgentJar, agent)
			o := startOriginal(t, nodes, 3, 0)
			z := o.Zones[0]
			install(t, currentDaemon, daemon)
			o.requireNoQuietWait(t, z)
			awaitStatus(t, z, "the agent reports no mark")

			install(t, currentAgent, agent)
			require.NoError(t, errors.Join(z.Broker.Stop(fixture.Deadline(t, time.Minute)), z.Broker.Start(t.Context())))
			o.requireAcks(t)
			o.storePins(t)
			install(t, released.Daemon, daemon)
			o.requireNoQuietWait(t, z)
			install(t, currentDaemon, daemon)
			restartDaemon(t, z)
			o.requireAcks(t)
			awaitVerify(t, z, 0, forkPayments)
			requireValues(t, readValues(t, o.Cluster, forkOrders, 0), replayAsCopy(t, o.Cluster, forkOrders))
		})
	}
}

// requireNoQuietWait restarts a daemon, which must find a witness of its broker's history.
func (o *original) requireNoQuietWait(t *testing.T, z *testbed.Zone) {
	t.Helper()
	restartDaemon(t, z)
	quietPolls := 0
	awaitReady(t, z, func(waitingFor string) {
		if strings.Contains(waitingFor, quietWait) {
			quietPolls++
		}
	})
	require.Zero(t, quietPolls, "the daemon has waited for its pins to age")
	o.requireAcks(t)
}

// awaitReady passes each reason for which the daemon waits to onWait.
func awaitReady(t *testing.T, z *testbed.Zone, onWait func(string)) {
	t.Helper()
	fixture.Eventually(t, "the daemon is ready", func(ctx context.Context) error {
		status, err := z.Status(ctx)
		onWait(status.GetWaitingFor())
		return errors.Join(err, fixture.ErrorUnless(status.GetWaitingFor() == "", "it waits for %s", status.GetWaitingFor()))
	})
}
