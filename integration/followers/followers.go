// Package followers compares a cluster whose followers replicate through the store with the same cluster as it is stock:
// what crosses zones, and how long acknowledgements take. Both take turns on one testbed.
package followers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// Config says how much is compared.
type Config struct {
	Dir string
	// Partitions have the load, each with a replica in every zone.
	Partitions int
	// Rate is what is produced in all, in bytes a second.
	Rate float64
	// Warm is how long the load runs before anything counts, on each side.
	Warm time.Duration
	// Blocks of each side take turns, each Block long.
	Blocks int
	Block  time.Duration
	// Fast has the brokers run as in production, which takes longer to start.
	Fast bool
}

// Figures are what was measured.
type Figures struct {
	// CrossZoneRatio is the bytes that crossed zones for each that was produced, through the store over directly.
	CrossZoneRatio float64 `json:"cross_zone_ratio"`
	// Acks1P50Ratio is the median time of an acknowledgement by the leader alone, through the store over directly.
	Acks1P50Ratio float64 `json:"acks1_p50_ratio"`
	// The times of acknowledgements by all replicas.
	AcksAllP50      float64 `json:"acks_all_p50_ms"`
	AcksAllP99      float64 `json:"acks_all_p99_ms"`
	StockAcksAllP50 float64 `json:"stock_acks_all_p50_ms"`
	StockAcksAllP99 float64 `json:"stock_acks_all_p99_ms"`
	// What crossed zones for each byte that was produced.
	CrossedPerByte      float64 `json:"crossed_per_byte"`
	StockCrossedPerByte float64 `json:"stock_crossed_per_byte"`
}

// What is between zones, and how long a bucket of S3 Express takes.
const (
	delay      = time.Millisecond
	appendTime = 5 * time.Millisecond
	readTime   = 4 * time.Millisecond
)

// settle is how long the load runs after a change before it counts.
const settle = 2 * time.Second

// side is what one of the two was measured to do.
type side struct {
	crossed, produced float64
	acks1, acksAll    []time.Duration
}

// Compare runs the load, alternates, and checks at the end that nothing is lost and all replicas are the same.
func Compare(ctx context.Context, cfg Config) (*Figures, error) {
	// Each leader has too little to fill objects that would save money in the cloud.
	relay := map[string]string{"min_object_size": "8KiB"}
	if !cfg.Fast {
		relay["store_timeout"] = "1s" // Times do not matter, and the machine may be busy with other tests.
	}
	bed, err := testbed.Start(ctx, testbed.Config{
		Dir: cfg.Dir, Namespaces: true, Delay: delay, Append: appendTime, Read: readTime, Fast: cfg.Fast,
		Kafka:    kafka.Config{Heap: "1g"},
		RelayAll: true, Relay: relay,
	})
	if err != nil {
		return nil, err
	}
	defer bed.Close()
	loads, err := start(ctx, bed, cfg)
	if err != nil {
		return nil, err
	}
	defer loads.close()
	for _, relayed := range []bool{false, true} {
		if err := loads.turn(ctx, relayed, cfg.Warm); err != nil {
			return nil, err
		}
	}
	var stock, relayed side
	for i := range cfg.Blocks {
		first, second := &stock, &relayed
		if i%2 == 1 { // What drifts on the machine hits both alike.
			first, second = second, first
		}
		for _, s := range []*side{first, second} {
			if err := errors.Join(loads.block(ctx, s == &relayed, cfg.Block, s), bed.ExitErr()); err != nil {
				return nil, err
			}
		}
	}
	if err := loads.verify(ctx); err != nil {
		return nil, err
	}
	return figures(&relayed, &stock), nil
}

func figures(relayed, stock *side) *Figures {
	f := &Figures{
		Acks1P50Ratio: millis(relayed.acks1, 0.5) / millis(stock.acks1, 0.5),
		AcksAllP50:    millis(relayed.acksAll, 0.5), AcksAllP99: millis(relayed.acksAll, 0.99),
		StockAcksAllP50: millis(stock.acksAll, 0.5), StockAcksAllP99: millis(stock.acksAll, 0.99),
		CrossedPerByte: relayed.crossed / relayed.produced, StockCrossedPerByte: stock.crossed / stock.produced,
	}
	f.CrossZoneRatio = f.CrossedPerByte / f.StockCrossedPerByte
	return f
}

