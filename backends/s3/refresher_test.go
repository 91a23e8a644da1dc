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
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/backendtest"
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
		go k.run(t.Context())
		test(t, k)
	})
}

func mustRetrieve(t *testing.T, k *refresher) aws.Credentials {
	t.Helper()
	c, err := k.Retrieve(t.Context())
	require.NoError(t, err)
	return c
}

// One fetch serves any number of concurrent callers.
func TestRefresherFetchesOnce(t *testing.T) {
	s := &source{takes: 40 * time.Millisecond, lifetime: 5 * time.Minute}
	withRefresher(t, s, func(t *testing.T, k *refresher) {
		var group sync.WaitGroup
		for range 64 {
			group.Go(func() {
				c, err := k.Retrieve(t.Context())
				assert.NoError(t, err)
				assert.Equal(t, "key1", c.AccessKeyID)
			})
		}
		group.Wait()
		require.EqualValues(t, 1, s.calls.Load())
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
			require.Zero(t, time.Since(requested), "%v after the start", requested.Sub(start))
		}
		require.Contains(t, []int64{6, 7}, s.calls.Load(), "fetches in 3 lifetimes")
	})
}

// If a caller is canceled, only that caller stops waiting.
func TestRefresherOutlivesCallers(t *testing.T) {
	s := &source{takes: time.Second, lifetime: time.Minute}
	withRefresher(t, s, func(t *testing.T, k *refresher) {
		_, err := k.Retrieve(backendtest.Within(t, 100*time.Millisecond))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		mustRetrieve(t, k)
		require.EqualValues(t, 1, s.calls.Load(), "the first fetch must not end with its caller")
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
		require.Equal(t, "key1", mustRetrieve(t, k).AccessKeyID)
		time.Sleep(2 * time.Second)
		before := s.calls.Load()
		_, err := k.Retrieve(t.Context())
		require.ErrorIs(t, err, down)
		time.Sleep(time.Minute)
		require.LessOrEqual(t, s.calls.Load()-before, int64(130), "fetches in a minute of failures")
		s.fail.Store(nil)
		start := time.Now()
		mustRetrieve(t, k)
		require.LessOrEqual(t, time.Since(start), fetchPause)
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
		require.Equal(t, "key2", c.AccessKeyID)
		require.Equal(t, c, mustRetrieve(t, k))
	})
}

// However often credentials are rejected, the source is tried at most once a second.
func TestRefresherEvictionsArePaced(t *testing.T) {
	s := &source{lifetime: 5 * time.Minute}
	withRefresher(t, s, func(t *testing.T, k *refresher) {
		for start := time.Now(); time.Since(start) < 10*time.Second; {
			k.evict(mustRetrieve(t, k))
		}
		require.LessOrEqual(t, s.calls.Load(), int64(11))
	})
}

// A source that hangs is abandoned after its timeout.
func TestRefresherHang(t *testing.T) {
	s := &source{takes: time.Hour, lifetime: time.Minute}
	withRefresher(t, s, func(t *testing.T, k *refresher) {
		start := time.Now()
		_, err := k.Retrieve(t.Context())
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, fetchTimeout, time.Since(start))
	})
}
