package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"cloud.google.com/go/storage"
	"golang.org/x/sync/errgroup"
	"google.golang.org/api/option"

	"github.com/walbridge/walbridge/backends/gcs/gcstest"
)

// gcsBare implements the steps of the Rapid Storage article directly on the SDK.
type gcsBare struct {
	client *storage.Client
	bucket *storage.BucketHandle
	serial atomic.Int64
}

func newGCSBare(ctx context.Context, address string) (*gcsBare, error) {
	opts := append(gcstest.ClientOptions(address), storage.WithAppendableUploads(), storage.WithDisabledClientMetrics(),
		option.WithGRPCConnectionPool(11)) // Same as backends/gcs.
	client, err := storage.NewGRPCClient(ctx, opts...)
	if err != nil {
		return nil, err
	}
	return &gcsBare{client: client, bucket: client.Bucket(gcsBucket)}, nil
}

// writer sizes the buffer for one write. Allocating the SDK's default of 16 MiB would distort the measurement.
func (b *gcsBare) writer(ctx context.Context, size int) *storage.Writer {
	w := b.bucket.Object(fmt.Sprintf("bare/%d", b.serial.Add(1))).If(storage.Conditions{DoesNotExist: true}).NewWriter(ctx)
	w.ChunkSize = size + 256<<10
	return w
}

// naive creates, writes and finalizes each object.
func (b *gcsBare) naive(ctx context.Context, p []byte, n int) ([]float64, error) {
	return timeSequential(n, func(int) error {
		w := b.writer(ctx, len(p))
		w.FinalizeOnClose = true
		if _, err := w.Write(p); err != nil {
			return err
		}
		return w.Close()
	})
}

// unfinalized closes each object without finalizing it.
func (b *gcsBare) unfinalized(ctx context.Context, p []byte, n int) ([]float64, error) {
	return timeSequential(n, func(int) error {
		w := b.writer(ctx, len(p))
		if _, err := w.Write(p); err != nil {
			return err
		}
		return w.Close()
	})
}

// warmClose writes to pre-created objects and closes them.
func (b *gcsBare) warmClose(ctx context.Context, p []byte, n int) ([]float64, error) {
	writers, err := b.warm(ctx, len(p), n)
	if err != nil {
		return nil, err
	}
	return timeSequential(n, func(i int) error {
		if _, err := writers[i].Write(p); err != nil {
			return err
		}
		return writers[i].Close()
	})
}

// warmFlush writes to pre-created objects and flushes them. It closes them in the background.
func (b *gcsBare) warmFlush(ctx context.Context, p []byte, n int) ([]float64, error) {
	writers, err := b.warm(ctx, len(p), n)
	if err != nil {
		return nil, err
	}
	var closing sync.WaitGroup
	defer closing.Wait()
	return timeSequential(n, func(i int) error {
		w := writers[i]
		defer closing.Go(func() { _ = w.Close() }) // The bytes are flushed.
		if _, err := w.Write(p); err != nil {
			return err
		}
		if off, err := w.Flush(); err != nil || off != int64(len(p)) {
			return fmt.Errorf("flushed %d of %d bytes: %w", off, len(p), err)
		}
		return nil
	})
}

// warm creates n objects and returns their writers.
func (b *gcsBare) warm(ctx context.Context, size, n int) ([]*storage.Writer, error) {
	writers := make([]*storage.Writer, n)
	var group errgroup.Group
	group.SetLimit(16)
	for i := range writers {
		writers[i] = b.writer(ctx, size)
		group.Go(func() error {
			_, err := writers[i].Flush()
			return err
		})
	}
	return writers, group.Wait()
}

// timeSequential makes n sequential calls and returns each latency in ms.
func timeSequential(n int, do func(i int) error) ([]float64, error) {
	times := make([]float64, n)
	for i := range n {
		start := time.Now()
		if err := do(i); err != nil {
			return nil, err
		}
		times[i] = millis(time.Since(start))
	}
	return times, nil
}
