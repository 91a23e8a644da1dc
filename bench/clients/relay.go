package clients

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
)

const (
	relayWindow = 4 * time.Second
	// relaySettleTime lets the daemon's rate and latency estimates adapt.
	relaySettleTime = time.Second
	// rampUpTimeout bounds the wait for a topic to become relayed. The measurement then starts anyway.
	rampUpTimeout   = 10 * time.Second
	scenarioTimeout = 5 * time.Minute
)

// Scenario is a measurement under a bulk load.
type Scenario struct {
	bulk bulkLoad
	// hasStock adds the stock rounds; hasDrivers starts the Java and librdkafka drivers.
	hasStock, hasDrivers bool
	measure              func(*Relay, context.Context) error
}

var defaultBulk = bulkLoad{bulkBytesPerSecond, 64, bulkPartitions}

// The scenarios of the relay group.
var (
	AcksAll        = Scenario{defaultBulk, true, false, (*Relay).measureProbe}
	EndToEnd       = withClients(workload{"java", endToEnd, 1, 120, 0})
	DefaultClients = withClients(workload{"java", produce, 12, 1250, 500}, workload{"librdkafka", produce, 12, 500, 200})
	JavaThroughput = withClients(workload{"java", throughput, 12, 60_000, 0})
	Fleet          = Scenario{bulkLoad{}, false, true, (*Relay).measureFleet}
	Bulk30         = Scenario{bulkLoad{30e6, 64, bulkPartitions}, true, false, (*Relay).measureBulk}
	Bulk100        = Scenario{bulkLoad{100e6, 256, bulkPartitions}, true, false, (*Relay).measureBulk}
	BusyOne        = Scenario{bulkLoad{60e6, 64, 1}, false, false, (*Relay).measureBulk}
	BusyMany       = Scenario{bulkLoad{60e6, 64, 1000}, false, false, (*Relay).measureBulk}
	// SingleClients is a short run of the workloads with one client, for warming up.
	SingleClients = withClients(workload{"java", throughput, 12, 15_000, 0}, workload{"java", endToEnd, 1, 40, 0},
		workload{"java", produce, 12, 500, 500}, workload{"librdkafka", produce, 12, 200, 200})
)

// Relay is a cluster that measures scenarios, one at a time. The caller must call Close.
type Relay struct {
	*benchmark
	bulkBytes atomic.Int64
	topics    int // for unique names
	profile   latency.Profile

	// The state of the current round.
	relay     bool
	buckets   latency.Profile
	bulk      bulkLoad
	bulkTopic string
}

// StartRelay starts a cluster whose buckets have the given latency.
func StartRelay(ctx context.Context, profile latency.Profile) (*Relay, error) {
	b, err := startCluster(ctx, profile, true)
	if err != nil {
		return nil, err
	}
	return &Relay{benchmark: b, profile: profile, buckets: profile}, nil
}

// ExitErr returns an error if a broker or daemon has exited.
func (r *Relay) ExitErr() error { return r.bed.ExitErr() }

// WarmUp repeats each side of a scenario until the brokers' JIT compilers are nearly idle, or until limit has passed.
func (r *Relay) WarmUp(ctx context.Context, s Scenario, limit time.Duration) error {
	const idleCores = 0.15
	cycle := s.measure
	s.measure = func(r *Relay, ctx context.Context) error {
		return r.repeatUntilCompiled(idleCores, limit, func() error { return cycle(r, ctx) })
	}
	_, _, err := r.Measure(ctx, s, 1, false)
	return err
}

