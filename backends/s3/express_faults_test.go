package s3_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/s3"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/internal/sim"
)

// opTimeout is the deadline of an operation. An attempt that hangs takes half of it.
const opTimeout = 10 * time.Second

var within = backendtest.Within

func write(t *testing.T, b backends.Bucket, name string, p []byte) error {
	return backends.Write(within(t, opTimeout), b, name, p)
}

func mustPut(t *testing.T, b backends.Bucket, name string, p []byte) {
	t.Helper()
	require.NoError(t, write(t, b, name, p))
}

// putConcurrently writes n objects at once.
func putConcurrently(t *testing.T, b backends.Bucket, n int) {
	var group sync.WaitGroup
	for i := range n {
		group.Go(func() { assert.NoError(t, write(t, b, fmt.Sprintf("burst/%d", i), []byte("x"))) })
	}
	group.Wait()
}

func wantContent(t *testing.T, b backends.Bucket, name string, want []byte) {
	t.Helper()
	got := make([]byte, len(want))
	require.NoError(t, b.ReadAt(within(t, opTimeout), name, got, 0))
	require.True(t, bytes.Equal(got, want), "%s: wrong content", name)
}

func names(t *testing.T, b backends.Bucket, dir string) []string {
	t.Helper()
	listed, err := backendtest.Names(within(t, opTimeout), b, dir)
	require.NoError(t, err)
	return listed
}

// transient are faults that every operation recovers from automatically.
var transient = map[string]s3test.Kind{
	"slow down": s3test.SlowDown, "internal error": s3test.Internal, "bad gateway": s3test.BadGateway,
	"aborted": s3test.Aborted, "slow body": s3test.SlowBody, "session ends": s3test.SessionEnds, "reset": s3test.Reset,
	"hang": s3test.Hang, "lost response": s3test.Lost, "lost response, hang": s3test.LostThenHang,
}

// If a request fails once or twice, an Append still succeeds, and the object has the appended bytes: after a lost
// response, the object is not mistaken for another writer's.
func TestAppendRetries(t *testing.T) {
	faults := map[string]s3test.Kind{"conflict": s3test.Conflict, "sent twice": s3test.SentTwice}
	maps.Copy(faults, transient)
	for name, kind := range faults {
		for _, times := range []int{1, 2} {
			if times > 1 && (kind == s3test.SessionEnds || kind == s3test.Hang || kind == s3test.LostThenHang) {
				continue // a session is renewed once, and the second attempt gets all the remaining time
			}
			runVirtual(t, fmt.Sprint(name, times), func(t *testing.T) {
				server, b := openExpress(t, s3test.Options{})
				object := fmt.Sprintf("faults/%d/%d", kind, times)
				want := []byte(object + strings.Repeat("x", 100_000))
				server.Inject(s3test.Fault{Op: s3test.PutObject, Kind: kind, Times: times})
				mustPut(t, b, object, want)
				if left := server.Heal(); kind != s3test.SentTwice || times == 1 {
					require.Zero(t, left, "faults that were not triggered")
				}
				wantContent(t, b, object, want)
				require.ErrorIs(t, write(t, b, object, []byte("other")), backends.ErrExists)
				wantContent(t, b, object, want)
			})
		}
	}
}

// The same for operations that only read or delete.
func TestReadListDeleteRetry(t *testing.T) {
	want := bytes.Repeat([]byte("content"), 10_000)
	for name, kind := range transient {
		runVirtual(t, name, func(t *testing.T) {
			server, b := openExpress(t, s3test.Options{PageSize: 2})
			for i := range 5 {
				mustPut(t, b, fmt.Sprintf("dir/%d", i), want)
			}
			server.Inject(s3test.Fault{Op: s3test.GetObject, Kind: kind, Times: 1})
			wantContent(t, b, "dir/0", want)
			server.Inject(s3test.Fault{Op: s3test.HeadObject, Kind: kind, Times: 1})
			require.NoError(t, b.ReadAt(within(t, opTimeout), "dir/0", nil, 5))
			server.Inject(s3test.Fault{Op: s3test.ListObjects, Kind: kind, Times: 1})
			all := names(t, b, "dir")
			require.Len(t, all, 5)
			server.Inject(s3test.Fault{Op: s3test.DeleteObjects, Kind: kind, Times: 1})
			deleted, err := b.Delete(within(t, opTimeout), all)
			require.NoError(t, err)
			require.ElementsMatch(t, all, deleted)
			require.Zero(t, server.Heal(), "faults that were not triggered")
		})
	}
}

