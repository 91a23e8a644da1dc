//go:build integration

package upload_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
)

// partitionName returns Kafka's name for a partition, which is also the name of its log directory.
func partitionName(topic string, partition int32) string {
	return fmt.Sprintf("%s-%d", topic, partition)
}

func glob(t *testing.T, pattern ...string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(pattern...))
	require.NoError(t, err)
	return paths
}

// segmentFiles returns the paths of a partition's log segments, oldest first.
func segmentFiles(t *testing.T, b *kafka.Broker, topic string, partition int32) (paths []string) {
	for _, dir := range b.LogDirs {
		paths = append(paths, glob(t, dir, partitionName(topic, partition), "*.log")...)
	}
	return paths
}

// logLines returns the lines of the broker's output that contain text, including those from before a restart.
func logLines(t *testing.T, b *kafka.Broker, text string) []string {
	lines := strings.Split(fixture.ReadFile(t, b.LogFile()), "\n")
	return slices.DeleteFunc(lines, func(line string) bool { return !strings.Contains(line, text) })
}

func awaitLogLines(t *testing.T, b *kafka.Broker, text string, atLeast int) {
	t.Helper()
	fixture.Eventually(t, "the broker logs "+text, func(context.Context) error {
		n := len(logLines(t, b, text))
		return fixture.ErrorUnless(n >= atLeast, "%d lines, want %d", n, atLeast)
	})
}

// stopBroker requires a controlled shutdown to complete.
func stopBroker(t *testing.T, b *kafka.Broker) {
	t.Helper()
	require.NoError(t, b.Stop(fixture.Deadline(t, 2*time.Minute)))
}

// runJDKTool runs java or jcmd and returns its standard output.
func runJDKTool(t *testing.T, name string, args ...string) []byte {
	t.Helper()
	ctx := fixture.Deadline(t, 2*time.Minute)
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	require.NoError(t, err, "%s: %s%s", cmd, out, &stderr)
	return out
}

// mbean holds attributes of the agent's Backup MBean.
type mbean struct {
	Enabled              bool
	Topics               []string
	IneligibleTopics     map[string]string
	FailedUploadRequests int64
	Records              int64
	SkippedRecords       int64
	LagRecords           int64
	Partitions           int64
	StoredEnds           map[string]int64
}

// readMBean reads the agent's MBean.
func readMBean(t *testing.T, b *kafka.Broker) (m mbean) {
	t.Helper()
	fixture.ReadMBean(t, b, "walbridge:type=Backup", &m)
	return m
}

func awaitMBean(t *testing.T, b *kafka.Broker, condition string, holds func(mbean) bool) (m mbean) {
	t.Helper()
	fixture.Eventually(t, condition, func(context.Context) error {
		m = readMBean(t, b)
		return fixture.ErrorUnless(holds(m), "MBean: %+v", m)
	})
	return m
}

// listOffsets calls a kadm List*Offsets method until every partition of the topics has a leader that responds.
func listOffsets(t *testing.T, list func(context.Context, ...string) (kadm.ListedOffsets, error), topics ...string,
) (offsets kadm.ListedOffsets) {
	t.Helper()
	fixture.Eventually(t, "the leaders list their offsets", func(ctx context.Context) (err error) {
		offsets, err = list(ctx, topics...)
		return errors.Join(err, offsets.Error())
	})
	return offsets
}

// awaitIdle waits until broker 1 uploads exactly these topics, has no lag, and reports their last stable offsets as its
// stored end offsets. No transaction marker can be outstanding then.
func awaitIdle(t *testing.T, c *fixture.Cluster, topics ...string) mbean {
	t.Helper()
	return awaitMBean(t, c.Zones[0].Broker, "the upload is idle", func(m mbean) bool {
		ends := map[string]int64{}
		listOffsets(t, c.Admin().ListCommittedOffsets, topics...).Each(func(o kadm.ListedOffset) {
			ends[partitionName(o.Topic, o.Partition)] = o.Offset
		})
		return m.LagRecords == 0 && maps.Equal(m.StoredEnds, ends)
	})
}

func deleteRecords(t *testing.T, c *fixture.Cluster, before kadm.Offsets) {
	t.Helper()
	responses, err := c.Admin().DeleteRecords(t.Context(), before)
	require.NoError(t, errors.Join(err, responses.Error()))
}

const (
	partitionsPerTopic = 4
	recordsPerLoad     = 6_000
)

// createTopic creates a topic whose partitions all have the same replicas, the leader first.
func createTopic(t *testing.T, c *fixture.Cluster, topic string, configs map[string]string, replicas ...int32) {
	t.Helper()
	assignment := slices.Repeat([][]int32{replicas}, partitionsPerTopic)
	require.NoError(t, c.CreateTopicOn(t.Context(), topic, configs, assignment...))
}

// mixedLoad uses every producer type and compression codec on topics from [createTopic].
func mixedLoad(c *fixture.Cluster, records int, topics ...string) load.Config {
	return load.Config{
		Brokers: c.Cluster.Addresses(), Client: c.Client(), Records: records, Seed: loadSeed.Add(1),
		Partitions: load.Partitions(partitionsPerTopic, topics...),
	}
}

// loadSeed gives each load different records.
var loadSeed atomic.Uint64

// produce requires one [mixedLoad] to be acknowledged.
func produce(t *testing.T, c *fixture.Cluster, topics ...string) {
	t.Helper()
	require.NoError(t, load.Run(t.Context(), mixedLoad(c, recordsPerLoad, topics...)))
}
