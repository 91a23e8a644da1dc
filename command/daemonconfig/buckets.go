// Package daemonconfig derives from the daemon's configuration what the commands need: the buckets and their prices.
// Unlike package config, it knows the backends.
package daemonconfig

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/sleep"
	"github.com/walbridge/walbridge/server/config"
)

const (
	// slowResponse is the time after which a bucket that has not responded counts as failing. Its client retries for up to
	// a minute, during which a command would otherwise print nothing.
	slowResponse = 2 * time.Second
	// probeInterval is the time between two probes of a healthy bucket.
	probeInterval = 10 * time.Second
)

// ForBuckets returns the default configuration with one zone for each URL of the flag --bucket.
func ForBuckets(urls []string) (*config.Config, error) {
	var zones []map[string]string
	for i, url := range urls {
		if err := registry.Validate(url); err != nil {
			return nil, fmt.Errorf("--bucket: %w", backends.RedactError(err, url))
		}
		zones = append(zones, map[string]string{"name": fmt.Sprintf("bucket-%d", i+1), "url": url})
	}
	document, err := json.Marshal(map[string]any{"zones": zones}) // JSON is valid YAML.
	if err != nil {
		return nil, err
	}
	return config.Parse("--bucket", document, nil, registry.Validate)
}

// OpenZones returns the configured buckets for a command that accesses them without a daemon. Each bucket is opened on
// its first use, so that an unreachable bucket does not stop a command that needs only a quorum of them. Until ctx is
// done, watchBucket prints a warning if a bucket fails. The caller must close the buckets.
func OpenZones(ctx context.Context, zones []config.Zone) []backends.Zone {
	const openTimeout = time.Minute
	var opened []backends.Zone
	for _, z := range zones {
		zone := backends.Zone{Name: z.Name, Bucket: registry.OpenLazy(z.URL, openTimeout, slog.New(slog.DiscardHandler))}
		go watchBucket(ctx, zone)
		opened = append(opened, zone)
	}
	return opened
}

// watchBucket probes a bucket while a command runs. If two probes in a row fail, it prints a warning and returns. It
// also returns when ctx is done or the bucket is closed.
func watchBucket(ctx context.Context, z backends.Zone) {
	delay := slowResponse // A command that ends sooner needs no probe.
	for {
		if sleep.For(ctx, delay) != nil {
			return
		}
		delay = probeInterval

		err := probeBucket(ctx, z.Bucket)
		if err != nil {
			err = probeBucket(ctx, z.Bucket)
		}
		if ctx.Err() != nil || errors.Is(err, backends.ErrClosed) || errors.Is(err, fs.ErrClosed) {
			return
		}
		if err != nil {
			console.Warnf("Warning: bucket %s is slow or failing: %v", z.Name, err)
			return
		}
	}
}

// probeBucket returns nil if the bucket responds in time to a read of an object that normally does not exist.
func probeBucket(ctx context.Context, bucket backends.Bucket) error {
	ctx, cancel := context.WithTimeout(backends.WithoutRetries(ctx), slowResponse)
	defer cancel()
	err := bucket.ReadAt(ctx, "probe", make([]byte, 1), 0)
	if errors.Is(err, backends.ErrNotFound) {
		return nil
	}
	return err
}