// Measure returns the results of the interleaved pairs and, if withSlow is set, of one more relay round with the
// express-slow profile. If only that round fails, it returns the former with the error.
func (r *Relay) Measure(ctx context.Context, s Scenario, pairs int, withSlow bool) (results, slow Results, err error) {
	ctx, cancel := context.WithTimeout(ctx, scenarioTimeout*time.Duration(1+pairs/4))
	defer cancel()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	defer func() {
		if err != nil {
			err = errors.Join(err, context.Cause(ctx), r.bed.ExitErr())
			r.stopDrivers() // One may have exited, or still run a fleet.
		}
	}()
	if err := r.awaitCooldowns(ctx); err != nil {
		return nil, nil, err
	}
	if s.hasDrivers {
		if err := r.startDrivers(ctx); err != nil {
			return nil, nil, err
		}
	}
	if r.results, r.bulk, r.bulkTopic = nil, s.bulk, ""; s.bulk.rate > 0 {
		r.bulkTopic = r.newTopicName("bulk")
		defer r.deleteTopic(ctx, r.bulkTopic)
		if err := r.createRelayedTopic(ctx, r.bulkTopic, s.bulk.partitions); err != nil {
			return nil, nil, err
		}
		defer r.startBulk(ctx, r.bulkTopic, s.bulk, fail)()
	}
	for i := range 2 * pairs {
		if relay := isRelayRound(i); relay || s.hasStock {
			if err := r.runRound(ctx, s, relay, r.profile); err != nil {
				return nil, nil, err
			}
		}
	}
	// The encryption scenario has its own baseline, which a slow round could not share.
	if results, r.results = r.results, nil; !withSlow || len(results.filter(EncryptionCPU)) > 0 {
		return results, nil, nil
	}
	if err := r.runRound(ctx, s, true, latency.ExpressSlow); err != nil {
		return results, nil, err
	}
	for _, c := range r.results {
		j := slices.IndexFunc(results, func(o *Cell) bool { return o.Metric == c.Metric && o.Name == c.Name })
		if stock := results[j].Stock; len(stock) > 0 {
			c.Stock = Samples{stock.Median()}
		}
	}
	r.buckets = r.profile // The next scenario must not start with the latency estimates of the slow profile.
	return results, r.results, r.switchRelay(ctx)
}

// awaitCooldowns waits until the fallbacks of the previous scenario have expired.
func (r *Relay) awaitCooldowns(ctx context.Context) error {
	return await.Until(ctx, routeTimeout, "no follower is in a cooldown", func(ctx context.Context) error {
		status, err := r.bed.Zones[0].Status(ctx)
		for _, p := range status.GetRelay().GetPeers() {
			if reason := p.GetFollowerCooldownReason(); reason != "" {
				return errors.New(reason)
			}
		}
		return err
	})
}

func (r *Relay) runRound(ctx context.Context, s Scenario, relay bool, buckets latency.Profile) error {
	if len(r.results) == 0 || relay != r.relay {
		r.relay, r.buckets = relay, buckets
		if err := r.switchRelay(ctx); err != nil {
			return err
		}
	}
	return s.measure(r, ctx)
}

// switchRelay applies the round's settings, and waits until the bulk load is steady on its route.
func (r *Relay) switchRelay(ctx context.Context) error {
	for _, bucket := range r.bed.Buckets {
		bucket.SetLatency(r.buckets)
	}
	if err := r.bed.SetRelay(ctx, r.relay); err != nil || r.bulkTopic == "" {
		return err
	}
	if r.relay {
		r.rampUp(ctx, r.bulkTopic)
	} else if err := r.awaitRoute(ctx, r.bulkTopic, false); err != nil {
		return err
	}
	return await.Sleep(ctx, relaySettleTime)
}

// rampUp waits until the topic is relayed. A timeout is not an error, because the results show its effect.
func (r *Relay) rampUp(ctx context.Context, topic string) {
	ctx, cancel := context.WithTimeout(ctx, rampUpTimeout)
	defer cancel()
	if err := r.awaitRoute(ctx, topic, true); err != nil {
		fmt.Fprintf(os.Stderr, "bench:   measuring anyway after %v: %v\n", rampUpTimeout, err)
	}
}

func (r *Relay) newTopicName(prefix string) string {
	r.topics++
	return topicName(prefix, r.topics)
}

// createRelayedTopic creates an explicitly selected topic, and waits until all partitions replicate.
func (r *Relay) createRelayedTopic(ctx context.Context, name string, partitions int) error {
	if err := r.createTopic(ctx, name, partitions, map[string]string{routingConfig: "true"}); err != nil {
		return err
	}
	client, err := kafka.NewClient(r.bed.Cluster.Addresses())
	if err != nil {
		return err
	}
	defer client.Close()
	var all []int32
	for id := range int32(partitions) {
		all = append(all, id)
	}
	return await.Until(ctx, time.Minute, name+" accepts records", func(ctx context.Context) error {
		return Produce(ctx, client.Broker(1), name, r.topicIDs[name], RecordBatch(1, 1), all...)
	})
}

// deleteTopic frees the topic's memory, also after ctx has ended. A failure does not affect the results.
func (r *Relay) deleteTopic(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	_, _ = r.bed.Admin().DeleteTopic(ctx, name)
}

