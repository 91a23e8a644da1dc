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
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/mem"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/relaytest"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// Two followers receive exactly the leader's complete batches, and each batch is stored once.
func TestFollowersShareBatches(t *testing.T) {
	bucket := mem.New(mem.Options{})
	withCluster(t, func(t *testing.T, f *fixture) {
		third := f.connect(f.Hosts[2])
		f.connect(f.follower)
		const rounds, total = 20, 20 * 50 * 5000
		for i := range int64(rounds) {
			batches := slices.Concat(relaytest.Batch(i*10, 2000), relaytest.Batch(i*10+5, 3000))
			partitions := slices.Repeat([][]byte{batches}, 50)
			want := relaytest.Response(i*10, partitions...)
			if i%2 == 0 { // A full response ends in a partial batch.
				partitions[7] = slices.Concat(batches, relaytest.Batch(i*10+10, 2000)[:900])
			}
			got, err := f.tryFetch(relaytest.Response(i*10, partitions...))
			require.NoError(t, err)
			require.True(t, bytes.Equal(want, got), "response %d differs on broker 2", i)
			got, err = third.Fetch(3)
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
		require.Subset(t, scrape(f.leader), []string{ // rate() needs a value before the first burst.
			`record_bytes_total{path="inline",reason="catch_up"} 0`, `direct_bytes_total{reason="catch_up"} 0`,
		})
		f.faults.Set(faulty.Faults{Latency: faulty.Constant(latency)}, faulty.Append, faulty.Read)
		for range rounds {
			f.fetchNext()
		}
		f.leader.SkipUploads.Store(true)
		f.fetch(relaytest.Response(2000, relaytest.Batch(1000, fetchBytes))) // Below the high watermark: inline.
		synctest.Wait()

		savings := f.leader.Relay.Status().Savings
		require.LessOrEqual(t, int(savings.AvoidedBytes), total)
		require.GreaterOrEqual(t, int(savings.AvoidedBytes), total*95/100)
		require.InDelta(t, 2*fetchBytes, peer(f.leader).WireBytes, fetchBytes)
		require.Nil(t, savings.DollarsPerHour)
		require.NotEmpty(t, savings.UnknownPrices)
		topics := f.leader.Relay.Topics()
		require.Len(t, topics, 1)
		want := &walbridgev1.RelayTopic{
			TopicId: "AQAAAAAAAAAAAAAAAAAAAA", Name: relaytest.Topic, StoredBytes: total, InlineBytes: fetchBytes,
		}
		require.EqualExportedValues(t, want, topics[0])
		require.Equal(t, latency, peer(f.leader).MeanWrite.AsDuration())
		require.Equal(t, latency, peer(f.follower).MeanRead.AsDuration())

		require.Subset(t, scrape(f.leader), []string{
			`record_bytes_total{path="store",reason=""} 700000`,
			`record_bytes_total{path="inline",reason="catch_up"} 14000`,
			fmt.Sprint(`wire_bytes_total{follower="2"} `, peer(f.leader).WireBytes),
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
		f.leader.SkipUploads.Store(true)
		require.Zero(t, f.fetch(relaytest.Response(1000, relaytest.Batch(100, 5000), relaytest.Batch(100, 9000))))
		require.EqualValues(t, 14_000, peer(f.leader).InlineBytes["catch_up"])
	})
	runCluster(t, "topic is not on the allow-list", func(t *testing.T, f *fixture) {
		f.leader.Metadata.Traffic.Topics = nil
		f.report(f.leader)
		require.Zero(t, f.fetchNext())
		require.EqualValues(t, fetchBytes, peer(f.leader).InlineBytes["excluded"])
		require.Zero(t, f.leader.Relay.Status().Zones[0].Frames, "the agent's upload must not be written")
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

// A batch that is longer than the response looks like the partial last batch of a size-limited fetch. It is removed, as
// the follower would discard it, and other partitions are unaffected.
func TestHugeBatchLength(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		valid, huge := relaytest.Batch(0, 2000), relaytest.Batch(5, 2000)
		binary.BigEndian.PutUint32(huge[8:], 1<<31-1)
		got, err := f.tryFetch(relaytest.Response(0, append(bytes.Clone(valid), huge...), valid))
		require.NoError(t, err)
		require.Equal(t, relaytest.Response(0, valid, valid), got)
		f.offset = 10
		require.Equal(t, fetchBytes, f.fetchNext(), "stored bytes of the next response")
	})
}

// Kafka keeps a follower in the ISR only if it regularly reaches the log end offset as of its previous fetch. That must
// happen even if every response has a batch that is not stored yet, and such a partition must not starve.
func TestTrimmedFollowerCatchesUp(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		f.leader.SkipUploads.Store(true)
		late, lastWhole, trimmed := int64(0), time.Now(), 0
		for offset := int64(0); offset < 1000; offset += 5 {
			stored, unstored := relaytest.Batch(offset, 5000), relaytest.Batch(late, 5000)
			f.leader.Relay.Upload(relaytest.Sections(relaytest.Response(0, stored)))
			upload := time.AfterFunc(5*time.Millisecond, func() {
				f.leader.Relay.Upload(relaytest.Sections(relaytest.Response(0, nil, unstored)))
			})
			got, err := f.tryFetch(relaytest.Response(0, stored, unstored))
			require.NoError(t, err)
			if upload.Stop() {
				require.Equal(t, relaytest.Response(0, stored, []byte{}), got)
				trimmed++
			} else {
				require.Equal(t, relaytest.Response(0, stored, unstored), got)
				late, lastWhole = late+5, time.Now()
			}
			require.Less(t, time.Since(lastWhole), 200*time.Millisecond)
			advance(10 * time.Millisecond)
		}
		require.Equal(t, 190, trimmed)
		require.Empty(t, peer(f.leader).InlineBytes)
	})
}

func TestLargeReadsAreParallelAndSlowOnesAreHedged(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		model := latency.Model{Base: 4 * time.Millisecond, PerMB: 10 * time.Millisecond}
		f.faults.Set(faulty.Faults{Latency: faulty.Modeled(model)}, faulty.Read)
		start := time.Now()
		require.Equal(t, 2_500_000, f.fetch(relaytest.Response(0, relaytest.Batch(0, 2_500_000))))
		require.Equal(t, model.Median(312_503), time.Since(start), "an eighth of the encrypted batch")

		f.faults.Set(faulty.Faults{Hang: 1}, faulty.Read)
		time.AfterFunc(time.Millisecond, func() { f.faults.Set(faulty.Faults{Latency: faulty.Modeled(model)}, faulty.Read) })
		start = time.Now()
		f.fetchNext()
		require.InDelta(t, 18500*time.Microsecond, time.Since(start), float64(time.Millisecond))
		require.Empty(t, peer(f.leader).InlineBytes)
		require.EqualValues(t, 8+2, f.follower.Relay.Status().Zones[0].Reads, "the hedged read is billed too")
	})
}

