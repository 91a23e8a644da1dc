//go:build integration

package recovery_test

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/file"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

const (
	// Broker 1 leads both topics, and the acks of forkOrders wait for the backup.
	forkOrders, forkPayments = "orders", "payments"
	newPrefixAdvice          = "needs a new bucket prefix"
)

// TestForkedHistory clones a running cluster, so the clone's broker starts as after a kill. The elections of 1,000 partitions take the
// clone's metadata offset beyond the one in the pins, before its broker has even registered.
func TestForkedHistory(t *testing.T) {
	o := startOriginal(t, kafka.Config{SeparateController: true}, 1, 1000)
	clone := o.requireRefusal(t, o.snapshot(t), 1)
	zone := clone.Zones[0]
	doctor, err := zone.Daemon.Run(t.Context(), "doctor")
	require.Error(t, err)
	require.Contains(t, string(doctor), newPrefixAdvice)
	gauge, err := zone.Daemon.Metric(t.Context(), "walbridge_server_history_forked")
	require.NoError(t, err)
	require.EqualValues(t, 1, gauge)
	require.FileExists(t, filepath.Join(zone.Broker.LogDirs[0], "walbridge-forked-from"))
	requireValues(t, o.payments, replayAsCopy(t, o.Cluster, forkPayments))

	o.requireNewPrefixHelps(t, clone)
}

// original is a cluster whose buckets its forks use too.
type original struct {
	*fixture.Cluster
	config testbed.Config
	// payments has the values of forkPayments.
	payments []string
}

// startOriginal returns when the pins have both topics. The cluster also has some unselected partitions.
func startOriginal(t *testing.T, nodes kafka.Config, brokers, partitions int) *original {
	const partitionsPerTopic = 100
	properties := map[string]string{syncTopicsKey: forkOrders}
	maps.Copy(properties, nodes.Properties)
	nodes.Heap, nodes.Properties = "1g", properties
	o := &original{payments: numbered("payment-", 50, 0), config: testbed.Config{
		Zones: 1, Brokers: brokers, NoProxies: true, ZonesDir: t.TempDir(), Upload: forkPayments, Kafka: nodes,
	}}
	o.Cluster = fixture.Start(t, o.config)
	o.config.Kafka.ID = o.Cluster.Cluster.ID
	for _, name := range numbered("unselected-", partitions/partitionsPerTopic, 0) {
		createTopic(t, o.Cluster, name, slices.Repeat([]int32{1}, partitionsPerTopic)...)
	}
	createTopic(t, o.Cluster, forkOrders, 1)
	createTopic(t, o.Cluster, forkPayments, 1)
	produceValues(t, newClient(t, o.Cluster), forkPayments, o.payments)
	o.requireAcks(t)
	awaitVerify(t, o.Zones[0], 0, forkPayments)
	return o
}

// snapshot copies the disks of all nodes, which may be running, and returns the directory for a testbed.
func (o *original) snapshot(t *testing.T) string {
	dir := socketdir.New(t)
	fixture.CopyFrozen(t, filepath.Join(o.Dir, "kafka"), filepath.Join(dir, "kafka"), o.Cluster.Cluster.Nodes()...)
	return dir
}

// startFork starts a cluster with the original's ID and buckets. The nodes whose disks are not in dir start with empty ones.
func (o *original) startFork(t *testing.T, dir string, brokers int) *fixture.Cluster {
	config := o.config
	config.Dir, config.Brokers = dir, brokers
	return fixture.Start(t, config)
}

// requireRefusal starts a clone that deletes a topic. It must claim nothing, and the original must not notice it.
func (o *original) requireRefusal(t *testing.T, dir string, brokers int) *fixture.Cluster {
	claims := o.claims(t, brokers)
	clone := o.startFork(t, dir, brokers)
	awaitLeaders(t, clone, forkPayments)
	deleteTopic(t, clone, forkPayments)
	o.storePins(t)
	for _, z := range clone.Zones {
		awaitStatus(t, z, newPrefixAdvice)
	}
	require.Subset(t, claims, o.claims(t, brokers))

	o.requireAcks(t)
	restartDaemon(t, o.Zones[0])
	o.requireAcks(t)
	return clone
}

