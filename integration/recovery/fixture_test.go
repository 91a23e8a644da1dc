//go:build integration

// The recovery suite restores brokers that have lost their disks or their host.
package recovery_test

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/recovery/restore"
)

const syncTopicsKey = "walbridge.backup.sync.topics"

// outage makes a bucket reset every connection until it is healed.
var outage = s3test.Fault{Kind: s3test.Reset, Times: -1}

func newClient(t *testing.T, c *fixture.Cluster, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	opts = append(opts, kgo.MetadataMinAge(100*time.Millisecond), kgo.UnknownTopicRetries(-1))
	client, err := kafka.NewClient([]string{controller(c).Address()}, opts...)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}

// controller returns the only broker that is also a controller.
func controller(c *fixture.Cluster) *kafka.Broker { return c.Zones[len(c.Zones)-1].Broker }

// createTopic creates an RF=1 topic with one partition per given leader. It has Kafka's minimum segment size, so that
// its logs roll.
func createTopic(t *testing.T, c *fixture.Cluster, topic string, leaders ...int32) {
	t.Helper()
	replicas := slices.Collect(slices.Chunk(leaders, 1))
	require.NoError(t, c.CreateTopicOn(t.Context(), topic, map[string]string{"segment.bytes": "1048576"}, replicas...))
}

func awaitProgress(t *testing.T, producers ...*load.Steady) {
	t.Helper()
	for _, p := range producers {
		require.NoError(t, p.AwaitAcks(t.Context(), 200))
	}
}

func stopAndVerify(t *testing.T, producers ...*load.Steady) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	for _, p := range producers {
		require.NoError(t, p.Stop(ctx))
		require.NoError(t, p.Verify(ctx))
		t.Logf("verified %d acknowledged records", p.Acked())
	}
}

// awaitSessionExpiry waits until the controller has fenced a broker.
func awaitSessionExpiry(t *testing.T, c *fixture.Cluster, b *kafka.Broker) {
	t.Helper()
	require.NoError(t, controller(c).AwaitFenced(t.Context(), b))
}

// exitCode returns -1 unless err is a process's exit status.
func exitCode(err error) int {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	return -1
}

// restoreReport is the JSON output of `walbridge backup restore`.
type restoreReport struct {
	Error, Skipped string
	Accepted       bool
	Warnings       []string
	EvidenceTime   time.Time `json:"evidence_time"`
	Partitions     []restore.Result
}

// runRestore restores the logs of the host's broker, which must be down, into its empty log directories. The restore
// must be complete.
func runRestore(t *testing.T, c *fixture.Cluster, host *testbed.Zone) (report restoreReport) {
	t.Helper()
	awaitSessionExpiry(t, c, host.Broker)
	out, err := host.Restore(t.Context(), "--output", "json", "--bootstrap-server", controller(c).Address())
	require.NoError(t, err, "%s", out)
	require.NoError(t, json.Unmarshal(out, &report), "%s", out)
	require.NotEmpty(t, report.Partitions)
	return report
}

// awaitPin waits until a bucket has a pin of a topic that matches. A broker that crashes in a partition's first seconds has
// stored none.
func awaitPin(t *testing.T, c *fixture.Cluster, topic string, matches func(*framev1.Pin) bool) {
	t.Helper()
	isWanted := func(pin *framev1.Pin) bool { return pin.GetTopic() == topic && matches(pin) }
	fixture.Eventually(t, "a pin of "+topic+" is stored", func(context.Context) error {
		for _, key := range c.Buckets[0].Keys() {
			const checksumBytes = 4
			content, _, _ := c.Buckets[0].Object(key)
			if !strings.Contains(key, "/pins/") || len(content) < checksumBytes {
				continue
			}
			var set framev1.PinSet
			err := proto.Unmarshal(content[:len(content)-checksumBytes], &set)
			if err != nil || slices.ContainsFunc(set.GetPartitions(), isWanted) {
				return err
			}
		}
		return errors.New("no such pin")
	})
}

func findLog(t *testing.T, logDirs []string, partition string) string {
	t.Helper()
	for _, dir := range logDirs {
		if _, err := os.Stat(filepath.Join(dir, partition)); err == nil {
			return filepath.Join(dir, partition)
		}
	}
	t.Fatalf("%s is not in %v", partition, logDirs)
	return ""
}

// awaitLeaders waits until every partition has a leader. After a restore, the controller may run its election before
// the broker has reported its new log directories. The documented procedure therefore triggers another election.
func awaitLeaders(t *testing.T, c *fixture.Cluster, topics ...string) {
	t.Helper()
	require.NoError(t, controller(c).AwaitLeaders(t.Context(), topics...))
}

// endOffsets returns the high watermark of each partition.
func endOffsets(t *testing.T, c *fixture.Cluster, topic string) map[int32]int64 {
	t.Helper()
	listed, err := kadm.NewClient(newClient(t, c)).ListEndOffsets(t.Context(), topic)
	require.NoError(t, errors.Join(err, listed.Error()))
	ends := map[int32]int64{}
	for partition, end := range listed[topic] {
		ends[partition] = end.Offset
	}
	return ends
}

// awaitExport waits until the buckets have all records of a topic.
func awaitExport(t *testing.T, c *fixture.Cluster, z *testbed.Zone, topic string) {
	t.Helper()
	want := endOffsets(t, c, topic)
	fixture.Eventually(t, "the buckets have all of "+topic, func(ctx context.Context) error {
		out, err := z.Daemon.Run(ctx, "backup", "export", "--topic", topic, "--dir", t.TempDir(), "--output", "json")
		var report restoreReport
		if err := errors.Join(err, json.Unmarshal(out, &report)); err != nil {
			return err
		}
		ends := map[int32]int64{}
		for _, p := range report.Partitions {
			ends[p.Partition] = p.Next
		}
		return fixture.ErrorUnless(maps.Equal(ends, want), "the exports end at %v, the logs at %v", ends, want)
	})
}
