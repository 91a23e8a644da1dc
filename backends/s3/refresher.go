package s3

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/walbridge/walbridge/backends/internal/retry"
)

const (
	// fetchTimeout limits one fetch: CreateSession, AssumeRole, or the metadata service.
	fetchTimeout = 5 * time.Second
	// fetchPause is the minimum time between two fetches, and the maximum between two failed ones. It limits the
	// requests if every new set of credentials is rejected.
	fetchPause = time.Second
	// firstBackoff is the delay after the first failure.
	firstBackoff = 50 * time.Millisecond
	// reloadInterval is the time between two fetches of credentials without an expiry, so that rotated keys are
	// normally in use before the old ones are rejected.
	reloadInterval = time.Minute
)

// grant is a set of credentials with its remaining lifetime; 0 means unlimited.
type grant struct {
	aws.Credentials
	lifetime time.Duration
}

// refresher refreshes the default chain's credentials, or a directory bucket's session, in the background at half of their
// lifetime. The SDK's cache instead refreshes just before expiry on one request's context, and fails all waiting
// requests if that one is canceled.
type refresher struct {
	subject string
	fetch   func(context.Context) (grant, error)
	log     *slog.Logger

	wake    chan struct{} // wakes run after an eviction
	stopped chan struct{} // closed when run has ended

	mu      sync.Mutex
	current aws.Credentials
	valid   bool
	expires time.Time     // zero: never
	err     error         // error of the last fetch
	fetched chan struct{} // closed at the end of the next fetch
}

func newRefresher(subject string, fetch func(context.Context) (grant, error), log *slog.Logger) *refresher {
	return &refresher{
		subject: subject, fetch: fetch, log: log,
		wake: make(chan struct{}, 1), stopped: make(chan struct{}), fetched: make(chan struct{}),
	}
}

// Retrieve implements aws.CredentialsProvider. It returns valid credentials at once, or waits for the next fetch.
func (r *refresher) Retrieve(ctx context.Context) (aws.Credentials, error) {
	for {
		c, ok, fetched := r.get()
		if ok {
			return c, nil
		}
		select {
		case <-fetched:
			if _, ok, _ := r.get(); !ok {
				if err := r.lastError(); err != nil {
					return aws.Credentials{}, err
				}
			}
		case <-r.stopped:
			return aws.Credentials{}, fmt.Errorf("%s: the bucket is closed", r.subject)
		case <-ctx.Done():
			err := fmt.Errorf("wait for %s: %w", r.subject, ctx.Err())
			if last := r.lastError(); last != nil {
				err = fmt.Errorf("%w; %w", err, last)
			}
			return aws.Credentials{}, err
		}
	}
}

func (r *refresher) get() (c aws.Credentials, ok bool, fetched <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	ok = r.valid && (r.expires.IsZero() || time.Now().Before(r.expires))
	return r.current, ok, r.fetched
}

func (r *refresher) lastError() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err
}

// evict drops c, which the store has rejected, unless it has been replaced already.
func (r *refresher) evict(c aws.Credentials) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.valid || r.current != c {
		return
	}
	r.valid = false
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// run fetches credentials until ctx is done.
func (r *refresher) run(ctx context.Context) {
	defer close(r.stopped)
	backoff := firstBackoff
	for ctx.Err() == nil {
		started := time.Now()
		g, err := r.try(ctx)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			backoff = firstBackoff
			r.store(g, started)
			r.awaitRenewal(ctx, g.lifetime)
			continue
		}
		r.failed(err)
		retry.Sleep(ctx, retry.Jitter(backoff))
		backoff = min(2*backoff, fetchPause)
	}
}

func (r *refresher) try(ctx context.Context) (grant, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	g, err := r.fetch(ctx)
	if err != nil {
		return grant{}, fmt.Errorf("%s: %w", r.subject, err)
	}
	return g, nil
}

// store makes g the current credentials. Their lifetime starts when they were requested.
func (r *refresher) store(g grant, requested time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil {
		r.log.Info("renewed", "kind", r.subject)
	}
	r.current, r.valid, r.err = g.Credentials, true, nil
	r.expires = time.Time{}
	if g.lifetime > 0 {
		r.expires = requested.Add(g.lifetime)
	}
	r.notifyWaiters()
}

func (r *refresher) failed(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err == nil {
		r.log.Warn("cannot refresh credentials; retrying", "kind", r.subject, "err", err)
	}
	r.err = err
	r.notifyWaiters()
}

// notifyWaiters wakes the callers that wait for a fetch. The caller holds mu.
func (r *refresher) notifyWaiters() {
	close(r.fetched)
	r.fetched = make(chan struct{})
}

// awaitRenewal waits for half of the lifetime, or reloadInterval, or an eviction, but at least for fetchPause.
func (r *refresher) awaitRenewal(ctx context.Context, lifetime time.Duration) {
	retry.Sleep(ctx, fetchPause)
	select {
	case <-time.After(cmp.Or(lifetime/2, reloadInterval) - fetchPause):
	case <-r.wake:
	case <-ctx.Done():
	}
}