// A hung bucket delays one response by at most the timeout. The next bucket is used until it recovers.
func TestBucketFailover(t *testing.T) {
	for op, want := range map[faulty.Op]struct {
		frames int
		delay  time.Duration
	}{
		// The write is hedged in the next bucket after half of its timeout. The read times out. Both timeouts are three
		// latency targets plus 30 ns per byte, of the records and of the whole response respectively.
		faulty.Append: {2, 37_710 * time.Microsecond},
		faulty.Read:   {1, 75_423_330 * time.Nanosecond},
	} {
		runCluster(t, op.String(), func(t *testing.T, f *fixture) {
			f.fetchNext()
			advance(time.Second)
			f.faults.Set(faulty.Faults{Hang: 1}, op)
			start := time.Now()
			f.fetchNext()
			require.Equal(t, want.delay, time.Since(start))
			require.Equal(t, op == faulty.Read, peer(f.leader).InlineBytes["read_failed"] >= fetchBytes)
			advance(100 * time.Millisecond)
			require.Equal(t, fetchBytes, f.fetchNext())
			require.EqualValues(t, want.frames, f.leader.Relay.Status().Zones[1].Frames)

			f.faults.Set(faulty.Faults{})
			advance(time.Second)
			require.Equal(t, fetchBytes, f.fetchNext())
			require.Empty(t, f.leader.Relay.Status().Zones[0].Error)
			require.EqualValues(t, want.frames, f.leader.Relay.Status().Zones[1].Frames)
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