func (r *Relay) record(m Metric, name string, value float64) { r.results.add(m, name, r.relay, value) }

// measureBulk measures the bulk load itself.
func (r *Relay) measureBulk(ctx context.Context) error {
	name := fmt.Sprintf("bulk %dp", r.bulk.partitions)
	return r.observe(ctx, name, r.bulkTopic, func() (float64, error) {
		before := r.bulkBytes.Load()
		err := await.Sleep(ctx, relayWindow)
		return float64(r.bulkBytes.Load() - before), err
	})
}

// measureProbe measures an acks=all producer with one record in flight.
func (r *Relay) measureProbe(ctx context.Context) error {
	// The interval exceeds the latency and is no multiple of an upload interval, so records arrive in every phase.
	const name, rate = "probe", 23
	topic := topicName("relayed", 1)
	if err := r.createRelayedTopic(ctx, topic, 1); err != nil {
		return err
	}
	probe, err := r.startProbe(ctx, topic, 1, rate)
	if err != nil {
		return err
	}
	defer probe.Close()
	var latencies Samples
	err = r.observe(ctx, name, topic, func() (float64, error) {
		start := time.Now()
		sleepErr := await.Sleep(ctx, relayWindow)
		for _, ack := range probe.Acks(start) {
			latencies = append(latencies, millis(ack.Latency))
		}
		return float64(len(latencies) * recordBytes), errors.Join(sleepErr, probe.Err())
	})
	if err != nil {
		return err
	}
	r.record(P50, name, latencies.Median())
	r.record(P99, name, latencies.quantile(0.99))
	return nil
}

// withClients returns a scenario that runs the workloads in turn, on explicitly selected topics.
func withClients(workloads ...workload) Scenario {
	return Scenario{defaultBulk, true, true, func(r *Relay, ctx context.Context) error {
		for _, w := range workloads {
			if err := r.measureClient(ctx, w); err != nil {
				return fmt.Errorf("%v: %w", w, err)
			}
		}
		return nil
	}}
}

func (r *Relay) measureClient(ctx context.Context, w workload) error {
	topic := topicName("relayed", w.partitions)
	if err := r.createRelayedTopic(ctx, topic, w.partitions); err != nil {
		return err
	}
	return r.observe(ctx, w.String(), topic, func() (float64, error) {
		values, err := r.drivers[w.client].(*subprocess).runOn(ctx, w, topic)
		switch {
		case err != nil:
		case w.kind == throughput:
			r.record(Throughput, w.String(), values[0])
		default:
			r.record(P50, w.String(), values[0])
			r.record(P99, w.String(), values[1])
		}
		return float64(w.count * recordBytes), err
	})
}

// measureFleet uses a new topic in each round, so that automatic routing starts from scratch.
func (r *Relay) measureFleet(ctx context.Context) error {
	const name, producers, partitions, rate, window = "fleet", 20, 12, 1_000_000 / recordBytes, 6 * time.Second
	topic := r.newTopicName(name)
	defer r.deleteTopic(ctx, topic)
	if err := r.createTopic(ctx, topic, partitions, nil); err != nil {
		return err
	}
	// Each command returns the number of acknowledged records of each producer.
	command := func(kind string) (Samples, error) {
		return r.drivers["java"].(*subprocess).runOn(ctx, workload{"java", kind, partitions, producers, rate}, topic)
	}
	if _, err := command("fleet-start"); err != nil {
		return err
	}
	r.rampUp(ctx, topic)
	if err := await.Sleep(ctx, relaySettleTime); err != nil {
		return err
	}
	var kept Samples
	err := r.observe(ctx, name, topic, func() (produced float64, err error) {
		before, beforeErr := command("fleet-acked")
		start := time.Now()
		sleepErr := await.Sleep(ctx, window)
		after, afterErr := command("fleet-acked")
		if err := errors.Join(beforeErr, sleepErr, afterErr); err != nil {
			return 0, err
		}
		for i := range after {
			produced += (after[i] - before[i]) * recordBytes
			kept = append(kept, (after[i]-before[i])/time.Since(start).Seconds()/rate)
		}
		return produced, nil
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "bench:     MB/s of each producer: %.3f\n", []float64(kept))
	r.record(RateKept, "slowest producer", slices.Min(kept))
	_, err = command("fleet-stop")
	return err
}
