//go:build integration && release

package relay_test

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// copyJob copies the topic with its name to "copy." plus that name.
type copyJob struct {
	name     string
	settings []string
}

// TestFrameworks runs MirrorMaker 2 on a Connect worker, and Kafka Streams, with the settings of
// docs/guides/clients.md. Their output topics are selected for the relay.
func TestFrameworks(t *testing.T) {
	dir, err := artifact.Install(t.Context(), "frameworks")
	require.NoError(t, err)
	c := startCluster(t, testbed.Config{NoProxies: true, Kafka: kafka.Config{
		Properties: map[string]string{relayKey: "true", topicsKey: `bulk,copy[.].*`},
	}})
	// This load brings the leader to the relay's minimum rate.
	c.createTopic(t, "bulk", 1, nil)
	c.produceBulk(t, "bulk", 4)
	c.awaitFullyRelayed(t, "bulk")
	for _, framework := range []struct {
		name    string
		command func(*testing.T, []copyJob) []string
		jobs    []copyJob
	}{
		{"connect", c.connectCommand, []copyJob{
			{"mirror", []string{"producer.override.batch.size=262144"}},
		}},
		{"streams", c.streamsCommand, []copyJob{
			{"exactly-once", []string{
				"processing.guarantee=exactly_once_v2",
				"producer.batch.size=262144", "commit.interval.ms=1000", "producer.transaction.timeout.ms=60000",
			}},
			{"at-least-once", []string{"producer.batch.size=262144"}},
		}},
	} {
		t.Run(framework.name, func(t *testing.T) {
			for _, job := range framework.jobs {
				c.createTopic(t, job.name, 1, nil)
				c.createTopic(t, "copy."+job.name, 1, nil)
			}
			jvm := []string{"-Xmx512m", "-XX:TieredStopAtLevel=1", "-Dlog4j2.level=WARN", "-cp", filepath.Join(dir, "libs", "*")}
			p, err := process.Start(process.Spec{
				Name: framework.name, Log: filepath.Join(c.Dir, framework.name+".log"),
				Path: "java", Args: append(jvm, framework.command(t, framework.jobs)...),
			})
			require.NoError(t, err)
			defer p.Kill()
			for _, job := range framework.jobs {
				t.Run(job.name, func(t *testing.T) { c.testCopyJob(t, job.name, p) })
			}
		})
	}
	c.checkReplication(t)
}

func (c cluster) connectCommand(t *testing.T, jobs []copyJob) []string {
	const bytes = "org.apache.kafka.connect.converters.ByteArrayConverter"
	properties := func(lines ...string) string { return fixture.TempFile(t, strings.Join(lines, "\n")) }
	args := []string{"org.apache.kafka.connect.cli.ConnectStandalone", properties(
		"bootstrap.servers="+c.bootstrapServers(), "key.converter="+bytes, "value.converter="+bytes,
		"offset.storage.file.filename="+filepath.Join(c.Dir, "connect.offsets"), "listeners=http://127.0.0.1:0",
		"plugin.discovery=service_load",
	)}
	for _, job := range jobs {
		args = append(args, properties(slices.Concat([]string{
			"name=" + job.name, "topics=" + job.name, "connector.class=org.apache.kafka.connect.mirror.MirrorSourceConnector",
			"source.cluster.alias=copy", "source.cluster.bootstrap.servers=" + c.bootstrapServers(),
			"target.cluster.bootstrap.servers=" + c.bootstrapServers(),
		}, job.settings)...))
	}
	return args
}

func (c cluster) streamsCommand(_ *testing.T, jobs []copyJob) []string {
	args := []string{"testdata/Copy.java", c.bootstrapServers(), filepath.Join(c.Dir, "streams")}
	for _, job := range jobs {
		args = append(args, strings.Join(append([]string{job.name}, job.settings...), ","))
	}
	return args
}

// testCopyJob offers 0.6 MB/s, which is more than one default batch per round trip through a bucket. It then offers a backlog of
// 60 MB, which fills the producer's buffer.
func (c cluster) testCopyJob(t *testing.T, topic string, job *process.Process) {
	const rate, recordBytes, backlog = 300, 2000, 30_000
	output := "copy." + topic
	input := c.produce(t, load.SteadyConfig{Topic: topic, Partitions: 1, Rate: rate, Bytes: recordBytes, Burst: 10, Acks: kgo.LeaderAck()})
	awaitCopy := func(produced int) (copied [][sha256.Size]byte) {
		require.NoError(t, job.Await(fixture.Deadline(t, 2*time.Minute), "the job has copied the records", func(context.Context) error {
			time.Sleep(500 * time.Millisecond) // Each poll reads the whole topic.
			copied = c.readCommitted(t, output)
			return fixture.ErrorUnless(len(copied) >= produced, "%d of %d records", len(copied), produced)
		}))
		return copied
	}
	input.awaitAcks(t, rate)
	awaitCopy(input.Acked())
	share := c.measureShare(t, output)
	input.awaitAcks(t, 20*rate)
	awaitCopy(input.Acked())
	assert.GreaterOrEqual(t, share(), 0.8, "share of the output that was replicated through a bucket")
	input.stop(t)
	awaitCopy(input.Acked())

	require.NoError(t, job.Pause())
	c.writeRecords(t, topic, backlog, recordBytes)
	require.NoError(t, job.Resume())
	start := time.Now()
	copied := awaitCopy(input.Acked() + backlog)
	t.Logf("the backlog took %v", time.Since(start).Round(time.Second))
	assert.True(t, slices.Equal(copied, c.readCommitted(t, topic)), "the output has each record once, in order")
}

// writeRecords writes records with random values as fast as it can.
func (c cluster) writeRecords(t *testing.T, topic string, count, bytes int) {
	client, err := kgo.NewClient(append(c.Client(), kgo.DefaultProduceTopic(topic))...)
	require.NoError(t, err)
	defer client.Close()
	records := make([]*kgo.Record, count)
	for i := range records {
		records[i] = kgo.SliceRecord(make([]byte, bytes))
		rand.Read(records[i].Value)
	}
	require.NoError(t, client.ProduceSync(fixture.Deadline(t, time.Minute), records...).FirstErr())
}

// readCommitted returns the hashes of the committed values of a topic with one partition.
func (c cluster) readCommitted(t *testing.T, topic string) (hashes [][sha256.Size]byte) {
	client := append(c.Client(), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	require.NoError(t, load.Read(fixture.Deadline(t, time.Minute), client, load.Partitions(1, topic), func(r *kgo.Record) {
		hashes = append(hashes, sha256.Sum256(r.Value))
	}))
	return hashes
}

// measureShare returns a function that logs and returns the fraction of a topic's new log bytes that the two followers
// of broker 1 have read from a bucket.
func (c cluster) measureShare(t *testing.T, topic string) func() float64 {
	stored := c.countStoredBytes(t, topic)
	sample := func() (logBytes, storedBytes float64) {
		c.awaitTrafficReport(t)
		return float64(c.replicaSize(t, 1, topic)), float64(stored())
	}
	logBefore, storedBefore := sample()
	return func() float64 {
		logAfter, storedAfter := sample()
		share := (storedAfter - storedBefore) / (2 * (logAfter - logBefore))
		t.Logf("%s: %.1f %% through a bucket; inline so far: %v", topic, 100*share,
			relayStatus(t, c.Zones[0]).GetPeers()[0].GetInlineBytes())
		return share
	}
}
