//go:build integration && release

package relay_test

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// TestThirdPartyRelay compiles the guide's example of a storage manager, and replicates through it without daemons.
func TestThirdPartyRelay(t *testing.T) {
	agent, err := artifact.AgentJar()
	require.NoError(t, err)
	libs, err := artifact.KafkaLibs(fixture.KafkaVersion())
	require.NoError(t, err)
	classes, storage := t.TempDir(), t.TempDir()
	fetches := filepath.Join(storage, "fetches")
	require.NoError(t, os.WriteFile(fetches, nil, 0o644))
	fixture.CompileJava(t, "testdata/PlainStorage.java", classes, agent, libs+"/*")
	c := startCluster(t, testbed.Config{Stock: true, Kafka: kafka.Config{
		Options: []string{"-javaagent:" + agent},
		Properties: map[string]string{
			relayKey: "true", "remote.log.wal.storage.manager.class.name": "com.example.PlainStorage",
			"remote.log.wal.storage.manager.class.path": classes + "/", "rwsm.config.dir": storage,
		},
	}})
	const recordBytes = 10_000
	require.NoError(t, c.CreateTopic(t.Context(), "selected", 6, map[string]string{topicKey: "true"}))
	w := c.produce(t, load.SteadyConfig{Topic: "selected", Partitions: 6, Rate: 200, Bytes: recordBytes, Pipelined: true})
	// sample returns the bytes that followers have fetched from the storage, and those that they have replicated.
	sample := func() (fetched, replicated float64) {
		defer w.Pause()()
		w.awaitHighWatermark(t)
		for line := range strings.FieldsSeq(fixture.ReadFile(t, fetches)) {
			n, _ := strconv.Atoi(line)
			fetched += float64(n)
		}
		return fetched, 2 * float64(c.replicaSize(t, 1, w.topic))
	}
	fixture.Eventually(t, "followers use the storage", func(context.Context) error {
		fetched, _ := sample()
		return fixture.ErrorUnless(fetched > 500*recordBytes, "%v bytes", fetched)
	})
	fetchedBefore, replicatedBefore := sample()
	w.awaitAcks(t, 3000)
	fetched, replicated := sample()
	share := (fetched - fetchedBefore) / (replicated - replicatedBefore)
	t.Logf("%.1f %% of the replicated bytes used the storage", 100*share)
	require.GreaterOrEqual(t, share, 0.95)

	require.NoError(t, os.RemoveAll(storage)) // Every copy fails from now on.
	w.awaitAcks(t, 200)
	w.verify(t)
	require.NoError(t, w.Err())
	c.checkReplication(t)
}
