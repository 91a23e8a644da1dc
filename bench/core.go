package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/pool"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// coreGroup measures the daemon's write path with discarding buckets.
func coreGroup(ctx context.Context) ([]Row, error) {
	return runBenchmarks(ctx,
		trialOf(coreThroughput, "core.copy_throughput"),
		trialOf(coreAddedLatency, "core.copy_added_p50", "core.copy_added_p99"),
		trialOf(corePool, "core.pool_wait_p99", "core.pool_churn"),
		trialOf(coreSlowZone, "core.slow_zone"),
		trialOf(coreRequests, "core.requests"),
		trialOf(coreRSS, "core.rss"),
	)
}

func newDiscardBuckets(create, appendLatency time.Duration) []*discardBucket {
	zones := make([]*discardBucket, 3)
	for i := range zones {
		zones[i] = &discardBucket{createLatency: create, appendLatency: appendLatency}
	}
	return zones
}

// coreThroughput keeps 32 upload requests of 300 KiB in flight. The baseline is a gRPC server that drops them.
func coreThroughput(t *trial) []Row {
	product := walbridgev1.NewWalServiceClient(dial(t, startDaemon(t, clusterID, newDiscardBuckets(0, 0), 0)))
	baseline := walbridgev1.NewWalServiceClient(dial(t, startDropServer(t)))
	p := newPayload(t, 30)
	throughput := func(client walbridgev1.WalServiceClient, d time.Duration) float64 {
		return requestBytes / 1e6 * closedLoop(t, 32, d, func(int, int64) error {
			_, err := p.messages.Do(t.ctx, client)
			return err
		})
	}
	throughput(product, time.Second/2) // Warm up.
	throughput(baseline, time.Second/2)
	mbps, bare, err := interleave(product, baseline, func(client walbridgev1.WalServiceClient) (float64, error) {
		return throughput(client, time.Second), nil
	})
	require.NoError(t, err)
	return []Row{compare("core.copy_throughput", "MB/s", mbps, bare, ">=", 0.8)}
}

// pacedUploads sends 100 requests per second in an open loop, and returns each latency in ms.
func pacedUploads(t *trial, conn *grpc.ClientConn, p payload, d time.Duration) []float64 {
	times, err := serviceTimes(10*time.Millisecond, d, func(int) error {
		_, err := p.uploadEncoded(t.ctx, conn)
		return err
	})
	require.NoError(t, err)
	return times
}

// coreAddedLatency measures the latency that the daemon adds to a 5 ms append.
func coreAddedLatency(t *trial) []Row {
	const appendLatency = 5 * time.Millisecond
	zones := newDiscardBuckets(appendLatency, appendLatency)
	z := newAppendTimes(zones)
	conn, p := dial(t, startDaemon(t, clusterID, zones, 0)), newPayload(t, 30)
	pacedUploads(t, conn, p, 2*time.Second) // Warm up.
	var p50, p99, zone []float64
	for range blocksPerSide {
		const requests, interval = 400, 10 * time.Millisecond
		extents := make([][]byte, requests)
		added, err := serviceTimes(interval, requests*interval, func(i int) (err error) {
			extents[i], err = p.uploadEncoded(t.ctx, conn)
			return err
		})
		require.NoError(t, err)
		appends := make([]float64, requests)
		for i, extent := range extents {
			appends[i] = z.quorumMillis(t, extent)
			added[i] -= appends[i]
		}
		p50, p99, zone = append(p50, quantile(added, 0.5)), append(p99, quantile(added, 0.99)), append(zone, median(appends))
	}
	fmt.Fprintf(os.Stderr, "bench: core.copy_added: the appends took %.2f ms\n", median(zone))
	return []Row{
		atMost("core.copy_added_p50", "ms", median(p50), 1),
		atMost("core.copy_added_p99", "ms", median(p99), 3),
	}
}

// corePool drains a pool of objects that take 80 ms to open, 100 times a second.
func corePool(t *trial) []Row {
	const interval, openLatency = 10 * time.Millisecond, 80 * time.Millisecond
	q := pool.New(pool.Options[int]{Load: func(ctx context.Context) (int, error) {
		return 0, await.Sleep(ctx, openLatency)
	}})
	t.background(func(ctx context.Context) error { q.Run(ctx); return nil })
	drain := func(d time.Duration) []float64 {
		waits, err := serviceTimes(interval, d, func(int) error {
			_, err := q.Get(t.ctx)
			return err
		})
		require.NoError(t, err)
		return waits
	}
	drain(3 * time.Second) // Warm up.
	waits := drain(20 * time.Second)
	stats := q.Stats()
	return []Row{
		atMost("core.pool_wait_p99", "ms", quantile(waits, 0.99), 1),
		atMost("core.pool_churn", "created/used", float64(stats.Loaded)/float64(stats.Acquired), 1.2),
	}
}

// coreSlowZone compares the p99 latency while one of three buckets hangs with that of three healthy buckets.
func coreSlowZone(t *trial) []Row {
	const appendLatency = 5 * time.Millisecond
	zones := newDiscardBuckets(appendLatency, appendLatency)
	conn, p := dial(t, startDaemon(t, clusterID, zones, 0)), newPayload(t, 30)
	pacedUploads(t, conn, p, 2*time.Second) // Warm up.
	degraded, healthy, err := interleave(true, false, func(hanging bool) (float64, error) {
		zones[2].hang.Store(hanging)
		if !hanging {
			time.Sleep(2500 * time.Millisecond) // Until the health probe has closed the circuit breaker.
		}
		return quantile(pacedUploads(t, conn, p, 4*time.Second), 0.99), nil
	})
	require.NoError(t, err)
	return []Row{compare("core.slow_zone", "ms", degraded, healthy, "<=", 1.5)}
}

// coreRequests compares the append rates for 10,000 and 10 partitions at the same throughput.
func coreRequests(t *trial) []Row {
	many, few, err := interleave(10000, 10, func(partitions int) (float64, error) {
		return runTrial(t.ctx, func(t *trial) float64 {
			const seconds = 3
			zones := newDiscardBuckets(time.Millisecond, 2*time.Millisecond)
			// With 10,000 partitions, only some have new records for each request.
			p := newPayload(t, min(partitions, 1000))
			pacedUploads(t, dial(t, startDaemon(t, clusterID, zones, 10*time.Millisecond)), p, seconds*time.Second)
			var total int64
			for _, z := range zones {
				total += z.appends.Load()
			}
			return float64(total) / seconds
		})
	})
	require.NoError(t, err)
	return []Row{compare("core.requests", "1/s", many, few, "<=", 1.05)}
}

// coreRSS measures the daemon's peak RSS over 60 s at 30 MB/s.
func coreRSS(t *trial) []Row {
	d := startDaemonProcess(t, daemonSettings{
		Cluster: clusterID, Create: time.Millisecond, Append: 2 * time.Millisecond, Linger: 10 * time.Millisecond,
	})
	times := pacedUploads(t, dial(t, d.address), newPayload(t, 1000), time.Minute)
	peak, err := process.PeakMemory(d.pid)
	require.NoError(t, err)
	fmt.Fprintf(os.Stderr, "bench: core.rss: %d requests, p99 %.1f ms\n", len(times), quantile(times, 0.99))
	return []Row{atMost("core.rss", "MiB", float64(peak)/(1<<20), 256)}
}
