// Package chaos breaks everything that followers replicate through and with, by a schedule that a seed decides, under
// load. Whatever happens, no acknowledged record may be missing, twice or out of order, transactions are whole, and all
// replicas are the same. When nothing is broken, replication must find back to the store by itself.
package chaos

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// Config describes a run. Dir must be set.
type Config struct {
	Dir string
	// Version is Kafka's; default the newest.
	Version string
	Seed    uint64
	// Length is how long faults go on. The last round ends a little later; there is at least one.
	Length time.Duration
	// Steps are how many faults a round has, two at a time, before everything must get well.
	Steps int
	// Timeout is how long it may take after a round until followers replicate through the store again.
	Timeout time.Duration
	// Log is told what happens.
	Log func(format string, args ...any)
}

// Figures are what was seen.
type Figures struct {
	Seed   uint64 `json:"seed"`
	Steps  int    `json:"steps"`
	Rounds int    `json:"rounds"`
	// Acked are the records and transactions that were acknowledged, and Unknown those whose outcome nobody knows.
	Acked   int `json:"acked"`
	Unknown int `json:"unknown"`
	// ThroughStore is the least share of replicated bytes that went through the store after a round, and Return the longest
	// that it took until it was enough.
	ThroughStore float64 `json:"through_store"`
	Return       float64 `json:"return_seconds"`
	// Slowest is the longest that a record or a transaction took.
	Slowest float64 `json:"slowest_seconds"`
}

// minInSync is how many replicas an acknowledgement takes: one broker may be away.
const minInSync = "2"

type rig struct {
	Config
	bed     *testbed.Testbed
	traffic []*traffic
	figures Figures
}

// Run runs the schedule and checks everything afterwards.
func Run(ctx context.Context, cfg Config) (*Figures, error) {
	r := &rig{Config: cfg, figures: Figures{Seed: cfg.Seed, ThroughStore: 1}}
	var err error
	r.bed, err = testbed.Start(ctx, testbed.Config{
		Dir: cfg.Dir, Append: 5 * time.Millisecond, Read: 4 * time.Millisecond,
		Kafka: kafka.Config{Version: cfg.Version, Properties: map[string]string{
			"min.insync.replicas": minInSync, "transaction.state.log.min.isr": minInSync, "replica.lag.time.max.ms": "5000",
		}},
		// The load is small, and the machine may be busy; neither shall keep it from the store. Slow buckets take longer.
		RelayAll: true, Relay: map[string]string{"min_object_size": "1KiB", "store_timeout": "250ms"},
	})
	if err != nil {
		return nil, err
	}
	defer r.bed.Close()
	sending, stop := context.WithCancel(ctx)
	waiting, abort := context.WithCancel(ctx)
	defer func() {
		stop()
		abort()
		for _, t := range r.traffic {
			t.running.Wait()
		}
	}()
	if err := r.load(ctx, sending, waiting); err != nil {
		return nil, err
	}
	if err := r.bed.Relay(ctx, true); err != nil {
		return nil, err
	}
	plan := newSchedule(cfg.Seed)
	for began := time.Now(); err == nil && (r.figures.Rounds == 0 || time.Since(began) < cfg.Length); r.figures.Rounds++ {
		if err = r.round(ctx, plan); err != nil {
			err = fmt.Errorf("seed %d, step %d: %w", cfg.Seed, r.figures.Steps, err)
			r.Log("%v", err)
		}
	}
	stop()
	return &r.figures, errors.Join(err, r.verify(ctx)) // What was lost is the first thing to know of a round that failed.
}

func (r *rig) load(ctx, sending, waiting context.Context) error {
	const producers = 2
	r.traffic = []*traffic{
		{topic: "small", partitions: 6, bytes: 1000, burst: 1, every: 7 * time.Millisecond},
		{topic: "large", partitions: 3, bytes: 10_000, burst: 10, every: 400 * time.Millisecond},
		{topic: "transactions", partitions: 3, bytes: 1000, every: 50 * time.Millisecond, transactions: true},
	}
	for _, t := range r.traffic {
		if err := r.bed.CreateTopic(ctx, t.topic, t.partitions, nil); err != nil {
			return err
		}
		t.start(sending, waiting, r.bed.Client(), producers)
	}
	return r.spread(ctx)
}

// round lets some steps of the schedule happen, and waits until everything is well by itself.
func (r *rig) round(ctx context.Context, plan *schedule) error {
	for range r.Steps {
		s := plan.next()
		r.figures.Steps++
		r.Log("%s: step %d: %v", time.Now().Format("15:04:05"), r.figures.Steps, s)
		if err := r.step(ctx, s); err != nil {
			return fmt.Errorf("%v: %w", s, err)
		}
		if err := r.inSync(ctx); err != nil {
			return fmt.Errorf("after %v: %w", s, err)
		}
		slowest := map[string]float64{}
		for _, t := range r.traffic {
			slowest[t.topic] = t.slowest().Round(10 * time.Millisecond).Seconds()
			r.figures.Slowest = max(r.figures.Slowest, slowest[t.topic])
		}
		r.Log("%s: the slowest acknowledgements took, in seconds: %v", time.Now().Format("15:04:05"), slowest)
	}
	return r.returned(ctx)
}

