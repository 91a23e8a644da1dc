package s3

import (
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
func (k *refresher) Retrieve(ctx context.Context) (aws.Credentials, error) {
	for {
		c, ok, fetched := k.get()
		if ok {
			return c, nil
		}
		select {
		case <-fetched:
			if _, ok, _ := k.get(); !ok {
				if err := k.lastError(); err != nil {
					return aws.Credentials{}, err
				}
			}
		case <-k.stopped:
			return aws.Credentials{}, fmt.Errorf("%s: the bucket is closed", k.subject)
		case <-ctx.Done():
			err := fmt.Errorf("wait for %s: %w", k.subject, ctx.Err())
			if last := k.lastError(); last != nil {
				err = fmt.Errorf("%w; %w", err, last)
			}
			return aws.Credentials{}, err
		}
	}
}

func (k *refresher) get() (c aws.Credentials, ok bool, fetched <-chan struct{}) {
	k.mu.Lock()
	defer k.mu.Unlock()
	ok = k.valid && (k.expires.IsZero() || time.Now().Before(k.expires))
	return k.current, ok, k.fetched
}

func (k *refresher) lastError() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.err
}

// evict drops c, which the store has rejected, unless it has been replaced already.
func (k *refresher) evict(c aws.Credentials) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.valid || k.current.AccessKeyID != c.AccessKeyID || k.current.SessionToken != c.SessionToken {
		return
	}
	k.valid = false
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

// run fetches credentials until ctx is done.
func (k *refresher) run(ctx context.Context) {
	defer close(k.stopped)
	backoff := firstBackoff
	for ctx.Err() == nil {
		started := time.Now()
		g, err := k.try(ctx)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			backoff = firstBackoff
			k.store(g, started)
			k.awaitRenewal(ctx, g.lifetime)
			continue
		}
		k.failed(err)
		retry.Sleep(ctx, retry.Jitter(backoff))
		backoff = min(2*backoff, fetchPause)
	}
}

func (k *refresher) try(ctx context.Context) (grant, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	g, err := k.fetch(ctx)
	if err != nil {
		return grant{}, fmt.Errorf("%s: %w", k.subject, err)
	}
	return g, nil
}

// store makes g the current credentials. Their lifetime starts when they were requested.
func (k *refresher) store(g grant, asked time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.err != nil {
		k.log.Info("renewed", "kind", k.subject)
	}
	k.current, k.valid, k.err = g.Credentials, true, nil
	k.expires = time.Time{}
	if g.lifetime > 0 {
		k.expires = asked.Add(g.lifetime)
	}
	k.next()
}

func (k *refresher) failed(err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.err == nil {
		k.log.Warn("cannot refresh credentials; retrying", "kind", k.subject, "err", err)
	}
	k.err = err
	k.next()
}

// next wakes the callers that wait for a fetch. The caller holds mu.
func (k *refresher) next() {
	close(k.fetched)
	k.fetched = make(chan struct{})
}

// awaitRenewal waits for half of the lifetime or for an eviction, but at least for fetchPause.
func (k *refresher) awaitRenewal(ctx context.Context, lifetime time.Duration) {
	retry.Sleep(ctx, fetchPause)
	var half <-chan time.Time // nil if the lifetime is unlimited
	if lifetime > 0 {
		half = time.After(lifetime/2 - fetchPause)
	}
	select {
	case <-half:
	case <-k.wake:
	case <-ctx.Done():
	}
}
