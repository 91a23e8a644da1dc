package trial

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/internal/sleep"
	"github.com/walbridge/walbridge/server/relay"
	"github.com/walbridge/walbridge/server/relay/batchstore"
	"github.com/walbridge/walbridge/server/relay/health"
)

const (
	// warmUp is the time that the leader's relay gets to open its writers before the first record.
	warmUp = 500 * time.Millisecond
	// minRateShare is the fraction of the requested rate below which the host counts as overloaded.
	minRateShare = 0.95
	// maxCPUShare is the fraction of the host's CPUs above which it counts as overloaded. Requests then wait for a CPU.
	maxCPUShare = 0.8
)

// runLoad generates the load, and records the measurements in the report, also if it is interrupted. When it returns,
// nothing writes to the buckets any more.
func (t *Trial) runLoad(ctx context.Context, observer Observer, report *Report) error {
	t.otherRequests.clearErrors() // The checks provoke errors on purpose.
	observer.OnStage("starting the relay")
	totals := &followerTotals{}
	l := newLeader(t.newRelay(leaderIndex), t.opts.Rate, t.policy.Target)
	for i := range followerCount {
		id := firstFollowerIndex + i
		l.followers = append(l.followers, newFollower(int32(id), t.newRelay(id), totals, &t.relayRequests))
	}
	stopRelays := t.startRelays(l)
	_ = sleep.For(ctx, warmUp)

	start := time.Now()
	startCPU := t.env.cpuTime()
	loaded := t.buckets[0]
	samples := newSampler(loaded.client(leaderIndex, &t.otherRequests),
		loaded.client(firstFollowerIndex, &t.otherRequests), t.dir+"/samples")

	// These goroutines run for as long as the leader produces.
	backgroundCtx, stopBackground := context.WithCancel(ctx)
	var background sync.WaitGroup
	background.Go(func() { samples.run(backgroundCtx, t.opts.Duration) })
	background.Go(func() { t.showProgress(backgroundCtx, observer, start, totals) })
	for _, b := range t.buckets {
		background.Go(func() { b.objects.expire(backgroundCtx, b.client(leaderIndex, &t.otherRequests)) })
	}

	produced := l.run(ctx, t.opts.Duration)
	cores := (t.env.cpuTime() - startCPU).Seconds() / max(time.Since(start), time.Millisecond).Seconds()
	stopBackground()
	background.Wait()
	if err := stopRelays(); err != nil {
		return err
	}

	report.Latencies = samples.measurements()
	if produced.batches > 0 {
		report.Load = t.loadReport(produced, cores, totals)
	}
	traffic := totals.traffic()
	switch {
	case produced.elapsed < t.opts.Duration:
		return context.Cause(ctx)
	case len(report.Latencies) < len(sampledSizes):
		return errors.New("the trial failed, because the latency samples failed; see the errors in the report")
	case traffic.storedBytes == 0 && traffic.inlineBytes[health.StoreUnavailable]+traffic.inlineBytes[health.ReadFailed] > 0:
		return errors.New("the trial failed, because no record could be written and read in time; " +
			"see the errors and latencies in the report, and consider a higher relay.latency_target")
	}
	return nil
}

// newRelay returns the relay of a modeled broker's daemon, configured as `walbridge serve` would.
func (t *Trial) newRelay(broker int) *relay.Relay {
	var zones []backends.Zone
	for _, b := range t.buckets {
		zones = append(zones, backends.Zone{Name: b.zone.Name, Bucket: b.client(broker, &t.relayRequests)})
	}
	c := t.opts.Config
	return relay.New(relay.Options{
		ClusterID:  t.dir,
		BrokerID:   int32(broker),
		Zones:      zones,
		Objects:    batchstore.Objects{MaxItemAge: c.MaxItemAge(), Age: time.Duration(c.Combine.ObjectAge)},
		Policy:     t.policy,
		Prices:     t.policy.Prices,
		BufferSize: int64(c.Relay.BufferSize),
		Logger:     slog.New(slog.DiscardHandler),
		Registerer: prometheus.NewRegistry(),
	})
}

// startRelays runs the relays of the leader and its followers. They ignore an interruption of the trial, so that the
// writes in progress can complete. The returned function stops the relays and waits for them.
func (t *Trial) startRelays(l *leader) (stop func() error) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, f := range l.followers {
		running.Go(func() { f.relay.Run(ctx) })
	}
	running.Go(func() { l.relay.Run(ctx) })

	var storeErr, sessionErr error
	running.Go(func() {
		storeErr = l.relay.RunStore(ctx)
	})
	running.Go(func() {
		err := l.relay.Session(ctx, &session{ctx: ctx, leader: l})
		if ctx.Err() == nil {
			sessionErr = err
		}
	})
	return func() error {
		cancel()
		running.Wait()
		return errors.Join(storeErr, sessionErr)
	}
}

// showProgress reports the state of the load every second until ctx is done.
func (t *Trial) showProgress(ctx context.Context, observer Observer, start time.Time, totals *followerTotals) {
	for sleep.For(ctx, time.Second) == nil {
		observer.OnStage(fmt.Sprintf("%v of %v: median delay %.0f ms, %.1f %% inline",
			time.Since(start).Round(time.Second), t.opts.Duration,
			totals.delays.distribution().P50, 100*totals.traffic().inlineShare()))
	}
}

// loadReport summarizes the load. cores is the mean number of CPUs that the process used.
func (t *Trial) loadReport(produced production, cores float64, totals *followerTotals) *Load {
	traffic := totals.traffic()
	rate := float64(produced.batches) * batchSize / produced.elapsed.Seconds()
	generatedShare := float64(produced.batches) / float64(produced.batches+produced.skippedBatches)
	inlineShares := map[health.Reason]float64{}
	for reason, bytes := range traffic.inlineBytes {
		inlineShares[reason] = bytes / traffic.totalBytes()
	}
	return &Load{
		Seconds:           produced.elapsed.Seconds(),
		BytesPerSecond:    rate,
		CPUCores:          cores,
		HostOverloaded:    generatedShare < minRateShare || cores > maxCPUShare*float64(runtime.GOMAXPROCS(0)),
		Put:               t.relayRequests.puts.distribution(),
		Get:               t.relayRequests.gets.distribution(),
		Delay:             totals.delays.distribution(),
		InlineShare:       traffic.inlineShare(),
		InlineShares:      inlineShares,
		DollarsPerGB:      t.dollarsPerGB(traffic),
		StockDollarsPerGB: t.stockDollarsPerGB(),
	}
}

// processCPUTime returns the user and system time of this process.
func processCPUTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // It fails only for invalid arguments.
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
