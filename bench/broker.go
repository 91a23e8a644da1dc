package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/integration/harness/await"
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
	b, err := startBrokers(ctx)
	if err != nil {
		return nil, err
	}
	defer b.close()
	if err := errors.Join(b.chooseRate(ctx), b.warmUp(ctx), b.exitErr()); err != nil {
		return nil, err
	}
	rows, err := runBenchmarks(ctx,
		benchmark{[]string{"broker.produce_p99", "broker.cpu", "broker.wal_lag_p99"}, b.fixedRate},
		benchmark{[]string{"broker.idle_cpu"}, b.idleCPU},
		benchmark{[]string{"broker.throughput_max"}, b.maxThroughput},
		benchmark{[]string{"broker.cpu_sending"}, b.streamingCPU},
	)
	return rows, errors.Join(err, b.exitErr())
}

// chooseRate sets the fixed rate to the KIP's, or to half the stock broker's maximum if that is lower. It precedes the
// warm-up, because saturation triggers JIT compilation of other code paths.
func (b *brokerPair) chooseRate(ctx context.Context) error {
	if _, err := b.stock.load.produceAtRate(ctx, kipRate, warmRound); err != nil {
		return err
	}
	maxThroughput, err := b.stock.load.maxThroughput(ctx, maximumBlock)
	if err != nil {
		return err
	}
	b.rate = min(kipRate, maxThroughput/2)
	fmt.Fprintf(os.Stderr, "bench: broker: %.1f MB/s of at most %.0f MB/s\n", b.rate/1e6, maxThroughput/1e6)
	return nil
}

// warmUp loads both brokers until JIT compilation is negligible, as in production. That takes minutes: code that runs
// once per upload request, under 100 times per second, needs 5,000 to 15,000 calls to reach the last tier.
func (b *brokerPair) warmUp(ctx context.Context) error {
	const minRounds, maxRounds, share = 14, 20, 0.02
	for round := range maxRounds {
		group, ctx := errgroup.WithContext(ctx)
		var warm [2]bool
		for i, s := range []*benchBroker{b.wal, b.stock} {
			group.Go(func() error {
				used, compiled, err := s.cpuDuring(func() error {
					_, err := s.load.produceAtRate(ctx, b.rate, warmRound)
					return err
				})
				if err != nil {
					return fmt.Errorf("warm-up of the %s broker: %w", s.name, err)
				}
				warm[i] = compiled.Seconds() < share*used.Seconds()
				return nil
			})
		}
		if err := group.Wait(); err != nil {
			return err
		}
		if warm[0] && warm[1] && round >= minRounds {
			break
		}
	}
	return nil
}

// cpuDuring returns the broker's CPU time while f runs, and the JIT compilers' part of it.
func (b *benchBroker) cpuDuring(f func() error) (all, compilers time.Duration, err error) {
	pid := b.broker.PID()
	before, err := process.CPUTime(pid)
	if err != nil {
		return 0, 0, err
	}
	compiledBefore, err := process.CompilerTime(pid)
	if err != nil {
		return 0, 0, err
	}
	if err := f(); err != nil {
		return 0, 0, err
	}
	after, err := process.CPUTime(pid)
	if err != nil {
		return 0, 0, err
	}
	compiledAfter, err := process.CompilerTime(pid)
	return after - before, compiledAfter - compiledBefore, err
}

// Indexes into the results of fixedRateBlocks.
const (
	produceP99 = iota // ms
	cpuPerGB          // seconds
	walLagP99         // ms
)

func (b *brokerPair) fixedRateBlocks(ctx context.Context) (wal, stock []float64, _ error) {
	return interleaveMany(b.wal, b.stock, func(s *benchBroker) ([]float64, error) {
		if _, err := b.lag.take(); err != nil {
			return nil, err
		}
		var times, lags []float64
		used, _, err := s.cpuDuring(func() (err error) {
			if times, err = s.load.produceAtRate(ctx, b.rate, rateBlock); err == nil {
				lags, err = b.lag.drain(ctx)
			}
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("%s broker: %w", s.name, err)
		}
		if s == b.wal && len(lags) == 0 {
			return nil, errors.New("no probe record was uploaded")
		}
		gb := float64(len(times)) * float64(len(s.load.batch)) / 1e9
		return []float64{
			produceP99: quantile(times, 0.99), cpuPerGB: used.Seconds() / gb, walLagP99: quantile(lags, 0.99),
		}, nil
	})
}

func (b *brokerPair) fixedRate(ctx context.Context) ([]Row, error) {
	wal, stock, err := b.fixedRateBlocks(ctx)
	if err != nil {
		return nil, err
	}
	latency := compare("broker.produce_p99", "ms", wal[produceP99], stock[produceP99], "<=", 1.1)
	latency.Want += " or within 1 ms"
	latency.OK = latency.OK || latency.Value <= *latency.Baseline+1
	return []Row{
		latency,
		compare("broker.cpu", "CPU-s/GB", wal[cpuPerGB], stock[cpuPerGB], "<=", 1.15),
		atMost("broker.wal_lag_p99", "ms", wal[walLagP99], 30),
	}, nil
}

// streamingCPU measures the fallback for a daemon that cannot read the segment files: the broker streams the records.
func (b *brokerPair) streamingCPU(ctx context.Context) ([]Row, error) {
	// The setting takes effect when the upload restarts.
	for _, change := range [][2]string{
		{"walbridge.upload.copy.from.files", "false"},
		{"remote.log.wal.storage.system.enable", "false"},
		{"remote.log.wal.storage.system.enable", "true"},
	} {
		if err := b.wal.configure(ctx, change[0], change[1]); err != nil {
			return nil, err
		}
	}
	if err := b.warmUp(ctx); err != nil {
		return nil, err
	}
	wal, stock, err := b.fixedRateBlocks(ctx)
	if err != nil {
		return nil, err
	}
	return []Row{report("broker.cpu_sending", "CPU-s/GB", wal[cpuPerGB]).withBaseline(stock[cpuPerGB])}, nil
}

// idleCPU measures both brokers concurrently, because idle brokers do not compete for CPU.
func (b *brokerPair) idleCPU(ctx context.Context) ([]Row, error) {
	var percent [2][]float64
	for range blocksPerSide {
		var before [2]time.Duration
		start := time.Now()
		for i, s := range []*benchBroker{b.wal, b.stock} {
			var err error
			if before[i], err = process.CPUTime(s.broker.PID()); err != nil {
				return nil, err
			}
		}
		if err := await.Sleep(ctx, idleBlock); err != nil {
			return nil, err
		}
		for i, s := range []*benchBroker{b.wal, b.stock} {
			after, err := process.CPUTime(s.broker.PID())
			if err != nil {
				return nil, err
			}
			percent[i] = append(percent[i], 100*(after-before[i]).Seconds()/time.Since(start).Seconds())
		}
	}
	return []Row{
		compare("broker.idle_cpu", "% of a core", median(percent[0]), median(percent[1]), "<=", 1.1),
	}, nil
}

func (b *brokerPair) maxThroughput(ctx context.Context) ([]Row, error) {
	wal, stock, err := interleave(b.wal, b.stock, func(s *benchBroker) (float64, error) {
		bytes, err := s.load.maxThroughput(ctx, maximumBlock)
		if err == nil {
			_, err = b.lag.drain(ctx) // The upload backlog must not slow down the next block.
		}
		return bytes / 1e6, err
	})
	return []Row{report("broker.throughput_max", "MB/s", wal).withBaseline(stock)}, err
}