// requireNewPrefixHelps checks that the acks of a refused cluster wait until its daemons have a backup of their own.
func (o *original) requireNewPrefixHelps(t *testing.T, fork *fixture.Cluster) {
	acked := make(chan error, 1)
	record := &kgo.Record{Topic: forkOrders, Value: []byte("of the fork")}
	newClient(t, fork).Produce(fixture.Deadline(t, 2*time.Minute), record, func(_ *kgo.Record, err error) { acked <- err })
	awaitStatus(t, fork.Zones[0], "synchronous acks wait")
	time.Sleep(2 * time.Second) // Only an ack would be an event to wait for.
	require.Empty(t, acked, "a synchronous record is acknowledged without a backup")

	moved := filepath.Join(o.bucketDir(), "new")
	require.NoError(t, file.Init(moved))
	for _, z := range fork.Zones {
		config := strings.Replace(fixture.ReadFile(t, z.Daemon.ConfigFile()), o.bucketDir(), moved, 1)
		require.NoError(t, os.WriteFile(z.Daemon.ConfigFile(), []byte(config), 0o600))
		restartDaemon(t, z)
	}
	require.NoError(t, <-acked)
	awaitVerify(t, fork.Zones[0], 0, forkOrders)
	values := readValues(t, fork, forkOrders, 0)
	require.Contains(t, values, "of the fork")
	requireValues(t, values, replayAsCopy(t, fork, forkOrders))
}

func (o *original) bucketDir() string { return o.Zones[0].Daemon.ZoneDir(o.Zones[0].Name) }

// claims returns the files with which the daemons of some brokers have claimed their incarnations.
func (o *original) claims(t *testing.T, brokers int) (claims []string) {
	for broker := range int32(brokers) {
		dir := filepath.Dir(incarnation.ClaimName(o.config.Kafka.ID, broker+1, 0))
		files, err := filepath.Glob(filepath.Join(o.bucketDir(), dir, "*"))
		require.NoError(t, err)
		claims = append(claims, files...)
	}
	require.NotEmpty(t, claims)
	return claims
}

// storePins saves the minute until the next pins, because a new partition makes a daemon store them at once.
func (o *original) storePins(t *testing.T) {
	createTopic(t, o.Cluster, "unselected-at-"+time.Now().Format("150405.000"), 1)
}

func (o *original) requireAcks(t *testing.T) {
	t.Helper()
	produceValues(t, newClient(t, o.Cluster), forkOrders, []string{time.Now().String()})
}

func restartDaemon(t *testing.T, z *testbed.Zone) {
	require.NoError(t, errors.Join(z.Daemon.Stop(fixture.Deadline(t, time.Minute)), z.Daemon.Launch()))
}

func awaitStatus(t *testing.T, z *testbed.Zone, text string) {
	t.Helper()
	fixture.Eventually(t, "the status has "+text, func(ctx context.Context) error {
		out, _ := z.Daemon.Run(ctx, "status") // It fails for a fault.
		return fixture.ErrorUnless(strings.Contains(strings.Join(strings.Fields(string(out)), " "), text), "%s", out)
	})
}

// replayAsCopy returns the values of a topic in the backup that the cluster's first daemon uses.
func replayAsCopy(t *testing.T, c *fixture.Cluster, topic string) []string {
	z, copied := c.Zones[0], "copy-of-"+topic
	out, err := z.Daemon.Run(t.Context(), "backup", "replay", "--bootstrap-server", z.Broker.Address(), "--topic", topic, "--to-topic", copied)
	require.NoError(t, err, "%s", out)
	return readValues(t, c, copied, 0)
}
