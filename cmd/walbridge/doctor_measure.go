package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/savings"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/relay/price"
)

// measuredSizes are those of the objects that --measure writes: less than the daemon writes for followers, the least, and
// much more.
var measuredSizes = []int{16 << 10, 128 << 10, 1 << 20}

const (
	// measuredObjects are written of each size to each zone. The first is not counted: it opens the connection.
	measuredObjects = 101
	// measuredFor is how long that may take in each zone. A slow one gets fewer objects.
	measuredFor = 15 * time.Second
)

// zoneTimes are the times of one zone for objects of one size.
type zoneTimes struct {
	Zone    string  `json:"zone"`
	Bytes   int     `json:"object_bytes"`
	Objects int     `json:"objects"`
	Append  latency `json:"append_ms"`
	Read    latency `json:"read_ms"`

	appends, reads []time.Duration
}

type latency struct {
	P50 float64 `json:"p50"`
	P99 float64 `json:"p99"`
}

func latencyOf(times []time.Duration) latency {
	if len(times) == 0 {
		return latency{}
	}
	slices.Sort(times)
	at := func(share float64) float64 {
		return float64(times[int(share*float64(len(times)-1)+0.5)].Microseconds()) / 1000
	}
	return latency{P50: at(0.5), P99: at(0.99)}
}

// measure writes objects to every zone of the configuration, reads them, and prints how long that takes.
func measure(ctx context.Context, path string, stdout, stderr io.Writer, output outputFormat) error {
	c, err := config.Load(path, checkZone)
	if err != nil {
		return exitError{exitUsage, err}
	}
	prices, err := pricesOf(c)
	if err != nil {
		return err
	}
	fmt.Fprintln(stderr, announce(len(c.Zones), prices))
	var now atomic.Value
	now.Store("")
	var all []zoneTimes
	var failed error
	hide := showProgress(stderr, func() string { return now.Load().(string) })
	for _, z := range c.Zones {
		times, err := measureZone(ctx, c.ClusterID, z, func(objects int) {
			now.Store(fmt.Sprintf("zone %s: %d of %d objects", z.Name, objects, measuredObjects*len(measuredSizes)))
		})
		all = append(all, times...)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("zone %s: %w", z.Name, config.RedactError(err, z.URL)))
		}
	}
	hide()
	return errors.Join(printTimes(stdout, all, output), failed)
}

// announce says what a measurement does and costs.
func announce(zones int, prices price.Prices) string {
	bytes := 0
	for _, size := range measuredSizes {
		bytes += zones * measuredObjects * size
	}
	objects := zones * measuredObjects * len(measuredSizes)
	does := fmt.Sprintf("Writing %d objects, %s in all, reading them once, and deleting them", objects, size(uint64(bytes)))
	if len(prices.Unknown()) > 0 {
		return does + ". The prices of these zones are not known."
	}
	dollars := prices.Dollars(price.Usage{
		price.Writes: float64(objects), price.Reads: float64(objects), price.Written: float64(bytes), price.Read: float64(bytes),
		price.BucketCrossZone: float64(bytes),
	})
	return fmt.Sprintf("%s: $%.3f.", does, dollars)
}

// measureZone returns the times by size. It deletes what it wrote, even if ctx has ended.
func measureZone(ctx context.Context, cluster string, z config.Zone, progress func(objects int)) (all []zoneTimes, err error) {
	ctx, cancel := context.WithTimeout(ctx, measuredFor)
	defer cancel()
	b, err := openZone(ctx, z.URL, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	defer b.Close()
	var names []string
	defer func() {
		clean, cancel := context.WithTimeout(context.WithoutCancel(ctx), measuredFor)
		defer cancel()
		if _, err2 := b.Delete(clean, names); err2 != nil {
			err = errors.Join(err, fmt.Errorf("delete what was written to %s/doctor: %w", cluster, err2))
		}
	}()
	content := make([]byte, slices.Max(measuredSizes))
	_, _ = rand.NewChaCha8([32]byte{}).Read(content) // It never fails.
	for _, size := range measuredSizes {
		all = append(all, zoneTimes{Zone: z.Name, Bytes: size})
	}
	for i := range measuredObjects { // One of each size after the other, so that a slow zone has times of all.
		for j := range all {
			name := cluster + "/doctor/" + ulid.Make().String()
			names = append(names, name)
			appended, read, err := timeObject(ctx, b, name, content[:all[j].Bytes])
			if errors.Is(ctx.Err(), context.DeadlineExceeded) && i > 1 {
				return finished(all), nil
			}
			if err != nil {
				return nil, err
			}
			if i > 0 {
				all[j].appends, all[j].reads = append(all[j].appends, appended), append(all[j].reads, read)
			}
			progress(len(names))
		}
	}
	return finished(all), nil
}

func finished(all []zoneTimes) []zoneTimes {
	for i, t := range all {
		all[i].Objects, all[i].Append, all[i].Read = len(t.appends), latencyOf(t.appends), latencyOf(t.reads)
	}
	return all
}

// timeObject writes an object and reads it. As in the daemon, the object is created before its content is there.
func timeObject(ctx context.Context, b backends.Bucket, name string, content []byte) (appended, read time.Duration, err error) {
	w, err := b.Create(ctx, name)
	if err != nil {
		return 0, 0, fmt.Errorf("create %s: %w", name, err)
	}
	began := time.Now()
	err = w.Append(ctx, content, backends.Checksum(content))
	appended = time.Since(began)
	if err = errors.Join(err, w.Close(ctx)); err != nil {
		return 0, 0, fmt.Errorf("append %d bytes to %s: %w", len(content), name, err)
	}
	p := make([]byte, len(content))
	began = time.Now()
	if err := b.ReadAt(ctx, name, p, 0); err != nil {
		return 0, 0, fmt.Errorf("read %s: %w", name, err)
	}
	return appended, time.Since(began), nil
}

func printTimes(w io.Writer, all []zoneTimes, output outputFormat) error {
	if output == "json" {
		enc := json.NewEncoder(w)
		enc.SetIndent("", "  ")
		return enc.Encode(append([]zoneTimes{}, all...)) // A list, even if it is empty.
	}
	if len(all) == 0 {
		return nil
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "zone\tobjects\tsize\tappend p50\tp99\tread p50\tp99\t")
	for _, z := range all {
		fmt.Fprintf(t, "%s\t%d\t%s\t%.1f ms\t%.1f ms\t%.1f ms\t%.1f ms\t\n", z.Zone, z.Objects, config.Bytes(z.Bytes), z.Append.P50,
			z.Append.P99, z.Read.P50, z.Read.P99)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "\nwalbridge savings assumes %v for an append and a read together.\n", savings.StoreTime)
	return err
}