// Under random faults, Append distinguishes its own object from another writer's, and
// nothing is stored twice or torn.
func TestRandomFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := rand.New(rand.NewPCG(sim.Seed(t), 0))
		server, b := openExpress(t, s3test.Options{})
		kinds := []s3test.Kind{
			s3test.SlowDown, s3test.Internal, s3test.BadGateway, s3test.Conflict, s3test.Aborted, s3test.Reset, s3test.Lost,
			s3test.SentTwice,
		}
		for i := range 60 {
			name := fmt.Sprintf("random/%d/%d", i%3, i)
			want := [2][]byte{bytes.Repeat([]byte("a"), r.IntN(300_000)), bytes.Repeat([]byte("b"), r.IntN(300_000))}
			for range r.IntN(4) {
				op := []string{"", s3test.PutObject, s3test.HeadObject}[r.IntN(3)]
				server.Inject(s3test.Fault{Op: op, Kind: kinds[r.IntN(len(kinds))], Times: 1 + r.IntN(2)})
			}
			var errs [2]error
			var group sync.WaitGroup
			for j := range errs {
				group.Go(func() { errs[j] = write(t, b, name, want[j]) })
			}
			group.Wait()
			server.Heal()
			winner := slices.Index(errs[:], nil)
			require.NotEqual(t, -1, winner, errs)
			require.ErrorIs(t, errs[1-winner], backends.ErrExists)
			wantContent(t, b, name, want[winner])
		}
	})
}

// A permanent fault makes the operation fail soon after ctx is done, with the reason.
func TestPermanentFaults(t *testing.T) {
	const timeout = 900 * time.Millisecond // A denied session is renewed after exactly 1 s, which would race with the deadline.
	for _, tc := range []struct {
		name string
		kind s3test.Kind
		want error
	}{
		{"slow down", s3test.SlowDown, backends.ErrThrottled},
		{"internal error", s3test.Internal, backendtest.ErrUnknown},
		{"hang", s3test.Hang, context.DeadlineExceeded},
		{"denied", s3test.Denied, backends.ErrDenied},
	} {
		runVirtual(t, tc.name, func(t *testing.T) {
			server, b := openExpress(t, s3test.Options{})
			server.Inject(s3test.Fault{Op: s3test.PutObject, Kind: tc.kind, Times: -1})
			start := time.Now()
			err := backends.Write(within(t, timeout), b, "permanent", []byte("p"))
			backendtest.WantError(t, err, tc.want)
			require.ErrorContains(t, err, "wal/test/permanent")
			require.LessOrEqual(t, time.Since(start), timeout)
			require.LessOrEqual(t, server.Calls(s3test.PutObject), 10)
		})
	}
}

// A read never returns corrupt or misplaced bytes.
func TestReadFaults(t *testing.T) {
	want := bytes.Repeat([]byte("0123456789"), 10_000)
	for name, tc := range map[string]struct {
		kind  s3test.Kind
		times int
		want  error
	}{
		"cut off":                   {s3test.Truncated, 1, nil},
		"always cut off":            {s3test.Truncated, -1, backendtest.ErrUnknown},
		"a flipped bit":             {s3test.Flipped, 1, backends.ErrChecksum},
		"another range":             {s3test.WrongRange, 1, backendtest.ErrUnknown},
		"a store without ranges":    {s3test.NoRange, 1, backendtest.ErrUnknown},
		"a server error in between": {s3test.Internal, 1, nil},
	} {
		runVirtual(t, name, func(t *testing.T) {
			server, b := openExpress(t, s3test.Options{})
			mustPut(t, b, "a/whole", want)
			server.Inject(s3test.Fault{Op: s3test.GetObject, Kind: tc.kind, Times: tc.times})
			p := make([]byte, len(want))
			allowed := opTimeout
			if tc.times < 0 {
				allowed = time.Second // Until then it retries.
			}
			backendtest.WantError(t, b.ReadAt(within(t, allowed), "a/whole", p, 0), tc.want)
			require.True(t, tc.want != nil || bytes.Equal(p, want), "wrong content")
		})
	}
}

