package s3_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/s3"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/sim"
)

// opTimeout is the deadline of an operation. An attempt that hangs takes half of it.
const opTimeout = 10 * time.Second

// within returns a context with a timeout, as package quorum passes to its buckets.
func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func mustPut(t *testing.T, b backends.Bucket, name string, p []byte) {
	t.Helper()
	if err := backends.Write(within(t, opTimeout), b, name, p); err != nil {
		t.Fatal(err)
	}
}

func wantContent(t *testing.T, b backends.Bucket, name string, want []byte) {
	t.Helper()
	got := make([]byte, len(want))
	if err := b.ReadAt(within(t, opTimeout), name, got, 0); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%s: wrong content, or %v", name, err)
	}
}

func names(t *testing.T, b backends.Bucket, dir string) (names []string) {
	t.Helper()
	for o, err := range b.List(within(t, opTimeout), dir) {
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, o.Name)
	}
	slices.Sort(names)
	return names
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
	for name, kind := range transient {
		faults[name] = kind
	}
	for name, kind := range faults {
		for _, times := range []int{1, 2} {
			if times > 1 && (kind == s3test.SessionEnds || kind == s3test.Hang || kind == s3test.LostThenHang) {
				continue // a session is renewed once, and the second attempt gets all the remaining time
			}
			runVirtual(t, fmt.Sprint(name, times), func(t *testing.T) {
				server := startExpress(t, s3test.Options{})
				b := openExpress(t, server)
				object := fmt.Sprintf("faults/%d/%d", kind, times)
				want := []byte(object + strings.Repeat("x", 100_000))
				server.Inject(s3test.Fault{Op: s3test.PutObject, Kind: kind, Times: times})
				mustPut(t, b, object, want)
				if n := server.Heal(); n != 0 && (kind != s3test.SentTwice || times == 1) {
					t.Errorf("%d faults are left: they were not triggered", n)
				}
				wantContent(t, b, object, want)
				if err := backends.Write(within(t, opTimeout), b, object, []byte("other")); !errors.Is(err, backends.ErrExists) {
					t.Errorf("another creator: %v, want ErrExists", err)
				}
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
			server := startExpress(t, s3test.Options{PageSize: 2})
			b := openExpress(t, server)
			for i := range 5 {
				mustPut(t, b, fmt.Sprintf("dir/%d", i), want)
			}
			server.Inject(s3test.Fault{Op: s3test.GetObject, Kind: kind, Times: 1})
			wantContent(t, b, "dir/0", want)
			server.Inject(s3test.Fault{Op: s3test.HeadObject, Kind: kind, Times: 1})
			if err := b.ReadAt(within(t, opTimeout), "dir/0", nil, 5); err != nil {
				t.Error(err)
			}
			server.Inject(s3test.Fault{Op: s3test.ListObjects, Kind: kind, Times: 1})
			if got := names(t, b, "dir"); len(got) != 5 {
				t.Errorf("listed %q", got)
			}
			server.Inject(s3test.Fault{Op: s3test.DeleteObjects, Kind: kind, Times: 1})
			all := names(t, b, "dir")
			if deleted, err := b.Delete(within(t, opTimeout), all); err != nil || len(deleted) != 5 {
				t.Errorf("deleted %q, %v", deleted, err)
			}
			if n := server.Heal(); n != 0 {
				t.Errorf("%d faults are left: they were not triggered", n)
			}
		})
	}
}

// Under random faults, Append distinguishes its own object from another writer's, and
// nothing is stored twice or torn.
func TestRandomFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := rand.New(rand.NewPCG(sim.Seed(t), 0))
		server := startExpress(t, s3test.Options{})
		b := openExpress(t, server)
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
				group.Go(func() { errs[j] = backends.Write(within(t, opTimeout), b, name, want[j]) })
			}
			group.Wait()
			server.Heal()
			winner := slices.Index(errs[:], nil)
			if winner < 0 || !errors.Is(errs[1-winner], backends.ErrExists) {
				t.Fatalf("%s: two creators got %v", name, errs)
			}
			wantContent(t, b, name, want[winner])
		}
	})
}

