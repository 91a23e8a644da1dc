package relay_test

import (
	"context"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/kafkaproto"
	"github.com/walbridge/walbridge/server/relay/relaytest"
)

// The README promises a fallback within half a second of a daemon failure. The durations in this file are literals, so
// that a changed timeout fails the tests.

// advanceToHeartbeat moves the clock to just after the next idle heartbeat: the worst moment for a failure.
func advanceToHeartbeat() {
	const interval = 200 * time.Millisecond
	advance(time.Until(time.Now().Truncate(interval).Add(interval)))
}

// requireFallbackAfter asserts that a fetch fails, and the agent is notified, after exactly the given duration.
func (f *fixture) requireFallbackAfter(want time.Duration) {
	f.t.Helper()
	start := time.Now()
	_, err := f.tryFetch(relaytest.Response(0))
	require.Error(f.t, err)
	require.Equal(f.t, want, time.Since(start), "time until the fetch fails")
	require.NoError(f.t, f.follower.AwaitLeaders(0))
	require.Equal(f.t, want, time.Since(start), "time until the agent is notified")
}

func TestFallbackFromCrashedDaemon(t *testing.T) {
	withCluster(t, func(_ *testing.T, f *fixture) {
		f.fetchNext()
		f.leader.Stop()
		f.requireFallbackAfter(0)
	})
}

func TestWritesStopWhenTheLastFetcherDisconnects(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		isWritten := func() bool {
			synctest.Wait()
			before := f.leader.Relay.Status().Zones[0].Frames
			f.offset += 10
			f.leader.Relay.Upload(relaytest.Sections(relaytest.Response(0, relaytest.Batch(f.offset, 5000))))
			advance(10 * time.Millisecond)
			return f.leader.Relay.Status().Zones[0].Frames > before
		}
		first, second := f.connect(f.follower), f.connect(f.follower)
		f.fetchNext()
		advance(2 * time.Second) // Skip the period in which a new partition is stored even without followers.
		f.fetchNext()

		require.NoError(t, first.Close())
		require.True(t, isWritten(), "with one of two fetchers")
		require.NoError(t, second.Close())
		require.False(t, isWritten(), "without fetchers")
		f.connect(f.follower)
		f.fetchNext()
		require.True(t, isWritten(), "after reconnecting")
	})
}

func TestFallbackFromHungDaemon(t *testing.T) {
	for name, want := range map[string]time.Duration{"active": 350 * time.Millisecond, "idle": 450 * time.Millisecond} {
		runCluster(t, name, func(t *testing.T, f *fixture) {
			f.connect(f.follower)
			if name == "active" {
				f.fetchNext()
			}
			advanceToHeartbeat()
			f.setLeaderHung(true)
			f.requireFallbackAfter(want)
			f.requireFallback("timeout")

			f.setLeaderHung(false)
			start := time.Now()
			f.connect(f.follower)
			require.Equal(t, time.Second, time.Since(start), "time until the link recovers")
			require.Equal(t, fetchBytes, f.fetchNext())
		})
	}
	runCluster(t, "connecting", func(t *testing.T, f *fixture) {
		advanceToHeartbeat()
		f.setLeaderHung(true)
		f.requireFallbackAfter(450 * time.Millisecond)
	})
}

// The agent detects a hung local daemon with the timeout that each heartbeat announces.
func TestAgentHeartbeatTimeout(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		session, err := f.follower.Agent.Session(t.Context())
		require.NoError(t, err)
		var longest time.Duration
		for deadline, end := time.Now(), time.Now().Add(5*time.Second); time.Now().Before(end); {
			m, err := session.Recv()
			require.NoError(t, err)
			require.False(t, time.Now().After(deadline), "a healthy daemon missed its heartbeat")
			timeout := time.Duration(m.HeartbeatTimeoutMillis) * time.Millisecond
			deadline, longest = time.Now().Add(timeout), max(longest, timeout)
		}
		require.Equal(t, 400*time.Millisecond, longest)
	})
}

// Disabling the relay notifies the agent immediately and does not interrupt connected fetchers.
func TestDisable(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		f.fetchNext()
		start := time.Now()
		f.follower.Metadata.Enabled = false
		f.report(f.follower)
		require.NoError(t, f.follower.AwaitLeaders(0))
		require.Zero(t, time.Since(start))
		f.fetchNext()
	})
}