// With a store that throttles, each request has fewer keys, and the caller gets every deleted one.
func TestDeleteProgress(t *testing.T) {
	const n = 64
	for name, tc := range map[string]struct {
		fault s3test.Fault
		want  int // confirmed in the end
		err   error
	}{
		"throttled keys":     {s3test.Fault{Kind: s3test.SomeThrottled, Times: 4}, n, nil},
		"keys left out":      {s3test.Fault{Kind: s3test.SomeOmitted, Times: 2}, n, nil},
		"denied keys":        {s3test.Fault{Kind: s3test.SomeDenied, Times: 1}, n / 2, backends.ErrDenied},
		"throttled for good": {s3test.Fault{Kind: s3test.SlowDown, Times: -1}, 0, backends.ErrThrottled},
	} {
		runVirtual(t, name, func(t *testing.T) {
			// An instant response can overtake the end of the client's write. The client then closes the connection
			// and retries, after the fault has been consumed.
			server, b := openExpress(t, s3test.Options{
				Latency: map[string]time.Duration{s3test.DeleteObjects: time.Millisecond},
			})
			all := make([]string, n)
			for i := range all {
				all[i] = fmt.Sprintf("gone/%d/%d", i%3, i)
				server.Store("wal/test/"+all[i], []byte("x"), nil)
			}
			tc.fault.Op = s3test.DeleteObjects
			server.Inject(tc.fault)
			deleted, err := b.Delete(within(t, 3*time.Second), all)
			require.ErrorIs(t, err, tc.err)
			require.GreaterOrEqual(t, len(deleted), tc.want)
			require.ElementsMatch(t, all, append(names(t, b, "gone"), deleted...), "either left or confirmed")
		})
	}
}

// Sessions: one for any number of concurrent first requests, two in each lifetime, and a new one after they were
// revoked.
func TestSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const life = 2 * time.Second
		server := startExpress(t, s3test.Options{SessionLife: life})
		o := options(server)
		o.WarmConnections = -1
		b := open(t, o)
		putConcurrently(t, b, 64)
		require.Equal(t, 1, server.Calls(s3test.CreateSession))
		start := time.Now()
		for i := 0; time.Since(start) < 3*life; i++ {
			mustPut(t, b, fmt.Sprintf("steady/%d", i), []byte("x"))
			time.Sleep(life / 20)
		}
		require.GreaterOrEqual(t, server.Calls(s3test.CreateSession), 2)
		require.LessOrEqual(t, server.Calls(s3test.CreateSession), 1+2*int(time.Since(start)/life+1))
		server.RevokeSessions()
		mustPut(t, b, "revoked", []byte("x"))

		// The replacement is revoked too, as if its renewal had been in flight.
		server.Inject(s3test.Fault{Op: s3test.PutObject, Kind: s3test.SessionEnds, Times: 2})
		mustPut(t, b, "revoked-twice", []byte("x"))
	})
}

// A clock skew of one hour fails only one request.
func TestClockSkew(t *testing.T) {
	for _, skew := range []time.Duration{time.Hour, -time.Hour} {
		_, b := openExpress(t, s3test.Options{Skew: skew})
		mustPut(t, b, "skewed", []byte("x"))
		wantContent(t, b, "skewed", []byte("x"))
	}
}

// If a zone rejects sessions, Open, Append and Create fail with ErrDenied.
func TestSessionDenied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := startExpress(t, s3test.Options{SessionLife: time.Second})
		server.Inject(s3test.Fault{Op: s3test.CreateSession, Kind: s3test.Denied, Times: -1})
		_, err := s3.Open(within(t, 5*time.Second), options(server))
		require.ErrorIs(t, err, backends.ErrDenied)
		server.Heal()
		b := open(t, options(server))
		server.Inject(s3test.Fault{Op: s3test.CreateSession, Kind: s3test.Denied, Times: -1})
		server.RevokeSessions()
		require.ErrorIs(t, backends.Write(within(t, 5*time.Second), b, "denied", []byte("x")), backends.ErrDenied)
		_, err = b.Create(within(t, 5*time.Second), "denied")
		require.ErrorIs(t, err, backends.ErrDenied)
	})
}

