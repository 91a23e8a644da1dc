package relay_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/relaytest"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// Two followers receive exactly the leader's bytes, and each batch is stored once.
func TestFollowersShareBatches(t *testing.T) {
	bucket := mem.New(mem.Options{})
	withCluster(t, func(t *testing.T, f *fixture) {
		third := f.connect(f.Hosts[2])
		f.connect(f.follower)
		const rounds, total = 20, 20 * 50 * 5000
		for i := range int64(rounds) {
			batches := slices.Concat(relaytest.Batch(i*10, 2000), relaytest.Batch(i*10+5, 3000))
			partitions := slices.Repeat([][]byte{batches}, 50)
			if i%2 == 0 { // A full response ends in a partial batch.
				partitions[7] = slices.Concat(batches, relaytest.Batch(i*10+10, 2000)[:900])
			}
			want := relaytest.Response(i*10, partitions...)
			f.fetch(want)
			got, err := third.Fetch(3)
			require.NoError(t, err)
			require.True(t, bytes.Equal(want, got), "response %d differs on broker 3", i)
		}
		stored := 0
		for o, err := range bucket.List(t.Context(), relaytest.ClusterID) {
			require.NoError(t, err)
			stored += int(o.Size)
		}
		require.GreaterOrEqual(t, stored, total)
		require.LessOrEqual(t, stored, total*105/100)
		for _, p := range f.leader.Relay.Status().Peers {
			require.GreaterOrEqual(t, int(p.StoredBytes), total)
			require.Empty(t, p.InlineBytes)
		}
	}, func(o *relaytest.Options) { o.Hosts, o.Zones[0].Bucket = 3, bucket })
}

func TestStatusAndMetrics(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		const rounds, total, latency = 50, 50 * fetchBytes, 4 * time.Millisecond
		f.faults.Set(faulty.Faults{Latency: faulty.Constant(latency)}, faulty.Append, faulty.Read)
		for range rounds {
			f.fetchNext()
		}
		f.fetch(relaytest.Response(2000, relaytest.Batch(1000, fetchBytes))) // Below the high watermark: inline.
		synctest.Wait()

		savings := f.leader.Relay.Status().Savings
		require.LessOrEqual(t, int(savings.AvoidedBytes), total)
		require.GreaterOrEqual(t, int(savings.AvoidedBytes), total*95/100)
		require.InDelta(t, 2*fetchBytes, savings.CrossAzBytes, fetchBytes)
		require.Nil(t, savings.DollarsPerHour)
		require.NotEmpty(t, savings.UnknownPrices)
		topics := f.leader.Relay.Topics()
		require.Len(t, topics, 1)
		want := &walbridgev1.RelayTopic{TopicId: "AQAAAAAAAAAAAAAAAAAAAA", StoredBytes: total, InlineBytes: fetchBytes}
		require.EqualExportedValues(t, want, topics[0])
		require.Equal(t, latency, peer(f.leader).MeanWrite.AsDuration())
		require.Equal(t, latency, peer(f.follower).MeanRead.AsDuration())

		require.Subset(t, scrape(f.leader), []string{
			`record_bytes_total{follower="2",path="store",reason=""} 700000`,
			`record_bytes_total{follower="2",path="inline",reason="catch_up"} 14000`,
			fmt.Sprint(`wire_bytes_total{follower="2"} `, savings.CrossAzBytes),
			`store_seconds_sum{op="write"} 0.2`,
		})
		metrics := scrape(f.follower)
		require.Subset(t, metrics, []string{`reads_total{result="ok"} 50`, `store_seconds_count{op="read"} 50`})
		require.Regexp(t, `le="0.003\d+"} 0 \S+le="0.005\d+"} 50 \S+ 50`, strings.Join(metrics, " "))
	})
}

