//go:build integration && release

package upload_test

import (
	"bytes"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// TestThirdPartyStorageManager runs the agent without a daemon, with a RemoteWalStorageManager that it loads from
// KIP-1176's remote.log.wal.storage.manager.class.path.
func TestThirdPartyStorageManager(t *testing.T) {
	t.Parallel()
	const topic, classNameKey = "wal-records", "remote.log.wal.storage.manager.class.name"
	agentJar, err := artifact.AgentJar()
	require.NoError(t, err)
	libs, err := artifact.KafkaLibs(fixture.KafkaVersion())
	require.NoError(t, err)
	dir := socketdir.New(t)
	classes, storage := filepath.Join(dir, "classes"), filepath.Join(dir, "storage")
	fixture.CompileJava(t, "testdata/FileStorage.java", classes, agentJar, libs+"/*")
	properties := map[string]string{
		topicsKey: "wal-.*", classNameKey: "com.example.FileStorage",
		"remote.log.wal.storage.manager.class.path": classes + "/", "rwsm.config.dir": storage,
		"walbridge.backup.shutdown.timeout.ms": "60000", // A busy host can exceed the default of 3 s.
	}
	c := fixture.Start(t, testbed.Config{Dir: dir, Zones: 1, Stock: true, Prepare: func(z *testbed.Zone) error {
		z.Broker.Options, z.Broker.Properties = []string{"-javaagent:" + agentJar}, properties
		return nil
	}})
	broker, sections := c.Zones[0].Broker, filepath.Join(storage, c.Cluster.ID)
	createTopic(t, c, topic, smallSegments, 1)

	createTopic(t, c, "wal-compacted", map[string]string{"cleanup.policy": "compact"}, 1)
	createTopic(t, c, "other", nil, 1)
	produce(t, c, topic)
	awaitIdle(t, c, topic) // The agent starts asynchronously, and flushes only uploads that have begun.
	client, err := kgo.NewClient(c.Client()...)
	require.NoError(t, err)
	defer client.Close()
	require.NoError(t, client.ProduceSync(t.Context(),
		&kgo.Record{Topic: "wal-compacted", Key: []byte("key")}, &kgo.Record{Topic: "other"}).FirstErr())
	for len(segmentFiles(t, broker, topic, 0)) < 2 {
		produce(t, c, topic)
	}
	stopBroker(t, broker) // A controlled shutdown flushes the upload.
	requireSectionsEqualLog(t, sections, broker, topic)

	require.NoError(t, broker.Start(t.Context()))
	produce(t, c, topic)
	broker.Kill()
	require.NoError(t, broker.Start(t.Context()))
	produce(t, c, topic)
	awaitIdle(t, c, topic)
	stopBroker(t, broker)
	requireSectionsEqualLog(t, sections, broker, topic)

	require.Len(t, glob(t, sections, "*"), partitionsPerTopic, "only %s may be uploaded", topic)
	require.Empty(t, logLines(t, broker, "ERROR io.walbridge"))
	require.Len(t, logLines(t, broker, "wal-compacted is not backed up"), 3, "one line for each broker start")
}

// requireSectionsEqualLog checks the metadata of each section that FileStorage wrote to dir. The sections' batches,
// sorted and deduplicated, must equal the topic's segment files.
func requireSectionsEqualLog(t *testing.T, dir string, broker *kafka.Broker, topic string) {
	for partition := range int32(partitionsPerTopic) {
		batches := map[int64][]byte{} // by base offset
		for _, path := range glob(t, dir, partitionName(topic, partition), "*") {
			metadata, section, _ := bytes.Cut([]byte(fixture.ReadFile(t, path)), []byte("\n"))
			var offset, lastOffset, brokerEpoch int64
			var leaderEpoch int32
			var logDirID, segmentBytes string
			_, err := fmt.Sscan(string(metadata), &offset, &lastOffset, &leaderEpoch, &brokerEpoch, &logDirID, &segmentBytes)
			require.NoError(t, err, path)
			require.GreaterOrEqual(t, leaderEpoch, int32(0), path)
			require.Positive(t, brokerEpoch, path)
			require.Len(t, logDirID, 22, path)
			require.Equal(t, smallSegments["segment.bytes"], segmentBytes, path)
			for len(section) > 0 {
				var batch kmsg.RecordBatch
				require.NoError(t, batch.ReadFrom(section), path)
				require.Equal(t, offset, batch.FirstOffset, path)
				size := 12 + batch.Length // Length excludes itself and the base offset.
				if duplicate, ok := batches[offset]; ok {
					require.Equal(t, duplicate, section[:size], path)
				}
				batches[offset], section = section[:size], section[size:]
				offset += int64(batch.LastOffsetDelta) + 1
			}
			require.Equal(t, lastOffset, offset-1, path)
		}
		var stored, log []byte
		for _, offset := range slices.Sorted(maps.Keys(batches)) {
			stored = append(stored, batches[offset]...)
		}
		for _, path := range segmentFiles(t, broker, topic, partition) {
			log = append(log, fixture.ReadFile(t, path)...)
		}
		require.NotEmpty(t, log)
		require.True(t, bytes.Equal(log, stored), "partition %d: log (%d bytes) differs from storage (%d bytes)",
			partition, len(log), len(stored))
	}
}