// Connections exist before the first write, and a burst uses them.
func TestWarmConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Delay each HEAD, so that all of them overlap.
		server := startExpress(t, s3test.Options{
			Latency: map[string]time.Duration{s3test.HeadBucket: 100 * time.Millisecond},
		})
		o := options(server)
		o.WarmConnections = 8
		b := open(t, o)
		time.Sleep(time.Second)
		before := server.Connections()
		putConcurrently(t, b, 8)
		require.Equal(t, before, server.Connections())
	})
}

// Objects have the metadata from the URL and the store's own; keys that are not valid names are not listed.
func TestMetadataAndForeignKeys(t *testing.T) {
	server := startExpress(t, s3test.Options{})
	o := parse(t, fmt.Sprintf("s3://%s/wal/test/?region=%s&endpoint=http://127.0.0.1&meta.cluster=c1&meta.broker=7",
		server.Bucket(), s3test.Region))
	o.SetDialer(server.network.DialContext)
	b := open(t, o)
	mustPut(t, b, "dir/object", []byte("x"))
	for _, key := range []string{"wal/test/dir/", "wal/test/dir/.hidden", "wal/testing/dir/object", "dir/object"} {
		server.Store(key, []byte("foreign"), nil)
	}
	require.Equal(t, []string{"dir/object"}, names(t, b, ""))
	_, metadata, _ := server.Object("wal/test/dir/object")
	require.Equal(t, "c1", metadata.Get("X-Amz-Meta-Cluster"))
	require.Equal(t, "7", metadata.Get("X-Amz-Meta-Broker"))
	require.Len(t, metadata.Get("X-Amz-Meta-Walbridge"), len("01ARZ3NDEKTSV4RRFFQ69G5FAV-00000000"))
}

// An object that another program stored is readable, although it has no checksum.
func TestForeignObject(t *testing.T) {
	server, b := openExpress(t, s3test.Options{})
	server.Store("wal/test/foreign", []byte("bytes"), http.Header{})
	wantContent(t, b, "foreign", []byte("bytes"))
}

// The log has the identity and its source, but no secrets.
func TestIdentityIsLogged(t *testing.T) {
	server := startExpress(t, s3test.Options{})
	var log bytes.Buffer
	o := options(server)
	o.Logger = slog.New(slog.NewTextHandler(&log, nil))
	b := open(t, o)
	mustPut(t, b, "a", []byte("x"))
	b.Close()
	require.Equal(t, 1, strings.Count(log.String(), s3test.AccessKey), log.String())
	require.Contains(t, log.String(), "EnvConfigCredentials")
	require.NotContains(t, log.String(), s3test.SecretKey)
}

// Close ends everything.
func TestCloseStopsGoroutines(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	server, b := openExpress(t, s3test.Options{})
	mustPut(t, b, "a", []byte("x"))
	require.NoError(t, b.Close())
	server.Close()
}

// An invalid request makes its test fail.
func TestFakeRejectsInvalidRequests(t *testing.T) {
	var violation string
	server, err := s3test.Start(s3test.Options{OnViolation: func(format string, args ...any) {
		violation = fmt.Sprintf(format, args...)
	}})
	require.NoError(t, err)
	defer server.Close()
	for method, path := range map[string]string{http.MethodPut: "/key", http.MethodPost: ""} {
		violation = ""
		w := httptest.NewRecorder()
		server.ServeHTTP(w, httptest.NewRequest(method, "/"+server.Bucket()+path, strings.NewReader("body")))
		require.Equal(t, http.StatusForbidden, w.Code, method)
		require.Contains(t, violation, "no date", method)
	}
}

// A caller that hedges gets a failure at once, but still needs no knowledge of sessions.
func TestWithoutRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, b := openExpress(t, s3test.Options{})
		mustPut(t, b, "a", []byte("x"))
		read := func(kind s3test.Kind) error {
			server.Inject(s3test.Fault{Op: s3test.GetObject, Kind: kind, Times: 1})
			return b.ReadAt(backends.WithoutRetries(within(t, opTimeout)), "a", make([]byte, 1), 0)
		}
		require.ErrorIs(t, read(s3test.SlowDown), backends.ErrThrottled)
		require.Equal(t, 1, server.Calls(s3test.GetObject))
		require.NoError(t, read(s3test.SessionEnds))
	})
}
