package registry

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/walbridge/walbridge/backends"
)

// OpenLazy returns a bucket that is opened on first use, with a timeout for each attempt. If opening fails, the
// operation returns the error and the next one retries, so a daemon can start before its buckets are reachable.
func OpenLazy(bucketURL string, timeout time.Duration, logger *slog.Logger) backends.Bucket {
	location, _ := Parse(bucketURL) // Open returns the same error.
	// An unreachable bucket is probed every second. Log only the first failed attempt.
	var failed atomic.Bool
	logger = slog.New(mutedHandler{logger.Handler(), &failed})
	open := func(ctx context.Context) (backends.Bucket, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		b, err := Open(ctx, bucketURL, logger)
		failed.Store(err != nil)
		return b, err
	}
	return &lazyBucket{open: open, caps: location.Caps, opening: make(chan struct{}, 1)}
}

type lazyBucket struct {
	open func(context.Context) (backends.Bucket, error)
	// caps applies until the bucket is open.
	caps backends.Caps

	bucket atomic.Pointer[backends.Bucket]
	// opening is a cancelable mutex that serializes open and Close, and guards closed.
	opening chan struct{}
	closed  bool
}

func (l *lazyBucket) get(ctx context.Context) (backends.Bucket, error) {
	if b := l.bucket.Load(); b != nil {
		return *b, nil
	}
	select {
	case l.opening <- struct{}{}:
		defer func() { <-l.opening }()
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for the bucket to open: %w", ctx.Err())
	}
	if b := l.bucket.Load(); b != nil {
		return *b, nil
	}
	if l.closed {
		return nil, fmt.Errorf("open bucket: %w", backends.ErrClosed)
	}
	b, err := l.open(ctx)
	if err != nil {
		return nil, err
	}
	l.bucket.Store(&b)
	return b, nil
}

func (l *lazyBucket) Create(ctx context.Context, name string) (backends.Writer, error) {
	b, err := l.get(ctx)
	if err != nil {
		return nil, err
	}
	return b.Create(ctx, name)
}

func (l *lazyBucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	b, err := l.get(ctx)
	if err != nil {
		return err
	}
	return b.ReadAt(ctx, name, p, off)
}

func (l *lazyBucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	b, err := l.get(ctx)
	if err != nil {
		return func(yield func(backends.Object, error) bool) { yield(backends.Object{}, err) }
	}
	return b.List(ctx, dir)
}

func (l *lazyBucket) Dirs(ctx context.Context, dir string) ([]string, error) {
	b, err := l.get(ctx)
	if err != nil {
		return nil, err
	}
	return b.Dirs(ctx, dir)
}

func (l *lazyBucket) Delete(ctx context.Context, names []string) ([]string, error) {
	b, err := l.get(ctx)
	if err != nil {
		return nil, err
	}
	return b.Delete(ctx, names)
}

func (l *lazyBucket) Caps() backends.Caps {
	if b := l.bucket.Load(); b != nil {
		return (*b).Caps()
	}
	return l.caps
}

func (l *lazyBucket) Close() error {
	l.opening <- struct{}{}
	defer func() { <-l.opening }()
	l.closed = true
	if b := l.bucket.Load(); b != nil {
		return (*b).Close()
	}
	return nil
}

// mutedHandler discards log records while muted is true.
type mutedHandler struct {
	slog.Handler
	muted *atomic.Bool
}

func (h mutedHandler) Enabled(ctx context.Context, l slog.Level) bool {
	return !h.muted.Load() && h.Handler.Enabled(ctx, l)
}

func (h mutedHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return mutedHandler{h.Handler.WithAttrs(attrs), h.muted}
}

func (h mutedHandler) WithGroup(name string) slog.Handler {
	return mutedHandler{h.Handler.WithGroup(name), h.muted}
}
