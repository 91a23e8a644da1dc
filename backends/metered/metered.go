// Package metered is a decorator that measures the operations of a zone's store.
//
//	walbridge_backends_operation_seconds{zone,op,result}  histogram
//	walbridge_backends_appended_bytes_total{zone}         bytes of successful Appends
//
// op is create, append, close, read, list or delete. result is ok, or the error: exists, not_found, range, checksum,
// throttled or denied after the sentinels of package backends, timeout, canceled, or error.
package metered

import (
	"context"
	"iter"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/walbridge/walbridge/backends"
)

// Wrap returns b, measured in reg under the zone's name. Zones may share reg. Wrap panics, like
// prometheus.MustRegister, if reg has metrics with the same names but other labels.
func Wrap(b backends.Bucket, zone string, reg prometheus.Registerer) backends.Bucket {
	return &bucket{b, newMetrics(reg).of(zone)}
}

// bucket implements backends.Bucket.
type bucket struct {
	inner backends.Bucket
	zone  zone
}

func (b *bucket) Create(ctx context.Context, name string) (backends.Writer, error) {
	done := b.zone.start("create")
	w, err := b.inner.Create(ctx, name)
	done(err)
	if err != nil {
		return nil, err
	}
	return &writer{w, b.zone}, nil
}

func (b *bucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	done := b.zone.start("read")
	err := b.inner.ReadAt(ctx, name, p, off)
	done(err)
	return err
}

// List does not count the time that the caller spends between two objects.
func (b *bucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	return func(yield func(backends.Object, error) bool) {
		var listErr error
		var callerTime time.Duration
		done := b.zone.startExcluding("list", &callerTime)
		defer func() { done(listErr) }()
		for o, err := range b.inner.List(ctx, dir) {
			listErr = err
			yielded := time.Now()
			more := yield(o, err)
			callerTime += time.Since(yielded)
			if !more {
				return
			}
		}
	}
}

func (b *bucket) Dirs(ctx context.Context, dir string) ([]string, error) {
	done := b.zone.start("list")
	dirs, err := b.inner.Dirs(ctx, dir)
	done(err)
	return dirs, err
}

func (b *bucket) Delete(ctx context.Context, names []string) ([]string, error) {
	done := b.zone.start("delete")
	deleted, err := b.inner.Delete(ctx, names)
	done(err)
	return deleted, err
}

// Seal is not measured, because the daemon never seals.
func (b *bucket) Seal(ctx context.Context, dir string) error { return b.inner.Seal(ctx, dir) }

func (b *bucket) Caps() backends.Caps { return b.inner.Caps() }

func (b *bucket) Close() error { return b.inner.Close() }

// writer implements backends.Writer.
type writer struct {
	inner backends.Writer
	zone  zone
}

func (w *writer) Append(ctx context.Context, p []byte, crc uint32) error {
	done := w.zone.start("append")
	err := w.inner.Append(ctx, p, crc)
	done(err)
	if err == nil {
		w.zone.appended.Add(float64(len(p)))
	}
	return err
}

func (w *writer) Close(ctx context.Context) error {
	done := w.zone.start("close")
	err := w.inner.Close(ctx)
	done(err)
	return err
}