// A permanent fault makes the operation fail soon after ctx is done, with the reason.
func TestPermanentFaults(t *testing.T) {
	for _, tc := range []struct {
		name string
		kind s3test.Kind
		want error
	}{
		{"slow down", s3test.SlowDown, backends.ErrThrottled},
		{"internal error", s3test.Internal, nil},
		{"hang", s3test.Hang, context.DeadlineExceeded},
		{"denied", s3test.Denied, backends.ErrDenied},
	} {
		runVirtual(t, tc.name, func(t *testing.T) {
			server := startExpress(t, s3test.Options{})
			b := openExpress(t, server)
			server.Inject(s3test.Fault{Op: s3test.PutObject, Kind: tc.kind, Times: -1})
			defer server.Heal()
			const allowed = time.Second
			before, start := server.Calls(s3test.PutObject), time.Now()
			err := backends.Write(within(t, allowed), b, "permanent/"+strings.ReplaceAll(tc.name, " ", "-"), []byte("p"))
			if err == nil || tc.want != nil && !errors.Is(err, tc.want) {
				t.Errorf("got %v, want %v", err, tc.want)
			}
			if !strings.Contains(err.Error(), "permanent/") {
				t.Errorf("%v does not name the object", err)
			}
			if d := time.Since(start); d > allowed {
				t.Errorf("took %v", d)
			}
			if n := server.Calls(s3test.PutObject) - before; n > 10 {
				t.Errorf("%d requests in a second", n)
			}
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
		"always cut off":            {s3test.Truncated, -1, errUnknown},
		"a flipped bit":             {s3test.Flipped, 1, backends.ErrChecksum},
		"another range":             {s3test.WrongRange, 1, errUnknown},
		"a store without ranges":    {s3test.NoRange, 1, errUnknown},
		"a server error in between": {s3test.Internal, 1, nil},
	} {
		runVirtual(t, name, func(t *testing.T) {
			server := startExpress(t, s3test.Options{})
			b := openExpress(t, server)
			mustPut(t, b, "a/whole", want)
			server.Inject(s3test.Fault{Op: s3test.GetObject, Kind: tc.kind, Times: tc.times})
			defer server.Heal()
			p := make([]byte, len(want))
			allowed := opTimeout
			if tc.times < 0 {
				allowed = time.Second // Until then it retries.
			}
			err := b.ReadAt(within(t, allowed), "a/whole", p, 0)
			switch {
			case errors.Is(tc.want, errUnknown) && err != nil:
				for _, claim := range []error{backends.ErrNotFound, backends.ErrRange, backends.ErrExists} {
					if errors.Is(err, claim) {
						t.Errorf("%v claims %v", err, claim)
					}
				}
			case !errors.Is(err, tc.want) || err == nil && !bytes.Equal(p, want):
				t.Errorf("wrong content, or %v, want %v", err, tc.want)
			}
		})
	}
}

// errUnknown stands for any error without a sentinel.
var errUnknown = errors.New("unknown")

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
			server := startExpress(t, s3test.Options{
				Latency: map[string]time.Duration{s3test.DeleteObjects: time.Millisecond},
			})
			b := openExpress(t, server)
			all := make([]string, n)
			for i := range all {
				all[i] = fmt.Sprintf("gone/%d/%d", i%3, i)
				server.Store("wal/test/"+all[i], []byte("x"), nil)
			}
			tc.fault.Op = s3test.DeleteObjects
			server.Inject(tc.fault)
			deleted, err := b.Delete(within(t, 3*time.Second), all)
			if len(deleted) < tc.want || !errors.Is(err, tc.err) {
				t.Errorf("%d confirmed, %v; want %d, %v", len(deleted), err, tc.want, tc.err)
			}
			left := names(t, b, "gone")
			if len(left)+len(deleted) != n {
				t.Errorf("%d are left of %d, and %d confirmed", len(left), n, len(deleted))
			}
			for _, name := range deleted {
				if slices.Contains(left, name) {
					t.Errorf("%s still exists after a confirmed delete", name)
				}
			}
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
		defer b.Close()
		var group sync.WaitGroup
		for i := range 64 {
			group.Go(func() {
				if err := backends.Write(within(t, opTimeout), b, fmt.Sprintf("cold/%d", i), []byte("x")); err != nil {
					t.Error(err)
				}
			})
		}
		group.Wait()
		if n := server.Calls(s3test.CreateSession); n != 1 {
			t.Errorf("%d sessions for 64 cold writes, want 1", n)
		}
		i, start := 0, time.Now()
		for ; time.Since(start) < 3*life; i++ {
			mustPut(t, b, fmt.Sprintf("steady/%d", i), []byte("x"))
			time.Sleep(life / 20)
		}
		atMost := 1 + 2*int(time.Since(start)/life+1)
		if n := server.Calls(s3test.CreateSession); n < 2 || n > atMost {
			t.Errorf("%d sessions in %v, %d writes and lifetimes of %v; want 2 to %d", n, time.Since(start), i, life, atMost)
		}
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
		server := startExpress(t, s3test.Options{Skew: skew})
		b := openExpress(t, server)
		mustPut(t, b, "skewed", []byte("x"))
		wantContent(t, b, "skewed", []byte("x"))
	}
}

