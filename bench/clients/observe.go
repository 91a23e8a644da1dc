package clients

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/server/relay/cost"
)

// counters holds the cluster's cumulative counters.
type counters struct {
	at           time.Time
	cpu          cpuTimes
	usage        cost.Usage
	bulk, stored float64            // bytes; stored is that of one topic
	inline       map[string]float64 // bytes by reason
}

func (r *Relay) readCounters(ctx context.Context, topic string) (counters, error) {
	fetched, topicErr := r.relayCounters(ctx, topic)
	c := counters{
		at: time.Now(), bulk: float64(r.bulkBytes.Load()), stored: float64(fetched.GetStoredBytes()),
		usage: cost.Usage{cost.CrossZone: float64(r.bed.CrossAZBytes())}, inline: map[string]float64{},
	}
	for _, b := range r.bed.Buckets {
		c.usage[cost.Writes] += float64(b.Calls(s3test.PutObject))
		c.usage[cost.Reads] += float64(b.Calls(s3test.GetObject) + b.Calls(s3test.HeadObject))
		c.usage[cost.Written] += float64(b.Bytes(s3test.PutObject))
		c.usage[cost.Read] += float64(b.Bytes(s3test.GetObject))
	}
	cpu, cpuErr := r.cpuTimes()
	c.cpu = cpu
	status, err := r.bed.Zones[0].Status(ctx)
	for _, p := range status.GetRelay().GetPeers() {
		for reason, bytes := range p.GetInlineBytes() {
			c.inline[reason] += float64(bytes)
		}
	}
	return c, errors.Join(topicErr, cpuErr, err)
}

// observe runs action, which returns the bytes that it produced to the topic. It records what the counters measure, and
// prints them with the topic's route, the inline bytes and any fallback.
func (r *Relay) observe(ctx context.Context, name, topic string, action func() (float64, error)) error {
	before, err := r.readCounters(ctx, topic)
	if err != nil {
		return err
	}
	watching, stop := context.WithCancel(ctx)
	events := make(chan []string)
	go func() { events <- r.watch(watching, topic) }()
	produced, actionErr := action()
	after, err := r.readCounters(ctx, topic)
	stop()
	seen := <-events
	if err = errors.Join(actionErr, err); err != nil || produced == 0 {
		return errors.Join(fmt.Errorf("%s: %.0f bytes acknowledged; events: %q", name, produced, seen), err)
	}

	seconds, usage, inline := after.at.Sub(before.at).Seconds(), after.usage, map[string]float64{}
	for i := range usage {
		usage[i] -= before.usage[i]
	}
	for reason, bytes := range after.inline {
		if bytes > before.inline[reason] {
			inline[reason] = (bytes - before.inline[reason]) / 1e6
		}
	}
	cores := func(used time.Duration) float64 { return used.Seconds() / seconds }
	brokers, daemons := cores(after.cpu.brokers-before.cpu.brokers), cores(after.cpu.daemons-before.cpu.daemons)
	bulkRate, share := (after.bulk-before.bulk)/seconds, (after.stored-before.stored)/(produced*crossAZFollowers)
	side := "stock"
	if r.relay {
		side = r.buckets.Name
		r.record(Share, name, share)
		r.record(PutRate, name, usage[cost.Writes]/seconds)
		if r.bulk.rate > 0 {
			r.record(RateKept, name, bulkRate/r.bulk.rate)
		}
	}
	if topic == r.bulkTopic {
		class := cost.Zonal
		if r.profile == latency.Standard {
			class = cost.Regional
		}
		r.record(CPU, name, (brokers+daemons)*seconds/produced*1e9)
		r.record(Cost, name, 100*cost.Storage{Class: class}.AssumedPrices().Dollars(usage)/produced*1e9)
	}
	fmt.Fprintf(os.Stderr, "bench:   %s, %s: share %.3f; MB/s: bulk %.1f, cross-AZ %.2f, PUT %.1f, GET %.1f; "+
		"%.0f PUTs/s, %.0f GETs/s; cores: brokers %.2f, JIT %.2f, daemons %.2f, harness %.2f\n",
		name, side, share, bulkRate/1e6, usage[cost.CrossZone]/seconds/1e6, usage[cost.Written]/seconds/1e6,
		usage[cost.Read]/seconds/1e6, usage[cost.Writes]/seconds, usage[cost.Reads]/seconds,
		brokers, cores(after.cpu.compilers-before.cpu.compilers), daemons, cores(after.cpu.harness-before.cpu.harness))
	if r.relay {
		fmt.Fprintf(os.Stderr, "bench:     inline MB: %v; %q\n", inline, seen)
	}
	return nil
}

// watch polls the daemons in a relay round until ctx ends. It returns the topic's routes, and each fallback and bucket
// error that it saw. The shortest cooldown spans two polls.
func (r *Relay) watch(ctx context.Context, topic string) []string {
	events := map[string]string{}
	add := func(reason, format string, args ...any) {
		if subject := fmt.Sprintf(format, args...); reason != "" {
			events[subject] = subject + ": " + reason
		}
	}
	for ok := r.relay; ok; ok = await.Sleep(ctx, 500*time.Millisecond) == nil {
		for _, z := range r.bed.Zones {
			status, _ := z.Status(ctx) // If a daemon fails, its peers report a fallback.
			for _, route := range status.GetRelay().GetRoutes() {
				if route.GetTopic() == topic {
					add(route.GetReason(), "relayed=%t", route.GetRelayed())
				}
			}
			for _, p := range status.GetRelay().GetPeers() {
				if p.GetCooldownReason() != "" {
					add(p.GetFallbackReason(), "fallback of broker %d from %d", z.Broker.ID, p.GetBrokerId())
				}
			}
			for _, bucket := range status.GetRelay().GetZones() {
				add(bucket.GetError(), "bucket %s on broker %d", bucket.GetName(), z.Broker.ID)
			}
		}
	}
	return slices.Sorted(maps.Values(events))
}
