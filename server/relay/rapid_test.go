package relay

import (
	"bytes"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/gcs"
	"github.com/walbridge/walbridge/backends/gcs/gcstest"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/cost"
	"github.com/walbridge/walbridge/server/cost/costmodel"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
	"github.com/walbridge/walbridge/server/relay/batchstore"
)

// TestRelayOnRapidInVirtualTime connects a leader and a follower through the real SDK and a fake Rapid bucket. With the
// default latency target, no write or read may time out, and few may take the bucket's slow paths.
func TestRelayOnRapidInVirtualTime(t *testing.T) {
	for name, load := range map[string]rapidLoad{
		"a write every 25 ms":                         {interval: 25 * time.Millisecond, framesPerRead: 1},
		"a write every 100 ms":                        {interval: 100 * time.Millisecond, framesPerRead: 1},
		"the follower reads one frame in every seven": {interval: 25 * time.Millisecond, framesPerRead: 7},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server, err := gcstest.Start(gcstest.Options{Zonal: []string{"a"}, Latency: gcstest.Rapid, InMemory: true})
				require.NoError(t, err)
				t.Cleanup(server.Stop)
				leaderMetrics := prometheus.NewPedanticRegistry()
				leader := startOnRapid(t, server, 1, leaderMetrics)
				follower := startOnRapid(t, server, 2, prometheus.NewRegistry())
				leader.markNeeded()
				time.Sleep(time.Second) // The pool fills.

				writes, latencies := load.replicate(t, leader, follower)

				reads := len(latencies)
				require.NotZero(t, reads)
				waits := countPoolWaits(t, leaderMetrics)
				opens := server.Count(gcstest.Open) // It includes hedged requests.
				slices.Sort(latencies)
				t.Logf("%d of %d writes waited; %d of %d reads had no handle (%.1f %%); write and read: median %v, maximum %v",
					waits, writes, opens, reads, 100*float64(opens)/float64(reads), latencies[reads/2], latencies[reads-1])
				assert.LessOrEqual(t, float64(waits), 0.05*float64(writes), "writes that waited for an object writer")
				assert.LessOrEqual(t, float64(opens), 0.15*float64(reads), "requests without a read handle")
				assert.Less(t, latencies[reads/2], leader.opts.Policy.Target, "the median time in the bucket")
			})
		})
	}
}

// startOnRapid runs a Relay with the default policy and its own connections to the bucket, until the test ends.
func startOnRapid(t *testing.T, server *gcstest.Server, broker int32, metrics prometheus.Registerer) *Relay {
	bucket, err := gcs.Open(t.Context(), gcs.Options{Bucket: "a", ClientOptions: server.ClientOptions()})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, bucket.Close()) })
	r := New(Options{
		ClusterID:  "c",
		BrokerID:   broker,
		Zones:      []backends.Zone{{Name: "a", Bucket: bucket}},
		Policy:     costmodel.New(cost.Storage{}, 0, time.Hour),
		BufferSize: 64 << 20,
		Logger:     slog.New(slog.NewTextHandler(t.Output(), nil)),
		Registerer: metrics,
	})
	var running sync.WaitGroup
	running.Go(func() { r.Run(t.Context()) })
	running.Go(func() {
		assert.NoError(t, r.RunStore(t.Context()))
	})
	t.Cleanup(running.Wait)
	return r
}

// rapidLoad is a steady stream of frames.
type rapidLoad struct {
	interval time.Duration
	// framesPerRead exceeds 1 in a large cluster, where a follower has few of the leader's partitions.
	framesPerRead int
}

// replicate runs the load for 20 s. It returns the number of writes, and for each frame that the follower has read,
// the duration of its write and its read.
func (l rapidLoad) replicate(t *testing.T, leader, follower *Relay) (writes int, latencies []time.Duration) {
	batch := segmenttest.BatchOf(make([]byte, 110_000), 0, 1, 0, 0)
	entry := &framev1.Entry{TopicId: bytes.Repeat([]byte{1}, 16), Length: uint32(len(batch))}
	section := batchstore.Section{Readers: []int32{2, 3}, Section: frame.Section{Entry: entry, Chunks: [][]byte{batch}}}

	var mu sync.Mutex
	var frames sync.WaitGroup
	writes = int(20 * time.Second / l.interval)
	for i := range writes {
		frames.Go(func() {
			start := time.Now()
			pointers, inlineReason := leader.Write([]batchstore.Section{section})
			if !assert.Empty(t, inlineReason) || i%l.framesPerRead != 0 {
				return
			}
			records, err := follower.Read(t.Context(), pointers)
			if !assert.NoError(t, err) {
				return
			}
			defer records.Free()
			assert.True(t, bytes.Equal(batch, records.Bytes), "the follower reads the leader's batch")
			mu.Lock()
			defer mu.Unlock()
			latencies = append(latencies, time.Since(start))
		})
		time.Sleep(l.interval)
	}
	frames.Wait()
	return writes, latencies
}

// countPoolWaits returns how often the relay's pool had no object writer ready, according to its metrics.
func countPoolWaits(t *testing.T, metrics prometheus.Gatherer) uint64 {
	families, err := metrics.Gather()
	require.NoError(t, err)
	for _, family := range families {
		if family.GetName() != "walbridge_pool_wait_seconds" {
			continue
		}
		series := family.GetMetric()[0]
		labels := map[string]string{}
		for _, label := range series.GetLabel() {
			labels[label.GetName()] = label.GetValue()
		}
		require.Equal(t, map[string]string{"kind": "relayed", "zone": "a"}, labels)
		waits := series.GetHistogram()
		require.NotZero(t, waits.GetSampleCount())
		immediate := waits.GetBucket()[0].GetCumulativeCount()
		return waits.GetSampleCount() - immediate
	}
	require.Fail(t, "the relay's pool has no metrics")
	return 0
}
