package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"cloud.google.com/go/storage"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"google.golang.org/api/option"

	"github.com/walbridge/walbridge/backends/gcs/gcstest"
)

// gcsBare implements the steps of the Rapid Storage article directly on the SDK.
type gcsBare struct {
	bucket *storage.BucketHandle
	serial atomic.Int64
}

func newGCSBare(t *trial, address string) *gcsBare {
	opts := append(gcstest.ClientOptions(address), storage.WithAppendableUploads(), storage.WithDisabledClientMetrics(),
		option.WithGRPCConnectionPool(11)) // Same as backends/gcs.
	client, err := storage.NewGRPCClient(t.ctx, opts...)
	require.NoError(t, err)
	t.cleanup(client.Close)
	return &gcsBare{bucket: client.Bucket(gcsBucket)}
}

// writer sizes the buffer for one write. Allocating the SDK's default of 16 MiB would distort the measurement.
func (b *gcsBare) writer(ctx context.Context, size int) *storage.Writer {
	w := b.bucket.Object(fmt.Sprintf("bare/%d", b.serial.Add(1))).If(storage.Conditions{DoesNotExist: true}).NewWriter(ctx)
	w.ChunkSize = size + 256<<10
	return w
}

func writeAndClose(w *storage.Writer, p []byte) error {
	if _, err := w.Write(p); err != nil {
		return err
	}
	return w.Close()
}

// naive creates, writes and finalizes each object.
func (b *gcsBare) naive(t *trial, p []byte, n int) []float64 {
	return timeSequential(t, n, func(int) error {
		w := b.writer(t.ctx, len(p))
		w.FinalizeOnClose = true
		return writeAndClose(w, p)
	})
}

// unfinalized closes each object without finalizing it.
func (b *gcsBare) unfinalized(t *trial, p []byte, n int) []float64 {
	return timeSequential(t, n, func(int) error { return writeAndClose(b.writer(t.ctx, len(p)), p) })
}

// warmClose writes to pre-created objects and closes them.
func (b *gcsBare) warmClose(t *trial, p []byte, n int) []float64 {
	writers := b.warm(t, len(p), n)
	return timeSequential(t, n, func(i int) error { return writeAndClose(writers[i], p) })
}

// warmFlush writes to pre-created objects and flushes them. It closes them in the background.
func (b *gcsBare) warmFlush(t *trial, p []byte, n int) []float64 {
	writers := b.warm(t, len(p), n)
	var closing sync.WaitGroup
	defer closing.Wait()
	return timeSequential(t, n, func(i int) error {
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
func (b *gcsBare) warm(t *trial, size, n int) []*storage.Writer {
	writers := make([]*storage.Writer, n)
	var group errgroup.Group
	group.SetLimit(16)
	for i := range writers {
		writers[i] = b.writer(t.ctx, size)
		group.Go(func() error {
			_, err := writers[i].Flush()
			return err
		})
	}
	require.NoError(t, group.Wait())
	return writers
}
