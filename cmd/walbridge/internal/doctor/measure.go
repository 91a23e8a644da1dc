package doctor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/relay/cost"
)

// measuredSizes cover the object sizes that the relay writes at the default latency targets.
var measuredSizes = []int{16 << 10, 256 << 10, 1 << 20, 4 << 20}

const (
	// samplingTime limits the latency measurement of one bucket. A slow bucket yields fewer samples.
	samplingTime = 45 * time.Second
	// stepTimeout limits one check, one sample of all sizes, and the cleanup.
	stepTimeout = 20 * time.Second
)

var errInterrupted = errors.New("interrupted")

// MeasurePlan describes the requests that [Measure] makes and their cost. It omits the few small objects of the checks.
func MeasurePlan(zones, samples int, storage cost.Storage) string {
	var objects, bytes float64
	for _, size := range measuredSizes {
		objects += float64(zones * (samples + 1))
		bytes += float64(zones * (samples + 1) * size)
	}
	dollars := storage.AssumedPrices().Dollars(cost.Usage{
		cost.Writes: objects, cost.Reads: objects,
		cost.Written: bytes, cost.Read: bytes, cost.BucketCrossZone: bytes,
	})
	plan := fmt.Sprintf("Writing, reading and deleting about %.0f objects (%.0f MiB). "+
		"Approximate cost: $%.3f, excluding any NAT gateway.", objects, bytes/(1<<20), dollars)
	if len(storage.Prices.Unknown()) > 0 {
		plan += " Unknown prices are assumed to be those of AWS us-east-1."
	}
	return plan
}

// Measure checks the permissions, settings and storage semantics of each zone's bucket. For each bucket without a
// problem, it then takes up to the given number of latency samples per object size. It passes status lines to progress.
//
// It writes only to doctor directories, which the daemon and GC ignore, and deletes its objects even if ctx is
// canceled. Failures, including the cancellation, are reported as findings.
func Measure(ctx context.Context, c *config.Config, samples int, progress func(string)) (
	[]backends.Finding, []latency.Measurement,
) {
	m := &measurer{checker: checker{config: c}, samples: samples, progress: progress, results: []latency.Measurement{}}
	for _, z := range c.Zones {
		progress("zone " + z.Name + ": checking the bucket")
		if err := m.measureZone(ctx, z); err != nil {
			m.fail("zone "+z.Name, remedyFor(err), "%v", backends.RedactError(err, z.URL))
		}
	}
	return m.findings, m.results
}

type measurer struct {
	checker
	samples  int
	progress func(string)
	results  []latency.Measurement
}

// runStep calls f unless ctx is done. ctx does not cancel f, because a canceled write could create its object after the
// cleanup.
func runStep(ctx context.Context, f func(context.Context) error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %w", errInterrupted, context.Cause(ctx))
	}
	stepCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stepTimeout)
	defer cancel()
	return f(stepCtx)
}

func (m *measurer) measureZone(ctx context.Context, z config.Zone) error {
	var usable bool
	if err := runStep(ctx, func(ctx context.Context) error {
		usable = m.checkBucket(ctx, z)
		return nil
	}); err != nil || !usable {
		return err
	}
	var clients [2]backends.Bucket
	for i := range clients {
		b, err := registry.Open(ctx, z.URL, slog.New(slog.DiscardHandler))
		if err != nil {
			return err
		}
		defer b.Close()
		clients[i] = b
	}
	return m.measureBucket(ctx, z.Name, newProbe(clients[0], clients[1], testPrefix(m.config)))
}

func (m *measurer) measureBucket(ctx context.Context, zone string, p *probe) (err error) {
	defer func() {
		if deleteErr := runStep(context.WithoutCancel(ctx), p.deleteAll); deleteErr != nil {
			err = errors.Join(err, fmt.Errorf("cannot delete the test objects in %s: %w", p.dir, deleteErr))
		}
	}()
	for _, s := range p.semantics() {
		if err := runStep(ctx, s.run); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		m.pass("zone "+zone+": "+s.name, "verified")
	}
	return m.measureLatency(ctx, zone, p)
}

// measureLatency interleaves the sizes, so that a slow bucket has samples of each. The first sample is a warm-up.
func (m *measurer) measureLatency(ctx context.Context, zone string, p *probe) error {
	appends, reads := map[int][]time.Duration{}, map[int][]time.Duration{}
	sample := func(ctx context.Context) error {
		for _, size := range measuredSizes {
			appended, read, err := p.timeObject(ctx, size)
			if err != nil {
				return err
			}
			appends[size], reads[size] = append(appends[size], appended), append(reads[size], read)
		}
		return p.deleteAll(ctx) // This limits the objects that a killed process leaves behind.
	}
	for i, start := 0, time.Now(); i <= m.samples && (i < 2 || time.Since(start) < samplingTime); i++ {
		m.progress(fmt.Sprintf("zone %s: sample %d of %d", zone, i, m.samples))
		if err := runStep(ctx, sample); err != nil {
			return fmt.Errorf("latency: %w", err)
		}
	}
	for _, size := range measuredSizes {
		m.results = append(m.results, latency.Measurement{
			Zone: zone, Bytes: size, Objects: len(reads[size]) - 1,
			Append: percentiles(appends[size][1:]), Read: percentiles(reads[size][1:]),
		})
	}
	return nil
}

// percentiles sorts times, which must not be empty.
func percentiles(times []time.Duration) latency.Percentiles {
	slices.Sort(times)
	at := func(share float64) float64 {
		return float64(times[int(share*float64(len(times)-1)+0.5)].Microseconds()) / 1000
	}
	return latency.Percentiles{P50: at(0.5), P99: at(0.99)}
}
