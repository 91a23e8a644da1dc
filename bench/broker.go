package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/process"
)

const (
	kipRate      = 30e6 // bytes per second, as in KIP-1176
	warmRound    = 10 * time.Second
	rateBlock    = 4 * time.Second
	maximumBlock = 2 * time.Second
	idleBlock    = 5 * time.Second
)

// brokerGroup compares an uploading broker with a stock one. Both run throughout; one at a time is under load.
func brokerGroup(ctx context.Context) ([]Row, error) {
	return runTrial(ctx, func(t *trial) []Row {
		b := startBrokers(t)
		b.chooseRate(t)
		b.warmUp(t)
		rows, err := runBenchmarks(ctx,
			trialOf(b.fixedRate, "broker.produce_p99", "broker.cpu", "broker.wal_lag_p99"),
			trialOf(b.idleCPU, "broker.idle_cpu"),
			trialOf(b.maxThroughput, "broker.throughput_max"),
			trialOf(b.streamingCPU, "broker.cpu_sending"),
		)
		assert.NoError(t, err)
		return rows
	})
}

// chooseRate sets the fixed rate to the KIP's, or to half the stock broker's maximum if that is lower. It precedes the
// warm-up, because saturation triggers JIT compilation of other code paths.
func (b *brokerPair) chooseRate(t *trial) {
	_, err := b.stock.load.produceAtRate(t.ctx, kipRate, warmRound)
	require.NoError(t, err)
	maxThroughput := b.stock.load.maxThroughput(t, maximumBlock)
	b.rate = min(kipRate, maxThroughput/2)
	fmt.Fprintf(os.Stderr, "bench: broker: %.1f MB/s of at most %.0f MB/s\n", b.rate/1e6, maxThroughput/1e6)
}

// warmUp loads both brokers until JIT compilation is negligible, as in production. That takes minutes: code that runs
// once per upload request, under 100 times per second, needs 5,000 to 15,000 calls to reach the last tier.
func (b *brokerPair) warmUp(t *trial) {
	const minRounds, maxRounds, share = 14, 20, 0.02
	for round := range maxRounds {
		walCPU, stockCPU := b.wal.measureCPU(t), b.stock.measureCPU(t)
		group, ctx := errgroup.WithContext(t.ctx)
		for _, s := range []*benchBroker{b.wal, b.stock} {
			group.Go(func() error {
				_, err := s.load.produceAtRate(ctx, b.rate, warmRound)
				return err
			})
		}
		require.NoError(t, group.Wait(), "warm-up")
		if max(walCPU().compilerShare(), stockCPU().compilerShare()) < share && round >= minRounds {
			break
		}
	}
}

// cpuUsage is a JVM's CPU time, and the JIT compilers' part of it.
type cpuUsage struct{ all, compilers time.Duration }

func (u cpuUsage) compilerShare() float64 { return u.compilers.Seconds() / u.all.Seconds() }

// measureCPU returns a function that reports the broker's CPU usage since this call.
func (b *benchBroker) measureCPU(t *trial) func() cpuUsage {
	total := func() cpuUsage {
		compilers, err := process.CompilerTime(b.broker.PID())
		require.NoError(t, err)
		return cpuUsage{cpuTime(t, b.broker.PID()), compilers}
	}
	before := total()
	return func() cpuUsage {
		now := total()
		return cpuUsage{now.all - before.all, now.compilers - before.compilers}
	}
}

// Indexes into the results of fixedRateBlocks.
const (
	produceP99 = iota // ms
	cpuPerGB          // seconds
	walLagP99         // ms
)

func (b *brokerPair) fixedRateBlocks(t *trial) (wal, stock []float64) {
	wal, stock, err := interleaveMany(b.wal, b.stock, func(s *benchBroker) ([]float64, error) {
		b.lag.take(t)
		cpu := s.measureCPU(t)
		times, err := s.load.produceAtRate(t.ctx, b.rate, rateBlock)
		require.NoError(t, err, "%s broker", s.name)
		lags := b.lag.drain(t)
		require.True(t, s == b.stock || len(lags) > 0, "no probe record was uploaded")
		gb := float64(len(times)) * float64(len(s.load.batch)) / 1e9
		return []float64{
			produceP99: quantile(times, 0.99), cpuPerGB: cpu().all.Seconds() / gb, walLagP99: quantile(lags, 0.99),
		}, nil
	})
	require.NoError(t, err)
	return wal, stock
}

func (b *brokerPair) fixedRate(t *trial) []Row {
	wal, stock := b.fixedRateBlocks(t)
	latency := compare("broker.produce_p99", "ms", wal[produceP99], stock[produceP99], "<=", 1.1)
	latency.Want += " or within 1 ms"
	latency.OK = latency.OK || latency.Value <= *latency.Baseline+1
	return []Row{
		latency,
		compare("broker.cpu", "CPU-s/GB", wal[cpuPerGB], stock[cpuPerGB], "<=", 1.15),
		atMost("broker.wal_lag_p99", "ms", wal[walLagP99], 30),
	}
}

// streamingCPU measures the fallback for a daemon that cannot read the segment files: the broker streams the records.
func (b *brokerPair) streamingCPU(t *trial) []Row {
	// The setting takes effect when the upload restarts.
	for _, change := range [][2]string{
		{"walbridge.upload.copy.from.files", "false"},
		{"remote.log.wal.storage.system.enable", "false"},
		{"remote.log.wal.storage.system.enable", "true"},
	} {
		admin, changes := kadm.NewClient(b.wal.load.clients[0]), []kadm.AlterConfig{kafka.Setting(change[0], change[1])}
		require.NoError(t, kafka.Configure(t.ctx, admin, changes, int32(b.wal.broker.ID)))
	}
	b.warmUp(t)
	wal, stock := b.fixedRateBlocks(t)
	return []Row{report("broker.cpu_sending", "CPU-s/GB", wal[cpuPerGB]).withBaseline(stock[cpuPerGB])}
}

// idleCPU measures both brokers concurrently, because idle brokers do not compete for CPU.
func (b *brokerPair) idleCPU(t *trial) []Row {
	var wal, stock []float64
	for range blocksPerSide {
		start, walBefore, stockBefore := time.Now(), cpuTime(t, b.wal.broker.PID()), cpuTime(t, b.stock.broker.PID())
		require.NoError(t, await.Sleep(t.ctx, idleBlock))
		percent := func(used time.Duration) float64 { return 100 * used.Seconds() / time.Since(start).Seconds() }
		wal = append(wal, percent(cpuTime(t, b.wal.broker.PID())-walBefore))
		stock = append(stock, percent(cpuTime(t, b.stock.broker.PID())-stockBefore))
	}
	return []Row{compare("broker.idle_cpu", "% of a core", median(wal), median(stock), "<=", 1.1)}
}

func (b *brokerPair) maxThroughput(t *trial) []Row {
	wal, stock, err := interleave(b.wal, b.stock, func(s *benchBroker) (float64, error) {
		bytes := s.load.maxThroughput(t, maximumBlock)
		b.lag.drain(t) // The upload backlog must not slow down the next block.
		return bytes / 1e6, nil
	})
	require.NoError(t, err)
	return []Row{report("broker.throughput_max", "MB/s", wal).withBaseline(stock)}
}