// The leader's agent stops uploading and pipelining when the last follower has left, not when the routes expire.
func TestLocalRoutesRequireFollower(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		awaitTopics := func(n int) time.Duration {
			start := time.Now()
			require.NoError(t, f.leader.Await(func(m *walbridgev1.SessionResponse) bool {
				return m.LocalRoutes != nil && len(m.LocalRoutes.Topics) == n
			}))
			return time.Since(start)
		}
		f.fetchNext()
		awaitTopics(1)

		f.follower.Metadata.Enabled = false
		f.report(f.follower)
		const fetcherLifetime = time.Second
		time.AfterFunc(fetcherLifetime, func() { _ = f.fetcher.Close() })
		stopped := awaitTopics(0)
		require.GreaterOrEqual(t, stopped, fetcherLifetime, "a connected fetcher still needs uploads")
		require.LessOrEqual(t, stopped, fetcherLifetime+200*time.Millisecond)

		f.follower.Metadata.Enabled = true
		f.report(f.follower)
		require.Zero(t, awaitTopics(1))
	})
}

// A graceful shutdown notifies active followers within 0.1 s, and serves their fetchers until they disconnect.
func TestDrain(t *testing.T) {
	for host, want := range []time.Duration{100 * time.Millisecond, 0} {
		runCluster(t, []string{"leader", "follower"}[host], func(t *testing.T, f *fixture) {
			f.fetchNext()
			advanceToHeartbeat()
			start := time.Now()
			var drained atomic.Bool
			go func() {
				f.Hosts[host].Relay.Drain(t.Context())
				drained.Store(true)
			}()
			require.NoError(t, f.follower.AwaitLeaders(0))
			require.Equal(t, want, time.Since(start))
			advance(time.Second)
			f.fetchNext()
			require.False(t, drained.Load(), "drained while a fetcher is connected")
			require.NoError(t, f.fetcher.Close())
			advance(5 * time.Millisecond)
			require.True(t, drained.Load())
		})
	}
}

// The README promises a fallback from a slow daemon after about 3 s: six traffic reports, plus one heartbeat.
func TestFallbackOnSustainedLag(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		f.connect(f.follower)
		start := time.Now()
		advance(500 * time.Millisecond) // The first report covers this interval.
		f.leader.Metadata.Traffic.Topics[0].Followers[0].LagMillis = 60_000
		f.report(f.leader)
		require.NoError(t, f.follower.Await(func(m *walbridgev1.SessionResponse) bool {
			return strings.Contains(m.Routes[1].GetFallback(), "replication lag")
		}))
		require.WithinRange(t, time.Now(), start.Add(3*time.Second), start.Add(3200*time.Millisecond))
	})
}

// The broker may authorize the follower's principal but not the daemon's. The follower must not see that error.
func TestFallbackIfDaemonIsUnauthorized(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		response := kmsg.FetchResponse{Version: kafkaproto.MaxFetchVersion, Topics: []kmsg.FetchResponseTopic{{
			Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: kerr.TopicAuthorizationFailed.Code}},
		}}}
		_, err := f.tryFetch(response.AppendTo([]byte{0, 0, 0, 7, 0}))
		require.ErrorIs(t, err, io.EOF)
		advanceToHeartbeat()
		f.requireFallback("ClusterAction")
	})
}

func TestFallbackIfBrokerIsUnreachable(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		f.leader.Metadata.ListenerPort = 1
		f.report(f.leader)
		_, err := f.tryFetch(nil)
		require.Error(t, err)
		advanceToHeartbeat()
		f.requireFallback("connection refused")
	})
}

type panickingBucket struct {
	backends.Bucket
	armed atomic.Bool
}

func (b *panickingBucket) ReadAt(ctx context.Context, name string, p []byte, position int64) error {
	if b.armed.Load() {
		panic("injected")
	}
	return b.Bucket.ReadAt(ctx, name, p, position)
}

func TestFallbackOnPanic(t *testing.T) {
	for name, batches := range map[string][][]byte{
		"one read":      {relaytest.Batch(0, 5000)},
		"several reads": {relaytest.Batch(0, 5000), relaytest.Batch(10, 200_000), relaytest.Batch(20, 5000)},
	} {
		bucket := &panickingBucket{Bucket: mem.New(mem.Options{})}
		runCluster(t, name, func(t *testing.T, f *fixture) {
			for _, b := range batches {
				f.fetch(relaytest.Response(0, b))
			}
			bucket.armed.Store(true)
			_, err := f.tryFetch(relaytest.Response(0, slices.Concat(batches[0], batches[len(batches)-1])))
			require.ErrorIs(t, err, io.EOF)
			require.NoError(t, f.follower.AwaitLeaders(0))
			f.requireFallback("panic")
		}, func(o *relaytest.Options) { o.Zones[0].Bucket = bucket })
	}
}

func TestBothDaemonsReportCooldown(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		const cause = "fallback with a 1 s cooldown: a fetch is overdue"
		f.follower.Metadata.Fallbacks = map[int32]string{1: cause}
		f.report(f.follower)
		advanceToHeartbeat()
		require.Equal(t, cause, peer(f.leader).FollowerCooldownReason)
		require.Regexp(t, "^"+cause, peer(f.follower).FallbackReason)
	})
}