func (r *rig) step(ctx context.Context, s step) (err error) {
	order := []func() (func(context.Context) error, error){
		func() (func(context.Context) error, error) { return s.serving.begin(ctx, r, s.zones[0]) },
		func() (func(context.Context) error, error) { return s.carrying.begin(ctx, r, s.zones[1]) },
	}
	if s.carryingFirst {
		order[0], order[1] = order[1], order[0]
	}
	// Both end at once: a daemon that starts is ready only when its buckets answer.
	var ends errgroup.Group
	defer func() { err = errors.Join(err, ends.Wait()) }()
	for i, begin := range order {
		end, beginErr := begin()
		if end != nil {
			defer ends.Go(func() error { return end(ctx) })
		}
		if beginErr != nil {
			return beginErr
		}
		if err := await.Sleep(ctx, []time.Duration{s.apart, s.hold}[i]); err != nil {
			return err
		}
	}
	return nil
}

// inSync waits until every replica is in sync, also those of the transactions' log.
func (r *rig) inSync(ctx context.Context) error {
	for _, t := range r.traffic {
		if err := r.bed.AwaitInSync(ctx, t.topic); err != nil {
			return err
		}
	}
	return errors.Join(r.bed.AwaitInSync(ctx, "__transaction_state"), r.bed.ExitErr())
}

// enough is the share of replicated bytes that must go through the store when nothing is broken.
const enough = 0.8

// returned waits until followers replicate through the store again. Fetches are direct during the cooldown after a path
// has failed, and each daemon notices at another time.
func (r *rig) returned(ctx context.Context) error {
	began := time.Now()
	for {
		before := r.direct(ctx)
		share, err := r.share(ctx, 5*time.Second)
		if err != nil {
			return err
		}
		took := time.Since(began)
		if share >= enough {
			r.Log("%s: %.0f %% of the bytes go through the store, %v after the last fault", time.Now().Format("15:04:05"),
				100*share, took.Round(time.Second))
			r.figures.Return = max(r.figures.Return, took.Seconds())
			r.figures.ThroughStore = min(r.figures.ThroughStore, share)
			return nil
		}
		if took > r.Timeout {
			return fmt.Errorf("%.0f %% of the replicated bytes go through the store %v after the last fault; %s", 100*share,
				took.Round(time.Second), r.why(ctx, before))
		}
	}
}

// direct returns how many bytes of records followers have fetched past the store, by reason.
func (r *rig) direct(ctx context.Context) map[string]uint64 {
	bytes := map[string]uint64{}
	for _, z := range r.bed.Zones {
		status, err := z.Status(ctx)
		if err != nil {
			continue // It only helps to explain a failure.
		}
		for _, p := range status.GetRelay().GetPeers() {
			for reason, n := range p.GetInlineBytes() {
				bytes[reason] += n
			}
		}
	}
	return bytes
}

// why says what keeps followers from the store, and how many bytes since before.
func (r *rig) why(ctx context.Context, before map[string]uint64) string {
	var all []string
	for _, z := range r.bed.Zones {
		status, err := z.Status(ctx)
		if err != nil {
			return err.Error()
		}
		for _, p := range status.GetRelay().GetPeers() {
			if why := p.GetFallbackReason(); why != "" {
				all = append(all, fmt.Sprintf("broker %d fetches from %d directly: %s", z.Broker.ID, p.GetBrokerId(), why))
			}
		}
		for _, zone := range status.GetRelay().GetZones() {
			if zone.GetError() != "" {
				all = append(all, fmt.Sprintf("broker %d does not use %s: %s", z.Broker.ID, zone.GetName(), zone.GetError()))
			}
		}
	}
	for reason, n := range r.direct(ctx) {
		if n > before[reason] {
			all = append(all, fmt.Sprintf("%d bytes went past it: %s", n-before[reason], reason))
		}
	}
	return strings.Join(all, "; ")
}

// share returns which part of what followers write to their logs in the time d comes through the store.
func (r *rig) share(ctx context.Context, d time.Duration) (float64, error) {
	logs, stored, err := r.bytes(ctx)
	if err == nil {
		err = await.Sleep(ctx, d)
	}
	if err != nil {
		return 0, err
	}
	logs2, stored2, err := r.bytes(ctx)
	const replicated = 2.0 / 3 // The leader's third is not.
	return float64(stored2-stored) / max(1, replicated*float64(logs2-logs)), err
}

// bytes returns how long all logs of all brokers are, and how much followers have read from the store.
func (r *rig) bytes(ctx context.Context) (logs, stored int64, err error) {
	dirs, err := r.bed.Admin().DescribeAllLogDirs(ctx, nil)
	if err != nil {
		return 0, 0, fmt.Errorf("lengths of the logs: %w", err)
	}
	for _, broker := range dirs {
		logs += broker.Size()
	}
	for _, z := range r.bed.Zones {
		status, err := z.Status(ctx)
		if err != nil {
			return 0, 0, err
		}
		for _, p := range status.GetRelay().GetPeers() {
			stored += int64(p.GetStoredBytes())
		}
	}
	return logs, stored, nil
}

// verify checks every topic. Nothing is sent any more.
func (r *rig) verify(ctx context.Context) error {
	var errs []error
	for _, t := range r.traffic {
		t.running.Wait()
		ack, open, last := t.count()
		r.Log("%s: %d acknowledged, %d with an unknown outcome, the last error: %v", t.topic, ack, open, last)
		r.figures.Acked += ack
		r.figures.Unknown += open
		_, err := r.bed.CompareReplicas(ctx, t.topic)
		errs = append(errs, err, t.verify(ctx))
	}
	return errors.Join(errs...)
}
