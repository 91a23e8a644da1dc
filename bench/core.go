package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/pool"
)

const requestBytes = 300 << 10

// coreGroup measures the daemon's write path with discarding buckets.
func coreGroup(ctx context.Context) ([]Row, error) {
	return runBenchmarks(ctx,
		benchmark{[]string{"core.copy_throughput"}, coreThroughput},
		benchmark{[]string{"core.copy_added_p50", "core.copy_added_p99"}, coreAddedLatency},
		benchmark{[]string{"core.pool_wait_p99", "core.pool_churn"}, corePool},
		benchmark{[]string{"core.slow_zone"}, coreSlowZone},
		benchmark{[]string{"core.requests"}, coreRequests},
		benchmark{[]string{"core.rss"}, coreRSS},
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
func coreThroughput(ctx context.Context) ([]Row, error) {
	product, err := startInProcessDaemon(newDiscardBuckets(0, 0), 0)
	if err != nil {
		return nil, err
	}
	baseline, err := startDropServer()
	if err != nil {
		return nil, err
	}
	p, err := newPayload(requestBytes, 30)
	if err != nil {
		return nil, err
	}
	throughput := func(s *endpoint, d time.Duration) (float64, error) {
		rate, loadErr := closedLoop(32, d, func(int, int64) error { return s.upload(ctx, p) })
		return rate * float64(p.bytes) / 1e6, loadErr
	}
	for _, s := range []*endpoint{product, baseline} { // Warm up.
		if _, err = throughput(s, time.Second/2); err != nil {
			return nil, err
		}
	}
	mbps, bare, err := interleave(product, baseline, func(s *endpoint) (float64, error) {
		return throughput(s, time.Second)
	})
	err = errors.Join(err, product.stop(), baseline.stop())
	return []Row{compare("core.copy_throughput", "MB/s", mbps, bare, ">=", 0.8)}, err
}

// pacedUploads sends rate requests per second in an open loop, and returns each latency in ms.
func pacedUploads(ctx context.Context, s *endpoint, p payload, rate int, d time.Duration) ([]float64, error) {
	return serviceTimes(time.Second/time.Duration(rate), d, func(int) error {
		_, err := s.uploadEncoded(ctx, p)
		return err
	})
}

// coreAddedLatency measures the latency that the daemon adds to a 5 ms append.
func coreAddedLatency(ctx context.Context) ([]Row, error) {
	const appendLatency = 5 * time.Millisecond
	zones := newDiscardBuckets(appendLatency, appendLatency)
	z := newAppendTimes(zones)
	s, err := startInProcessDaemon(zones, 0)
	if err != nil {
		return nil, err
	}
	p, err := newPayload(requestBytes, 30)
	if err != nil {
		return nil, err
	}
	if _, err := pacedUploads(ctx, s, p, 100, 2*time.Second); err != nil { // Warm up.
		return nil, err
	}
	var p50, p99, zone []float64
	for range blocksPerSide {
		const requests, interval = 400, 10 * time.Millisecond
		extents := make([][]byte, requests)
		added, err := serviceTimes(interval, requests*interval, func(i int) error {
			response, err := s.uploadEncoded(ctx, p)
			extents[i] = response.GetExtent()
			return err
		})
		if err != nil {
			return nil, err
		}
		appends := make([]float64, requests)
		for i, extent := range extents {
			if appends[i], err = z.quorumMillis(extent); err != nil {
				return nil, err
			}
			added[i] -= appends[i]
		}
		p50, p99, zone = append(p50, quantile(added, 0.5)), append(p99, quantile(added, 0.99)), append(zone, median(appends))
	}
	fmt.Fprintf(os.Stderr, "bench: core.copy_added: the appends took %.2f ms\n", median(zone))
	return []Row{
		atMost("core.copy_added_p50", "ms", median(p50), 1),
		atMost("core.copy_added_p99", "ms", median(p99), 3),
	}, s.stop()
}

// corePool drains a pool of objects that take 80 ms to open, 100 times a second.
func corePool(ctx context.Context) ([]Row, error) {
	const rate, openLatency = 100, 80 * time.Millisecond
	q := pool.New(pool.Options[int]{Load: func(ctx context.Context) (int, error) {
		return 0, await.Sleep(ctx, openLatency)
	}})
	running, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		q.Run(running)
	}()
	drain := func(n int) ([]float64, error) {
		waits := make([]float64, n)
		start := time.Now()
		for i := range n {
			time.Sleep(time.Until(start.Add(time.Duration(i) * time.Second / rate)))
			requested := time.Now()
			if _, err := q.Get(ctx); err != nil {
				return nil, err
			}
			waits[i] = millis(time.Since(requested))
		}
		return waits, nil
	}
	if _, err := drain(3 * rate); err != nil { // Warm up.
		return nil, err
	}
	waits, err := drain(20 * rate)
	if err != nil {
		return nil, err
	}
	stats := q.Stats()
	cancel()
	<-done
	return []Row{
		atMost("core.pool_wait_p99", "ms", quantile(waits, 0.99), 1),
		atMost("core.pool_churn", "created/used", float64(stats.Loaded)/float64(stats.Acquired), 1.2),
	}, nil
}

// coreSlowZone compares the p99 latency while one of three buckets hangs with that of three healthy buckets.
func coreSlowZone(ctx context.Context) ([]Row, error) {
	const appendLatency = 5 * time.Millisecond
	var hang atomic.Bool
	zones := newDiscardBuckets(appendLatency, appendLatency)
	zones[2].hang = &hang
	s, err := startInProcessDaemon(zones, 0)
	if err != nil {
		return nil, err
	}
	p, err := newPayload(requestBytes, 30)
	if err != nil {
		return nil, err
	}
	if _, err := pacedUploads(ctx, s, p, 100, 2*time.Second); err != nil {
		return nil, err
	}
	degraded, healthy, err := interleave(true, false, func(hanging bool) (float64, error) {
		hang.Store(hanging)
		if !hanging {
			time.Sleep(2500 * time.Millisecond) // Until the health probe has closed the circuit breaker.
		}
		times, loadErr := pacedUploads(ctx, s, p, 100, 4*time.Second)
		return quantile(times, 0.99), loadErr
	})
	return []Row{compare("core.slow_zone", "ms", degraded, healthy, "<=", 1.5)}, errors.Join(err, s.stop())
}

// coreRequests compares the append rates for 10,000 and 10 partitions at the same throughput.
func coreRequests(ctx context.Context) ([]Row, error) {
	many, few, err := interleave(10000, 10, func(partitions int) (float64, error) {
		const seconds = 3
		zones := newDiscardBuckets(time.Millisecond, 2*time.Millisecond)
		// With 10,000 partitions, only some have new records for each request.
		p, err := newPayload(requestBytes, min(partitions, 1000))
		if err != nil {
			return 0, err
		}
		s, err := startInProcessDaemon(zones, 10*time.Millisecond)
		if err != nil {
			return 0, err
		}
		_, err = pacedUploads(ctx, s, p, 100, seconds*time.Second)
		var total int64
		for _, z := range zones {
			total += z.appends.Load()
		}
		return float64(total) / seconds, errors.Join(err, s.stop())
	})
	return []Row{compare("core.requests", "1/s", many, few, "<=", 1.05)}, err
}

// coreRSS measures the daemon's peak RSS over 60 s at 30 MB/s.
func coreRSS(ctx context.Context) ([]Row, error) {
	d, err := startDaemon(ctx, daemonSettings{
		Cluster: clusterID, Create: time.Millisecond, Append: 2 * time.Millisecond, Linger: 10 * time.Millisecond,
	})
	if err != nil {
		return nil, err
	}
	p, err := newPayload(requestBytes, 1000)
	if err != nil {
		return nil, err
	}
	times, err := pacedUploads(ctx, d.endpoint, p, 100, time.Minute)
	if err != nil {
		return nil, err
	}
	peak, err := process.PeakMemory(d.process.cmd.Process.Pid)
	fmt.Fprintf(os.Stderr, "bench: core.rss: %d requests, p99 %.1f ms\n", len(times), quantile(times, 0.99))
	return []Row{atMost("core.rss", "MiB", float64(peak)/(1<<20), 256)}, errors.Join(err, d.stop())
}
