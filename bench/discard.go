package main

import (
	"context"
	"iter"
	"math"
	"sync/atomic"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/integration/harness/await"
)

// discardBucket verifies checksums and drops the data, so that a benchmark measures only the daemon.
type discardBucket struct {
	createLatency, appendLatency time.Duration
	hang                         atomic.Bool // if true, writes block until their context is done
	appends                      atomic.Int64
	// appended, if set, is called after each successful append.
	appended func(object string, p []byte, elapsed time.Duration)
}

func (d *discardBucket) wait(ctx context.Context, t time.Duration) error {
	if d.hang.Load() {
		<-ctx.Done()
		return ctx.Err()
	}
	if t <= 0 {
		return nil
	}
	return await.Sleep(ctx, t)
}

func (d *discardBucket) Create(ctx context.Context, name string) (backends.Writer, error) {
	if err := d.wait(ctx, d.createLatency); err != nil {
		return nil, err
	}
	return discardWriter{d, name}, nil
}

func (d *discardBucket) ReadAt(context.Context, string, []byte, int64) error {
	return backends.ErrNotFound
}

func (d *discardBucket) List(context.Context, string) iter.Seq2[backends.Object, error] {
	return func(func(backends.Object, error) bool) {}
}

func (d *discardBucket) Dirs(context.Context, string) ([]string, error) { return nil, nil }

func (d *discardBucket) Delete(_ context.Context, names []string) ([]string, error) {
	return names, nil
}

func (d *discardBucket) Caps() backends.Caps {
	return backends.Caps{Appends: 1, MaxAppend: math.MaxInt32}
}

func (d *discardBucket) Close() error { return nil }

type discardWriter struct {
	d      *discardBucket
	object string
}

func (w discardWriter) Append(ctx context.Context, p []byte, crc uint32) error {
	w.d.appends.Add(1)
	start := time.Now()
	if backends.Checksum(p) != crc {
		return backends.ErrChecksum
	}
	if err := w.d.wait(ctx, w.d.appendLatency); err != nil {
		return err
	}
	if w.d.appended != nil {
		w.d.appended(w.object, p, time.Since(start))
	}
	return nil
}

func (discardWriter) Close(context.Context) error { return nil }
