package s3

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
)

// source makes numbered credentials, slowly.
type source struct {
	calls    atomic.Int64
	takes    time.Duration
	lifetime time.Duration
	fail     atomic.Pointer[error]
}

func (s *source) fetch(ctx context.Context) (grant, error) {
	n := s.calls.Add(1)
	select {
	case <-time.After(s.takes):
	case <-ctx.Done():
		return grant{}, ctx.Err()
	}
	if err := s.fail.Load(); err != nil {
		return grant{}, *err
	}
	return grant{aws.Credentials{AccessKeyID: fmt.Sprint("key", n)}, s.lifetime}, nil
}

// withRefresher runs a test of a refresher in virtual time.
func withRefresher(t *testing.T, s *source, test func(t *testing.T, k *refresher)) {
	synctest.Test(t, func(t *testing.T) {
		k := newRefresher("session", s.fetch, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go k.run(ctx)
		test(t, k)
	})
}

func mustRetrieve(t *testing.T, k *refresher) aws.Credentials {
	t.Helper()
	c, err := k.Retrieve(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// One fetch serves any number of concurrent callers.
func TestRefresherFetchesOnce(t *testing.T) {
	s := &source{takes: 40 * time.Millisecond, lifetime: 5 * time.Minute}
	withRefresher(t, s, func(t *testing.T, k *refresher) {
		var group sync.WaitGroup
		for range 64 {
			group.Go(func() {
				if c, err := k.Retrieve(t.Context()); err != nil || c.AccessKeyID != "key1" {
					t.Errorf("got %q, %v", c.AccessKeyID, err)
				}
			})
		}
		group.Wait()
		if n := s.calls.Load(); n != 1 {
			t.Errorf("%d fetches, want 1", n)
		}
	})
}

// Under steady load no caller waits for a fetch, and there are two in each lifetime.
func TestRefresherRenewsAhead(t *testing.T) {
	s := &source{takes: 40 * time.Millisecond, lifetime: 10 * time.Second}
	withRefresher(t, s, func(t *testing.T, k *refresher) {
		mustRetrieve(t, k)
		for start := time.Now(); time.Since(start) < 30*time.Second; time.Sleep(5 * time.Millisecond) {
			requested := time.Now()
			mustRetrieve(t, k)
			if wait := time.Since(requested); wait > 0 {
				t.Fatalf("waited %v, %v after the start", wait, requested.Sub(start))
			}
		}
		if n := s.calls.Load(); n < 6 || n > 7 {
			t.Errorf("%d fetches in 3 lifetimes, want 2 in each", n)
		}
	})
}

// If a caller is canceled, only that caller stops waiting.
func TestRefresherOutlivesCallers(t *testing.T) {
	s := &source{takes: time.Second, lifetime: time.Minute}
	withRefresher(t, s, func(t *testing.T, k *refresher) {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if _, err := k.Retrieve(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the ctx's error", err)
		}
		mustRetrieve(t, k)
		if n := s.calls.Load(); n != 1 {
			t.Errorf("%d fetches, want 1: the first one must not end with its caller", n)
		}
	})
}

// Valid credentials survive a failed fetch. After they have expired, callers get the error until the next success.
func TestRefresherOutage(t *testing.T) {
	s := &source{lifetime: 10 * time.Second}
	withRefresher(t, s, func(t *testing.T, k *refresher) {
		mustRetrieve(t, k)
		down := errors.New("no route")
		s.fail.Store(&down)
		time.Sleep(9 * time.Second)
		if c := mustRetrieve(t, k); c.AccessKeyID != "key1" {
			t.Errorf("got %q", c.AccessKeyID)
		}
		time.Sleep(2 * time.Second)
		before := s.calls.Load()
		if _, err := k.Retrieve(t.Context()); !errors.Is(err, down) {
			t.Errorf("got %v, want the fetch's error", err)
		}
		time.Sleep(time.Minute)
		if n := s.calls.Load() - before; n > 130 {
			t.Errorf("%d fetches in a minute of failures", n)
		}
		s.fail.Store(nil)
		start := time.Now()
		mustRetrieve(t, k)
		if d := time.Since(start); d > fetchPause {
			t.Errorf("recovered %v after the outage", d)
		}
	})
}

// Rejected credentials are replaced only once, even if several callers report them repeatedly.
func TestRefresherEvicts(t *testing.T) {
	s := &source{takes: 10 * time.Millisecond, lifetime: 5 * time.Minute}
	withRefresher(t, s, func(t *testing.T, k *refresher) {
		old := mustRetrieve(t, k)
		time.Sleep(time.Minute)
		for range 10 {
			k.evict(old)
		}
		c := mustRetrieve(t, k)
		k.evict(old)
		if again := mustRetrieve(t, k); c.AccessKeyID != "key2" || again != c {
			t.Errorf("got %q, then %q, want key2", c.AccessKeyID, again.AccessKeyID)
		}
	})
}

// However often credentials are rejected, the source is tried at most once a second.
func TestRefresherEvictionsArePaced(t *testing.T) {
	s := &source{lifetime: 5 * time.Minute}
	withRefresher(t, s, func(t *testing.T, k *refresher) {
		for start := time.Now(); time.Since(start) < 10*time.Second; {
			k.evict(mustRetrieve(t, k))
		}
		if n := s.calls.Load(); n > 11 {
			t.Errorf("%d fetches in 10 s, want one a second", n)
		}
	})
}

// A source that hangs is abandoned after its timeout.
func TestRefresherHang(t *testing.T) {
	s := &source{takes: time.Hour, lifetime: time.Minute}
	withRefresher(t, s, func(t *testing.T, k *refresher) {
		start := time.Now()
		if _, err := k.Retrieve(t.Context()); !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != fetchTimeout {
			t.Errorf("got %v after %v", err, time.Since(start))
		}
	})
}