// If a zone rejects sessions, Open, Append and Create fail with ErrDenied.
func TestSessionDenied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := startExpress(t, s3test.Options{SessionLife: time.Second})
		server.Inject(s3test.Fault{Op: s3test.CreateSession, Kind: s3test.Denied, Times: -1})
		if _, err := s3.Open(within(t, 5*time.Second), options(server)); !errors.Is(err, backends.ErrDenied) {
			t.Errorf("Open: %v, want ErrDenied", err)
		}
		server.Heal()
		b := openExpress(t, server)
		server.Inject(s3test.Fault{Op: s3test.CreateSession, Kind: s3test.Denied, Times: -1})
		server.RevokeSessions()
		if err := backends.Write(within(t, 5*time.Second), b, "denied", []byte("x")); !errors.Is(err, backends.ErrDenied) {
			t.Errorf("Append: %v, want ErrDenied", err)
		}
		if _, err := b.Create(within(t, 5*time.Second), "denied"); !errors.Is(err, backends.ErrDenied) {
			t.Errorf("Create: %v, want ErrDenied", err)
		}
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
		defer b.Close()
		time.Sleep(time.Second)
		before := server.Connections()
		var group sync.WaitGroup
		for i := range 8 {
			group.Go(func() {
				if err := backends.Write(within(t, opTimeout), b, fmt.Sprintf("burst/%d", i), []byte("x")); err != nil {
					t.Error(err)
				}
			})
		}
		group.Wait()
		if made := server.Connections() - before; made > 0 {
			t.Errorf("a burst of 8 writes made %d connections", made)
		}
	})
}

// Objects have the metadata from the URL and the store's own; keys that are not valid names are not listed.
func TestMetadataAndForeignKeys(t *testing.T) {
	server := startExpress(t, s3test.Options{})
	o := parse(t, fmt.Sprintf("s3://%s/wal/test/?region=%s&endpoint=http://127.0.0.1&meta.cluster=c1&meta.broker=7",
		server.Bucket(), s3test.Region))
	o.SetDialer(server.network.DialContext)
	b := open(t, o)
	defer b.Close()
	mustPut(t, b, "dir/object", []byte("x"))
	for _, key := range []string{"wal/test/dir/", "wal/test/dir/.hidden", "wal/testing/dir/object", "dir/object"} {
		server.Store(key, []byte("foreign"), nil)
	}
	if got := names(t, b, ""); !slices.Equal(got, []string{"dir/object"}) {
		t.Errorf("listed %q", got)
	}
	_, metadata, ok := server.Object("wal/test/dir/object")
	if !ok || metadata.Get("X-Amz-Meta-Cluster") != "c1" || metadata.Get("X-Amz-Meta-Broker") != "7" ||
		len(metadata.Get("X-Amz-Meta-Walbridge")) != len("01ARZ3NDEKTSV4RRFFQ69G5FAV-00000000") {
		t.Errorf("metadata %v", metadata)
	}
}

// An object that another program stored is readable, although it has no checksum.
func TestForeignObject(t *testing.T) {
	server := startExpress(t, s3test.Options{})
	b := openExpress(t, server)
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
	text := log.String()
	if strings.Count(text, s3test.AccessKey) != 1 || !strings.Contains(text, "EnvConfigCredentials") {
		t.Errorf("the identity and its source are not in the log once:\n%s", text)
	}
	if strings.Contains(text, s3test.SecretKey) {
		t.Errorf("the log has a secret:\n%s", text)
	}
}

// Close ends everything.
func TestCloseStopsGoroutines(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	server := startExpress(t, s3test.Options{})
	b := open(t, options(server))
	mustPut(t, b, "a", []byte("x"))
	if err := b.Close(); err != nil {
		t.Error(err)
	}
	server.Close()
}

// An invalid request makes its test fail.
func TestFakeRejectsInvalidRequests(t *testing.T) {
	environment(t, s3test.AccessKey, s3test.SecretKey)
	var violations []string
	var mu sync.Mutex
	server, err := s3test.Start(s3test.Options{OnViolation: func(format string, args ...any) {
		mu.Lock()
		defer mu.Unlock()
		violations = append(violations, fmt.Sprintf(format, args...))
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	for _, tc := range []struct{ method, path, want string }{
		{http.MethodPut, "/" + server.Bucket() + "/key", "no date"},
		{http.MethodPost, "/" + server.Bucket(), "no date"},
	} {
		r, err := http.NewRequestWithContext(t.Context(), tc.method, server.URL()+tc.path, strings.NewReader("body"))
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
		mu.Lock()
		if resp.StatusCode != http.StatusForbidden || !strings.Contains(strings.Join(violations, "\n"), tc.want) {
			t.Errorf("%s %s: status %d, violations %q", tc.method, tc.path, resp.StatusCode, violations)
		}
		violations = nil
		mu.Unlock()
	}
}
