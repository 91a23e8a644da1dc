//go:build integration

package relay_test

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/integration/harness/disruption"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// mark and tag are described at walbridge.v1.FetchRequestTag.
const mark, tag = "walbridge/1", 1176

// wiretap looks for pointers in everything that a client receives, after TLS has decrypted it.
type wiretap struct {
	bed   *testbed.Testbed
	found atomic.Bool
}

func (w *wiretap) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := w.bed.Dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &tappedConn{Conn: conn, tap: w}, nil
}

type tappedConn struct {
	net.Conn
	tap  *wiretap
	tail []byte
}

func (c *tappedConn) Read(p []byte) (int, error) {
	// In a walbridge.v1.RelayObject, the broker's id and the header of the ULID follow the zone.
	const objectOfBroker1 = "\x10\x01\x1a\x10"
	n, err := c.Conn.Read(p)
	seen := append(c.tail, p[:n]...)
	for _, zone := range []string{"zone-a", "zone-b", "zone-c"} {
		if bytes.Contains(seen, []byte(zone+objectOfBroker1)) {
			c.tap.found.Store(true)
		}
	}
	c.tail = bytes.Clone(seen[max(0, len(seen)-16):])
	return n, err
}

// testPointersNeverReachClients runs clients at the log end of a relayed topic, where a follower's fetch completes
// theirs. Broker 1 leads it, broker 2 is a relayed follower, and broker 3 lacks the agent.
func (c hardenedCluster) testPointersNeverReachClients(t *testing.T) {
	const topic = "events"
	require.NoError(t, c.Zones[2].Uninstall(t.Context()))
	require.NoError(t, c.AwaitInSync(t.Context(), disruption.MeshTopic))
	c.allowReader(t, kadm.NewACLs().Topics("*").Groups("*").Operations(kadm.OpRead))
	c.createTopic(t, topic, 1, nil)
	w := c.produce(t, load.SteadyConfig{Topic: topic, Partitions: 1, Rate: 100, Bytes: 4000, Pipelined: true})
	stored := c.countStoredBytes(t, topic)
	fixture.Eventually(t, "the topic is relayed", func(context.Context) error {
		return fixture.ErrorUnless(stored() > 0, "%v", relayStatus(t, c.Zones[0]))
	})
	// connect returns a client, and a function that checks whether it has received a pointer.
	connect := func(t *testing.T, user, password string, expectsPointers bool, opts ...kgo.Opt) (*kgo.Client, *wiretap, func()) {
		tap := &wiretap{bed: c.Testbed}
		client := c.connect(t, user, password, append(opts, kgo.Dialer(tap.dial))...)
		before := stored()
		return client, tap, func() {
			client.Close()
			assert.Equal(t, expectsPointers, tap.found.Load(), "the client has received a pointer")
			fixture.Eventually(t, "the topic was relayed meanwhile", func(context.Context) error {
				return fixture.ErrorUnless(stored() > before, "%v", relayStatus(t, c.Zones[0]))
			})
		}
	}

	consumers := map[string]kgo.Opt{
		"on the leader": kgo.Rack("zone-a"), "on a follower": kgo.Rack("zone-b"), "with the mark": kgo.Rack(mark),
	}
	lacksShareGroups := func(b *kafka.Broker) bool { return kafka.IsBefore(b.Version, "4.2") }
	if !slices.ContainsFunc(c.Testbed.Cluster.Brokers, lacksShareGroups) {
		consumers["in a share group"] = kgo.ShareGroup("shared")
	}
	for name, opt := range consumers {
		t.Run("consumer "+name, func(t *testing.T) {
			client, _, check := connect(t, reader, readerPassword, false, opt, kgo.ConsumeTopics(topic),
				kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
			defer check()
			for n, ctx := 0, fixture.Deadline(t, time.Minute); n < 200; {
				fetches := client.PollFetches(ctx)
				require.NoError(t, fetches.Err())
				n += fetches.NumRecords()
			}
		})
	}

	for _, tc := range []struct {
		name, user, password string
		replica              int32
		err                  error
		hasPointers          bool
	}{
		{"consumer", reader, readerPassword, -1, nil, false},
		{"debugging replica", reader, readerPassword, -2, nil, false},
		{"replica without ClusterAction", reader, readerPassword, 2, kerr.TopicAuthorizationFailed, false},
		{"replica with ClusterAction", fixture.User, fixture.Password, 3, nil, true}, // It proves that the wiretap works.
	} {
		t.Run("forged "+tc.name, func(t *testing.T) {
			client, tap, check := connect(t, tc.user, tc.password, tc.hasPointers)
			defer check()
			leader := client.Broker(1)
			// Records that are not stored yet are sent inline, so continue until the real follower has got pointers, too.
			for n, before, end := 0, stored(), time.Now().Add(time.Minute); time.Now().Before(end) &&
				(n < 30 || stored() == before || tc.hasPointers && !tap.found.Load()); n++ {
				response, err := c.forgeFetch(t, topic, tc.replica).RequestWith(t.Context(), leader)
				require.NoError(t, err)
				require.Equal(t, tc.hasPointers, response.UnknownTags.Len() > 0, "the response has routes or pointers")
				require.ErrorIs(t, kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode), tc.err)
			}
			empty := c.forgeFetch(t, topic, tc.replica)
			empty.Topics = nil // Kafka then reports no error.
			response, err := empty.RequestWith(t.Context(), leader)
			require.NoError(t, err)
			require.Equal(t, tc.hasPointers, response.UnknownTags.Len() > 0, "the empty response has routes")
		})
	}

	t.Run("status needs Describe", func(t *testing.T) {
		status := func(user, password string) string {
			config := fixture.TempFile(t, strings.Join([]string{
				"security.protocol=SASL_SSL",
				"ssl.truststore.type=PEM",
				"ssl.truststore.location=" + fixture.TempFile(t, c.ca.CertPEM),
				"ssl.endpoint.identification.algorithm=",
				"sasl.mechanism=SCRAM-SHA-512",
				fmt.Sprintf("sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;",
					user, password),
			}, "\n"))
			cmd := fixture.Walbridge(t, "status", "--cluster", "--bootstrap-server", c.Zones[0].Broker.Address(), "--command-config", config)
			var out []byte
			require.NoError(t, c.Zones[0].Host().Do(func() error {
				out, _ = cmd.CombinedOutput() // The cluster is unhealthy, so the exit code is 1 for both users.
				return nil
			}))
			return string(out)
		}
		require.Contains(t, status(reader, readerPassword), "grant Describe on the cluster")
		awaitStatus(t, c.Zones[0], 0, "or it does not run the agent")
		require.Regexp(t, `(?s)the backup is unknown \(broker 3\).*broker 3 is not included: it does not run the agent`, status(fixture.User, fixture.Password))
	})
	w.verify(t)
	require.NoError(t, w.Err())
}

// forgeFetch returns a request that asks for pointers to the records from the high watermark.
func (c cluster) forgeFetch(t *testing.T, topic string, replica int32) *kmsg.FetchRequest {
	topics, err := c.Admin().ListTopics(t.Context(), topic)
	ends, endsErr := c.Admin().ListEndOffsets(t.Context(), topic)
	require.NoError(t, cmp.Or(err, endsErr))
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.FetchOffset, partition.PartitionMaxBytes = ends[topic][0].Offset, 1<<20
	partition.CurrentLeaderEpoch = topics[topic].Partitions[0].LeaderEpoch
	request := kmsg.NewPtrFetchRequest()
	request.ReplicaID, request.ReplicaState.ID, request.Rack = replica, replica, mark
	request.MaxWaitMillis, request.MinBytes = 500, 1
	request.Topics = []kmsg.FetchRequestTopic{{TopicID: topics[topic].ID, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	request.UnknownTags.Set(tag, nil)
	return request
}
