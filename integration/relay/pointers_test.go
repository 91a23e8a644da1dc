//go:build integration

package relay_test

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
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
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/server/relay/health"
)

const (
	// mark and tag are described at walbridge.v1.FetchRequestTag.
	mark, tag = "walbridge/1", 1176
	// reader may read topics and join groups, and nothing else.
	reader = "mallory"
)

// wiretap looks for pointers in everything that a client receives.
type wiretap struct{ found atomic.Bool }

func (w *wiretap) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	return &tappedConn{Conn: conn, tap: w}, err
}

type tappedConn struct {
	net.Conn
	tap  *wiretap
	tail []byte
}

func (c *tappedConn) Read(p []byte) (int, error) {
	const objectOfBroker1 = "\x10\x01\x18" // In a walbridge.v1.RelayObject, these follow the zone and precede the key.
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

// authorizingBrokers enables the relay, SASL and ACLs. The user of the harness is a super user, and reader has no ACLs yet.
func authorizingBrokers(t *testing.T) kafka.Config {
	brokers := fixture.Security{Mechanism: "PLAIN"}.Kafka(t)
	const jaas = "listener.name.sasl_plaintext.plain.sasl.jaas.config"
	maps.Copy(brokers.Properties, map[string]string{
		jaas:                    strings.Replace(brokers.Properties[jaas], ";", ` user_`+reader+`="secret";`, 1),
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":           "User:" + fixture.User + ";User:ANONYMOUS", // The controller listener is PLAINTEXT.
		relayKey:                "true",
	})
	return brokers
}

// TestPointersNeverReachClients runs clients at the log end of a relayed topic, where a follower's fetch completes
// theirs. Broker 1 leads it, broker 2 is a relayed follower, and broker 3 lacks the agent.
func TestPointersNeverReachClients(t *testing.T) {
	const topic = "events"
	brokers := authorizingBrokers(t)
	brokers.Properties["replica.selector.class"] = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
	brokers.Properties["share.coordinator.state.topic.num.partitions"] = "1"
	c := startCluster(t, testbed.Config{Kafka: brokers, RelayAll: true, FreeRequests: true, Prepare: func(z *testbed.Zone) error {
		if z.Broker.ID == 3 {
			z.Broker.Options = nil
		}
		return nil
	}})
	_, err := c.Admin().CreateACLs(t.Context(), kadm.NewACLs().Allow("User:"+reader).Topics("*").Groups("*").
		Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral))
	require.NoError(t, err)
	c.createTopic(t, topic, 1, nil)
	w := c.produce(t, load.SteadyConfig{Topic: topic, Partitions: 1, Rate: 100, Bytes: 4000, Pipelined: true})
	stored := c.countStoredBytes(t, topic)
	fixture.Eventually(t, "the topic is relayed", func(context.Context) error {
		return fixture.ErrorUnless(stored() > 0, "%v", relayStatus(t, c.Zones[0]))
	})
	// connect returns a client, and a function that checks whether it has received a pointer.
	connect := func(t *testing.T, user, password string, expectsPointers bool, opts ...kgo.Opt) (*kgo.Client, *wiretap, func()) {
		tap := &wiretap{}
		client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(c.Testbed.Cluster.Addresses()...), kgo.Dialer(tap.dial),
			kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism()))...)
		require.NoError(t, err)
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
	if !kafka.IsBefore(fixture.KafkaVersion(), "4.2") {
		consumers["in a share group"] = kgo.ShareGroup("shared")
	}
	for name, opt := range consumers {
		t.Run("consumer "+name, func(t *testing.T) {
			client, _, check := connect(t, reader, "secret", false, opt, kgo.ConsumeTopics(topic),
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
		{"consumer", reader, "secret", -1, nil, false},
		{"debugging replica", reader, "secret", -2, nil, false},
		{"replica without ClusterAction", reader, "secret", 2, kerr.TopicAuthorizationFailed, false},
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
			config := fixture.TempFile(t, fmt.Sprintf("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config="+
				"org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q;", user, password))
			out, _ := fixture.Walbridge(t, "status", "--cluster", "--bootstrap-server", c.Zones[0].Broker.Address(),
				"--command-config", config).CombinedOutput()
			return string(out)
		}
		require.Contains(t, status(reader, "secret"), "grant Describe on the cluster")
		awaitProblem(t, c.Zones[0], 3, health.NoDaemon, "the broker does not run the agent")
		require.Regexp(t, "broker 3 leads are not included: it does not run the agent", status(fixture.User, fixture.Password))
	})
	w.verify(t)
	require.NoError(t, w.Err())
	c.checkReplication(t)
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
