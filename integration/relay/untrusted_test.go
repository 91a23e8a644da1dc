//go:build integration

package relay_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

const (
	relayOnlyTopic, backedUpTopic = "relay-only", "backed-up"
	markedRecordBytes             = 4000
)

func marker(topic string) []byte { return []byte("marker of " + topic + ";") }

// attack returns the content to store instead of an object. earlier holds the last genuine object of the same partition
// and that of the other one.
type attack func(content []byte, earlier [2][]byte) []byte

// bucketAttacker reads every object that is written to any bucket, and replaces those of the relay.
type bucketAttacker struct {
	mu sync.Mutex
	// readable holds the topics whose marker has appeared in an object.
	readable map[string]bool
	attack   attack
}

func (a *bucketAttacker) set(attack attack) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.attack = attack
}

func (a *bucketAttacker) canRead(topic string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.readable[topic]
}

// interceptor returns the argument of Intercept for one bucket.
func (a *bucketAttacker) interceptor() func([]byte) []byte {
	var last [2][]byte // by partition
	return func(content []byte) []byte {
		a.mu.Lock()
		defer a.mu.Unlock()
		for _, topic := range []string{relayOnlyTopic, backedUpTopic} {
			a.readable[topic] = a.readable[topic] || bytes.Contains(content, marker(topic))
		}
		f, err := frame.Decode(content)
		if err != nil || len(content) < markedRecordBytes { // Not a frame, or a probe.
			return content
		}
		e := f.Index.GetEntries()[0]
		if a.attack == nil || !e.GetRelayed() {
			return content
		}
		earlier := [2][]byte{last[e.GetPartition()], last[1-e.GetPartition()]}
		if last[e.GetPartition()] = content; earlier[0] == nil || earlier[1] == nil {
			return content
		}
		return a.attack(content, earlier)
	}
}

// testBucketIsUntrusted checks that whoever controls a bucket can neither read nor alter relayed records.
func (c hardenedCluster) testBucketIsUntrusted(t *testing.T) {
	followers := c.Zones[1:]
	for _, z := range followers {
		enableAdminSocket(t, z)
	}
	attacker := &bucketAttacker{readable: map[string]bool{}}
	for _, b := range c.Buckets {
		b.Intercept(attacker.interceptor())
		defer b.Intercept(nil)
	}
	topics := []string{relayOnlyTopic, backedUpTopic}
	for _, topic := range topics {
		c.createTopic(t, topic, 2, nil)
	}
	client, err := kgo.NewClient(append(c.Client(), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	require.NoError(t, err)
	defer client.Close()

	// produce sends one record to each partition of the topics with acks=all, so that each object has one partition.
	produce := func(t *testing.T, topics ...string) {
		for partition := range int32(2) {
			var records []*kgo.Record
			for _, topic := range topics {
				value := bytes.Repeat(marker(topic), markedRecordBytes)[:markedRecordBytes]
				records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: value})
			}
			require.NoError(t, client.ProduceSync(fixture.Deadline(t, time.Minute), records...).FirstErr())
		}
	}
	failures := func(t *testing.T, z *testbed.Zone) float64 {
		n, metricErr := z.Daemon.Metric(t.Context(), "walbridge_relay_read_authentication_failures_total")
		require.NoError(t, metricErr)
		return n
	}
	awaitStored := func(t *testing.T) {
		const want = 20 * markedRecordBytes
		relayOnly, backedUp := c.countStoredBytes(t, relayOnlyTopic), c.countStoredBytes(t, backedUpTopic)
		fixture.Eventually(t, "both topics are replicated through the buckets", func(context.Context) error {
			if produce(t, topics...); min(relayOnly(), backedUp()) < want {
				return fmt.Errorf("%v", relayStatus(t, c.Zones[0]).GetTopics())
			}
			return nil
		})
	}
	awaitStored(t)
	for _, z := range followers {
		require.Zero(t, failures(t, z), "authentication failures without an attack")
	}
	var report []byte
	err = c.Zones[0].Host().Do(func() (runErr error) {
		report, runErr = c.Zones[0].Daemon.Run(t.Context(), "backup", "verify", "--read-data", "--cluster-id", c.Testbed.Cluster.ID)
		return runErr
	})
	require.NoError(t, err, "%s", report)
	requireRelayedKind(t, c.Buckets[0])

	// Both followers must reject each kind of forged object.
	for name, attack := range map[string]attack{
		"modified": func(content []byte, _ [2][]byte) []byte {
			content = bytes.Clone(content)
			segmenttest.CorruptPreservingCRC(content[len(content)-markedRecordBytes/2:])
			return content
		},
		"replayed": func(_ []byte, earlier [2][]byte) []byte { return earlier[0] },
		"swapped":  func(_ []byte, earlier [2][]byte) []byte { return earlier[1] },
	} {
		t.Run(name, func(t *testing.T) {
			before := []float64{failures(t, followers[0]), failures(t, followers[1])}
			attacker.set(attack)
			defer attacker.set(nil)
			fixture.Eventually(t, "both followers reject an object", func(context.Context) error {
				produce(t, relayOnlyTopic)
				for i, z := range followers {
					if failures(t, z) == before[i] {
						return fmt.Errorf("%s has rejected none", z.Name)
					}
				}
				return nil
			})
		})
	}

	awaitStored(t)
	require.True(t, attacker.canRead(backedUpTopic), "the marker of the backed-up topic must be found")
	require.False(t, attacker.canRead(relayOnlyTopic), "an object contains the marker of the relay-only topic")
	for _, topic := range topics {
		c.compareReplicas(t, topic)
	}
	c.checkReplication(t)
	for _, z := range followers {
		require.Contains(t, fixture.ReadFile(t, z.Daemon.LogFile()), "stored records failed authentication")
	}
}

// enableAdminSocket restarts a daemon with the socket for its metrics, which the minimal configuration lacks.
func enableAdminSocket(t *testing.T, z *testbed.Zone) {
	config := fixture.ReadFile(t, z.Daemon.ConfigFile()) + "admin_listen: unix://" + z.Daemon.AdminSocket() + "\n"
	require.NoError(t, os.WriteFile(z.Daemon.ConfigFile(), []byte(config), 0o644))
	require.NoError(t, z.Daemon.Stop(t.Context()))
	require.NoError(t, z.Daemon.Start(t.Context()))
}

// requireRelayedKind checks that GC expires exactly the relay's own objects within minutes.
func requireRelayedKind(t *testing.T, bucket *s3test.Server) {
	for _, key := range bucket.Keys() {
		_, id, err := frame.ParseName(key)
		if err != nil {
			continue
		}
		content, _, _ := bucket.Object(key)
		f, err := frame.Decode(content)
		require.NoError(t, err, key)
		require.Equal(t, f.Index.GetEntries()[0].GetRelayed(), id.Incarnation == incarnation.Relay, key)
	}
}