// scrape returns the lines of h's metrics, without the common prefix.
func scrape(h *relaytest.Host) []string {
	w := httptest.NewRecorder()
	promhttp.HandlerFor(h.Metrics, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
	return strings.Split(strings.ReplaceAll(w.Body.String(), "walbridge_relay_", ""), "\n")
}

func TestInlineRecords(t *testing.T) {
	runCluster(t, "below the high watermark", func(t *testing.T, f *fixture) {
		require.Zero(t, f.fetch(relaytest.Response(1000, relaytest.Batch(100, 5000), relaytest.Batch(100, 9000))))
		require.EqualValues(t, 14_000, peer(f.leader).InlineBytes["catch_up"])
	})
	runCluster(t, "consecutive full responses", func(t *testing.T, f *fixture) {
		for i, c := range []struct{ truncate, stored int }{
			{0, 59_000}, {1, 58_999}, {40_000, 19_000}, {1, 58_999}, {1, 0}, {1, 0}, {0, 59_000}, {1, 58_999},
		} {
			first, second := relaytest.Batch(int64(10*i), 9000), relaytest.Batch(int64(10*i), 50_000)
			require.Equal(t, c.stored, f.fetch(relaytest.Response(0, first, second[:50_000-c.truncate])), "fetch %d", i)
		}
	})
	runCluster(t, "another partition is lagging", func(t *testing.T, f *fixture) {
		for i := range int64(8) {
			lagging, inSync := relaytest.Batch(10*i, 9000)[:8000], relaytest.Batch(1000+10*i, 5000)
			require.Equal(t, i < 3, f.fetch(relaytest.Response(1000, lagging, inSync)) > 0, "fetch %d", i)
		}
	})
	runCluster(t, "topic is not on the allow-list", func(t *testing.T, f *fixture) {
		f.leader.Metadata.Traffic.Topics = nil
		f.report(f.leader)
		require.Zero(t, f.fetchNext())
		require.EqualValues(t, fetchBytes, peer(f.leader).InlineBytes["excluded"])
	})
	runCluster(t, "response is too large to buffer", func(t *testing.T, f *fixture) {
		response := relaytest.Response(0, relaytest.Batch(0, wire.MaxMessage))
		require.Zero(t, f.fetch(response))
		require.EqualValues(t, len(response), peer(f.leader).InlineBytes["buffer_full"])
	})
}

func TestMalformedResponseIsForwardedUnmodified(t *testing.T) {
	batch := relaytest.Batch(5, 2000)
	withField := func(position int, value uint32) []byte {
		b := bytes.Clone(batch)
		binary.BigEndian.PutUint32(b[position:], value)
		return relaytest.Response(0, b, batch)
	}
	valid := relaytest.Response(0, batch)
	for name, response := range map[string][]byte{
		"garbage":               bytes.Repeat([]byte{0xff}, 3000),
		"empty":                 {},
		"truncated":             valid[:len(valid)-100],
		"trailing bytes":        append(bytes.Clone(valid), 1, 2, 3),
		"huge batch length":     withField(8, 1<<31-1),
		"zero batch length":     withField(8, 0),
		"negative batch length": withField(8, 1<<31),
		"negative offset delta": withField(23, 1<<31),
		"old magic":             withField(13, 0x03000001),
	} {
		runCluster(t, name, func(t *testing.T, f *fixture) {
			f.fetch(response)
			require.Equal(t, fetchBytes, f.fetchNext(), "stored bytes of the next response")
		})
	}
}

// The response checksum is the only protection against a bucket that returns wrong bytes.
func TestCorruptReadIsResentInline(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		f.faults.Set(faulty.Faults{Corrupt: 1}, faulty.Read)
		f.fetchNext()
		require.EqualValues(t, 1, peer(f.follower).ReadsFailed)
		require.Contains(t, scrape(f.follower), `reads_total{result="failed"} 1`)
		require.Greater(t, int(peer(f.leader).InlineBytes["read_failed"]), fetchBytes)
	})
}

// A hung bucket delays one response by the store timeout. The next bucket is used until it recovers.
func TestBucketFailover(t *testing.T) {
	for op, reason := range map[faulty.Op]string{faulty.Append: "store_timeout", faulty.Read: "read_failed"} {
		runCluster(t, op.String(), func(t *testing.T, f *fixture) {
			f.fetchNext()
			advance(time.Second)
			f.faults.Set(faulty.Faults{Hang: 1}, op)
			start := time.Now()
			f.fetchNext()
			require.Equal(t, storeTimeout, time.Since(start))
			require.GreaterOrEqual(t, int(peer(f.leader).InlineBytes[reason]), fetchBytes)
			require.Equal(t, fetchBytes, f.fetchNext())
			require.EqualValues(t, 1, f.leader.Relay.Status().Zones[1].Frames)

			f.faults.Set(faulty.Faults{})
			advance(time.Second)
			require.Equal(t, fetchBytes, f.fetchNext())
			require.Empty(t, f.leader.Relay.Status().Zones[0].Error)
			require.EqualValues(t, 1, f.leader.Relay.Status().Zones[1].Frames)
		})
	}
}

func TestRoutesReachTheFollower(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		expect := func(want ...*walbridgev1.RelayedTopic) {
			t.Helper()
			f.report(f.leader)
			require.NoError(t, f.follower.Await(func(m *walbridgev1.SessionResponse) bool {
				return proto.Equal(m.Routes[1], &walbridgev1.Routes{Topics: want})
			}))
		}
		topic := f.leader.Metadata.Traffic.Topics[0]
		expect(&walbridgev1.RelayedTopic{Name: relaytest.Topic})
		lagging := make([]int32, 100_000) // Exceeds the size limit of a handshake.
		topic.Followers[0].LaggingPartitions = lagging
		expect(&walbridgev1.RelayedTopic{Name: relaytest.Topic, LaggingPartitions: lagging})
		topic.Rule = walbridgev1.TopicRule_TOPIC_RULE_TOPIC_DISABLED
		expect()
		topic.Rule, topic.Followers[0].LaggingPartitions = walbridgev1.TopicRule_TOPIC_RULE_INCLUDED, nil
		expect(&walbridgev1.RelayedTopic{Name: relaytest.Topic})
		f.leader.Metadata.Traffic = nil // The last report expires.
		expect()
	})
}