// millis is the q-quantile by the nearest rank.
func millis(times []time.Duration, q float64) float64 {
	slices.Sort(times)
	if len(times) == 0 {
		return 0
	}
	return float64(times[int(q*float64(len(times)-1)+0.5)]) / float64(time.Millisecond)
}

// loads are the producers: one half of the bytes waits for the leader, the other for all replicas.
type loads struct {
	bed            *testbed.Testbed
	acks1, acksAll *load.Steady
}

// Batches of a producer's default batch.size, and small ones.
const (
	acks1Topic, acks1Bytes     = "acks-1", 16 << 10
	acksAllTopic, acksAllBytes = "acks-all", 4 << 10
	producers                  = 16
)

func start(ctx context.Context, bed *testbed.Testbed, cfg Config) (l *loads, err error) {
	l = &loads{bed: bed}
	steady := func(topic string, bytes int, acks kgo.Acks) (*load.Steady, error) {
		partitions := cfg.Partitions / 2
		if err := bed.CreateTopic(ctx, topic, partitions, nil); err != nil {
			return nil, err
		}
		return load.StartSteady(load.SteadyConfig{
			Client: bed.Client(), Topic: topic, Partitions: partitions, Producers: producers, Bytes: bytes, Acks: acks,
			Rate: cfg.Rate / 2 / float64(bytes),
		})
	}
	if l.acks1, err = steady(acks1Topic, acks1Bytes, kgo.LeaderAck()); err != nil {
		return nil, err
	}
	if l.acksAll, err = steady(acksAllTopic, acksAllBytes, kgo.AllISRAcks()); err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}

func (l *loads) close() {
	for _, s := range []*load.Steady{l.acks1, l.acksAll} {
		if s != nil {
			s.Close()
		}
	}
}

// turn has followers replicate through the store or not, and the load run for the time d.
func (l *loads) turn(ctx context.Context, relayed bool, d time.Duration) error {
	if err := l.bed.Relay(ctx, relayed); err != nil {
		return err
	}
	return l.run(ctx, d, new(side))
}

// block adds one measurement to the side. Traffic caused by a fallback counts.
func (l *loads) block(ctx context.Context, relayed bool, d time.Duration, s *side) error {
	if err := l.turn(ctx, relayed, settle); err != nil {
		return err
	}
	return l.run(ctx, d, s)
}

// run adds what happens in the time d to the side.
func (l *loads) run(ctx context.Context, d time.Duration, s *side) error {
	began, crossed := time.Now(), l.bed.CrossAZBytes()
	if err := await.Sleep(ctx, d); err != nil {
		return err
	}
	s.crossed += float64(l.bed.CrossAZBytes() - crossed)
	for _, part := range []struct {
		steady *load.Steady
		bytes  int
		times  *[]time.Duration
	}{{l.acks1, acks1Bytes, &s.acks1}, {l.acksAll, acksAllBytes, &s.acksAll}} {
		acks := part.steady.Acks(began)
		if len(acks) == 0 {
			return cmp.Or(ctx.Err(), fmt.Errorf("nothing was acknowledged in %v", d))
		}
		for _, ack := range acks {
			*part.times = append(*part.times, ack.Took)
		}
		s.produced += float64(len(acks) * part.bytes)
	}
	return nil
}

func (l *loads) verify(ctx context.Context) error {
	for _, part := range []struct {
		steady *load.Steady
		topic  string
	}{{l.acks1, acks1Topic}, {l.acksAll, acksAllTopic}} {
		if err := part.steady.Stop(ctx); err != nil {
			return err
		}
		if _, err := l.bed.CompareReplicas(ctx, part.topic); err != nil {
			return err
		}
		if err := part.steady.Verify(ctx); err != nil {
			return err
		}
	}
	return nil
}
