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
	l := &lazyBucket{url: bucketURL, timeout: timeout, initialCaps: location.Caps, opening: make(chan struct{}, 1)}
	// An unreachable bucket is probed every second, so only the first failed attempt may write to the log.
	hasFailed := func() bool { return l.lastErr.Load() != nil }
	l.logger = slog.New(mutedHandler{Handler: logger.Handler(), isMuted: hasFailed})
	return l
}

// lazyBucket implements backends.Bucket by delegating to the bucket that it opens on first use.
type lazyBucket struct {
	url string
	// timeout limits one attempt to open the bucket.
	timeout time.Duration
	logger  *slog.Logger
	// initialCaps applies until the bucket is open.
	initialCaps backends.Caps

	// bucket is nil until the bucket is open.
	bucket atomic.Pointer[backends.Bucket]
	// lastErr is set while the latest attempt to open the bucket has failed.
	lastErr atomic.Pointer[error]
	// opening is a mutex whose wait can be canceled. It serializes open and Close, and guards closed.
	opening chan struct{}
	closed  bool
}

// get returns the bucket, and opens it if necessary.
func (l *lazyBucket) get(ctx context.Context) (backends.Bucket, error) {
	if b := l.bucket.Load(); b != nil {
		return *b, nil
	}
	select {
	case l.opening <- struct{}{}:
		defer func() { <-l.opening }()
	case <-ctx.Done():
		return nil, l.withPreviousError(fmt.Errorf("wait for the bucket to open: %w", ctx.Err()))
	}
	if b := l.bucket.Load(); b != nil {
		return *b, nil // Another caller has opened it meanwhile.
	}
	if l.closed {
		return nil, fmt.Errorf("open bucket: %w", backends.ErrClosed)
	}
	return l.open(ctx)
}

// open makes one attempt to open the bucket. The caller holds opening.
func (l *lazyBucket) open(ctx context.Context) (backends.Bucket, error) {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	b, err := Open(ctx, l.url, l.logger)
	if err == nil {
		l.lastErr.Store(nil)
		l.bucket.Store(&b)
		return b, nil
	}
	if ctx.Err() != nil && l.lastErr.Load() != nil {
		// The caller may have spent most of its time on waiting for the previous attempt, whose error is then more useful.
		return nil, l.withPreviousError(err)
	}
	l.lastErr.Store(&err)
	return nil, err
}

// withPreviousError adds the cause of the last failed attempt, such as missing credentials, to a timeout. The result wraps
// only the timeout.
func (l *lazyBucket) withPreviousError(timeout error) error {
	previous := l.lastErr.Load()
	if previous == nil {
		return timeout
	}
	return fmt.Errorf("%w; an earlier attempt failed: %s", timeout, (*previous).Error())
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

func (l *lazyBucket) Seal(ctx context.Context, dir string) error {
	b, err := l.get(ctx)
	if err != nil {
		return err
	}
	return b.Seal(ctx, dir)
}

func (l *lazyBucket) Caps() backends.Caps {
	if b := l.bucket.Load(); b != nil {
		return (*b).Caps()
	}
	return l.initialCaps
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

// mutedHandler discards log records while isMuted returns true.
type mutedHandler struct {
	slog.Handler
	isMuted func() bool
}

func (h mutedHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return !h.isMuted() && h.Handler.Enabled(ctx, level)
}

func (h mutedHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return mutedHandler{Handler: h.Handler.WithAttrs(attrs), isMuted: h.isMuted}
}

func (h mutedHandler) WithGroup(name string) slog.Handler {
	return mutedHandler{Handler: h.Handler.WithGroup(name), isMuted: h.isMuted}
}
