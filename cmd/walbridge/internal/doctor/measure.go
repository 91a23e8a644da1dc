package doctor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/relay/cost"
)

// measuredSizes cover the object sizes that the relay writes to zonal buckets.
var measuredSizes = []int{16 << 10, 128 << 10, 1 << 20}

const (
	// measuredObjects is the number of objects per size and bucket. The first one is a warm-up.
	measuredObjects = 101
	// measureTimeout limits the time per bucket. A slow bucket yields fewer samples.
	measureTimeout = 15 * time.Second
)

// Measurement holds the latencies of one bucket for one object size.
type Measurement struct {
	Zone    string      `json:"zone"`
	Bytes   int         `json:"object_bytes"`
	Objects int         `json:"objects"`
	Append  Percentiles `json:"append_ms"`
	Read    Percentiles `json:"read_ms"`

	appends, reads []time.Duration
}

// Percentiles are latencies in milliseconds.
type Percentiles struct {
	P50 float64 `json:"p50"`
	P99 float64 `json:"p99"`
}

func percentiles(times []time.Duration) Percentiles {
	if len(times) == 0 {
		return Percentiles{}
	}
	slices.Sort(times)
	at := func(share float64) float64 {
		return float64(times[int(share*float64(len(times)-1)+0.5)].Microseconds()) / 1000
	}
	return Percentiles{P50: at(0.5), P99: at(0.99)}
}

// Measure measures the append and read latency of each zone's bucket, and passes a status line to progress after each
// object. If some buckets fail, it returns the results of the others with the error.
func Measure(ctx context.Context, c *config.Config, progress func(string)) ([]Measurement, error) {
	return measure(ctx, c, measuredObjects, progress)
}

func measure(ctx context.Context, c *config.Config, n int, progress func(string)) ([]Measurement, error) {
	all := []Measurement{}
	var errs []error
	for _, z := range c.Zones {
		times, err := measureZone(ctx, testPrefix(c), z, n, progress)
		all = append(all, times...)
		if err != nil {
			errs = append(errs, fmt.Errorf("zone %s: %w", z.Name, backends.RedactError(err, z.URL)))
		}
	}
	return all, errors.Join(errs...)
}

// MeasurePlan describes the requests that Measure will make and their cost.
func MeasurePlan(zones int, prices cost.Prices) string {
	var objects, bytes float64
	for _, size := range measuredSizes {
		objects += float64(zones * measuredObjects)
		bytes += float64(zones * measuredObjects * size)
	}
	plan := fmt.Sprintf("Writing, reading and deleting %.0f objects (%.1f MiB).", objects, bytes/(1<<20))
	if len(prices.Unknown()) > 0 {
		return plan + " The prices of these buckets are unknown."
	}
	dollars := prices.Dollars(cost.Usage{
		cost.Writes: objects, cost.Reads: objects,
		cost.Written: bytes, cost.Read: bytes, cost.BucketCrossZone: bytes,
	})
	return fmt.Sprintf("%s Estimated cost: $%.3f.", plan, dollars)
}

// measureZone writes n objects of each size. It deletes them even if ctx is canceled.
func measureZone(ctx context.Context, cluster string, z config.Zone, n int, progress func(string)) (
	all []Measurement, err error,
) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	b, err := registry.Open(ctx, z.URL, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	defer b.Close()
	var names []string
	defer func() {
		cleanupCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), measureTimeout)
		defer cancel()
		if _, deleteErr := b.Delete(cleanupCtx, names); deleteErr != nil {
			err = errors.Join(err, fmt.Errorf("delete the test objects in %s/doctor: %w", cluster, deleteErr))
		}
	}()
	content := make([]byte, slices.Max(measuredSizes))
	_, _ = rand.NewChaCha8([32]byte{}).Read(content) // It never fails.
	for _, size := range measuredSizes {
		all = append(all, Measurement{Zone: z.Name, Bytes: size})
	}
	for i := range n { // Interleave the sizes, so that a slow bucket has samples of each.
		for j := range all {
			name := cluster + "/doctor/" + ulid.Make().String()
			names = append(names, name)
			appended, read, err := timeObject(ctx, b, name, content[:all[j].Bytes])
			if errors.Is(ctx.Err(), context.DeadlineExceeded) && i > 1 {
				return summarize(all), nil
			}
			if err != nil {
				return nil, err
			}
			if i > 0 {
				all[j].appends, all[j].reads = append(all[j].appends, appended), append(all[j].reads, read)
			}
			progress(fmt.Sprintf("zone %s: %d of %d objects", z.Name, len(names), n*len(all)))
		}
	}
	return summarize(all), nil
}

func summarize(all []Measurement) []Measurement {
	for i, t := range all {
		all[i].Objects, all[i].Append, all[i].Read = len(t.appends), percentiles(t.appends), percentiles(t.reads)
	}
	return all
}

// timeObject times an append and a read. Creation is excluded, because the daemon pre-warms its writers.
func timeObject(ctx context.Context, b backends.Bucket, name string, content []byte) (
	appended, read time.Duration, err error,
) {
	w, err := b.Create(ctx, name)
	if err != nil {
		return 0, 0, fmt.Errorf("create %s: %w", name, err)
	}
	start := time.Now()
	err = w.Append(ctx, content, backends.Checksum(content))
	appended = time.Since(start)
	if err = errors.Join(err, w.Close(ctx)); err != nil {
		return 0, 0, fmt.Errorf("append %d bytes to %s: %w", len(content), name, err)
	}
	p := make([]byte, len(content))
	start = time.Now()
	if err := b.ReadAt(ctx, name, p, 0); err != nil {
		return 0, 0, fmt.Errorf("read %s: %w", name, err)
	}
	return appended, time.Since(start), nil
}
