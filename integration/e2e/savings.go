package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// savingsScenario compares what the report says of a cluster, and then what `walbridge status` says that Walbridge saves, with
// the counters on the links between its zones.
func savingsScenario(ctx context.Context, r *run) error {
	const topic, partitions, rate, recordBytes = "orders", 6, 4e6, 16_000
	prices := filepath.Join(r.dir, "prices.yaml")
	if err := os.WriteFile(prices, []byte(testPrices), 0o644); err != nil {
		return err
	}
	bed, err := testbed.Start(ctx, testbed.Config{
		Dir: r.dir, RelayAll: true, Relay: map[string]string{"object_bytes": "8KiB", "prices": prices}, // The load is small, and shall go through the store.
	})
	if err != nil {
		return err
	}
	defer bed.Close()
	// Retention deletes segments while it measures.
	segments := map[string]string{"segment.bytes": "8388608", "retention.bytes": "8388608"}
	if err := bed.CreateTopic(ctx, topic, partitions, segments); err != nil {
		return err
	}
	producers, err := load.StartSteady(load.SteadyConfig{
		Client: bed.Client(), Topic: topic, Partitions: partitions, Producers: 12, Rate: rate / recordBytes, Bytes: recordBytes,
	})
	if err != nil {
		return err
	}
	defer producers.Close()
	binary, err := artifact.Daemon()
	if err != nil {
		return err
	}
	walbridge := func(into any, args ...string) error {
		command := exec.CommandContext(ctx, binary, append(args, "--output", "json", "--bootstrap-server", bed.Cluster.Addresses()[0])...)
		var stderr strings.Builder
		command.Stderr = &stderr
		out, err := command.Output()
		if err != nil {
			return fmt.Errorf("walbridge %s: %w: %s", args[0], err, &stderr)
		}
		return json.Unmarshal(out, into)
	}
	var direct float64 // bytes between zones for a record, while followers fetch directly
	r.try("cross-zone bytes", func() error {
		var report savingsReport
		if err := walbridge(&report, "savings", "--cloud", "aws-us-east-1", "--for", "5s"); err != nil { // Until the load is steady.
			return err
		}
		began, before, acked := time.Now(), bed.CrossAZBytes(), producers.Acked()
		if err := walbridge(&report, "savings", "--cloud", "aws-us-east-1", "--for", "30s"); err != nil {
			return err
		}
		crossed := float64(bed.CrossAZBytes() - before)
		direct = crossed / float64(producers.Acked()-acked)
		counted, reported := crossed/time.Since(began).Seconds(), report.Total.CrossZone/report.Seconds
		r.measured("reported_mb_s", reported/1e6)
		r.measured("counted_mb_s", counted/1e6)
		return near("MB/s between zones in the report", reported/1e6, counted/1e6)
	})
	r.try("Azure", func() error {
		var report savingsReport
		err := walbridge(&report, "savings", "--cloud", "azure")
		if err == nil && !strings.Contains(report.Why, "costs nothing") {
			err = fmt.Errorf("not recognised: %q", report.Why)
		}
		return err
	})
	r.try("status", func() error {
		if err := bed.Relay(ctx, true); err != nil {
			return err
		}
		status := func() (sum savingsStatus, err error) {
			for _, z := range bed.Zones {
				var s struct {
					Relay struct {
						Savings savingsStatus
						Topics  []struct {
							Name   string
							Stored uint64 `json:"stored_bytes,string"`
						}
					}
				}
				if err := walbridge(&s, "status", "--target", z.Daemon.Target()); err != nil {
					return sum, err
				}
				sum.Kept += s.Relay.Savings.Kept
				sum.CrossAZBytes += s.Relay.Savings.CrossAZBytes
				sum.Dollars += s.Relay.Savings.Dollars
				for _, t := range s.Relay.Topics {
					if t.Name == topic {
						sum.stored += t.Stored
					}
				}
			}
			return sum, nil
		}
		if err := await.Sleep(ctx, 5*time.Second); err != nil { // Until the load is steady.
			return err
		}
		began, links, acked := time.Now(), bed.CrossAZBytes(), producers.Acked()
		before, err := status()
		if err != nil {
			return err
		}
		if err := await.Sleep(ctx, time.Minute); err != nil { // Dollars are those of the last minute.
			return err
		}
		seconds, counted, records := time.Since(began).Seconds(), float64(bed.CrossAZBytes()-links)/1e6, float64(producers.Acked()-acked)
		after, err := status()
		if err != nil {
			return err
		}
		crossed, kept := float64(after.CrossAZBytes-before.CrossAZBytes)/1e6, float64(after.Kept-before.Kept)/1e6
		r.measured("status_crossed_mb_s", crossed/seconds)
		r.measured("status_kept_mb_s", kept/seconds)
		r.measured("links_mb_s", counted/seconds)
		r.measured("status_dollars_per_hour", after.Dollars)
		// Only what is kept has a price here.
		dollars := kept / seconds * 3600 * 1e6 / (1 << 30)
		return errors.Join(
			near("MB that cross zones by status", crossed, counted),
			near("MB that stock Kafka would replicate between zones, by status", kept+crossed, records*direct/1e6),
			near("MB of the topic through the store", float64(after.stored-before.stored)/1e6, kept),
			near("dollars an hour", after.Dollars, dollars),
		)
	})
	return bed.ExitErr()
}

// testPrices make each GB that does not cross zones save a dollar.
const testPrices = `{cross_zone_gb: 1, write_1000: 0, read_1000: 0, written_gb: 0, read_gb: 0, bucket_cross_zone_gb: 0, stored_gb_month: 0}`

// savingsReport is what `walbridge savings` prints, as far as it is tested.
type savingsReport struct {
	Seconds float64 `json:"measured_seconds"`
	Total   struct {
		CrossZone float64 `json:"cross_zone_bytes"`
	} `json:"total"`
	Why string `json:"why_not"`
}

// savingsStatus is what `walbridge status` prints of the savings, and the bytes of the topic that went through the store.
type savingsStatus struct {
	Kept         uint64  `json:"kept_bytes,string"`
	CrossAZBytes uint64  `json:"crossed_bytes,string"`
	Dollars      float64 `json:"dollars_per_hour"`
	stored       uint64
}

// near fails if two figures differ by more than 5 %.
func near(what string, got, want float64) error {
	if math.Abs(got/want-1) <= 0.05 {
		return nil
	}
	return fmt.Errorf("%s: %.2f, want %.2f", what, got, want)
}
