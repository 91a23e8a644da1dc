package gcs_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloud.google.com/go/storage"
	"google.golang.org/api/option"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/gcs"
	"github.com/walbridge/walbridge/backends/gcs/gcstest"
)

var ( // Stream faults.
	unavailableBefore = gcstest.Fault{Code: codes.Unavailable}
	unavailableAfter  = gcstest.Fault{Code: codes.Unavailable, Applied: true}
	internalAfter     = gcstest.Fault{Code: codes.Internal, Applied: true}
	silentBefore      = gcstest.Fault{Silent: true}
	lostAck           = gcstest.Fault{Silent: true, Applied: true}
	redirect          = gcstest.Fault{Redirect: true}
	aborted           = gcstest.Fault{Code: codes.Aborted}
	abortedAfter      = gcstest.Fault{Code: codes.Aborted, Applied: true}
	cleanEnd          = gcstest.Fault{}
	cleanEndAfter     = gcstest.Fault{Applied: true}
	exhausted         = gcstest.Fault{Code: codes.ResourceExhausted}
	denied            = gcstest.Fault{Code: codes.PermissionDenied}
	wrongChecksum     = gcstest.Fault{Code: codes.InvalidArgument}
)

// A Create fails or succeeds as it should, and the next one, under another name, always succeeds.
func TestCreateFaults(t *testing.T) {
	for name, c := range map[string]struct {
		fault gcstest.Fault
		want  error // nil if the SDK recovers
	}{
		"unavailable before": {unavailableBefore, nil},
		"unavailable after":  {unavailableAfter, backends.ErrExists},
		"silent":             {silentBefore, context.DeadlineExceeded},
		"lost ack":           {lostAck, context.DeadlineExceeded},
		"redirect":           {redirect, nil},
		"aborted":            {aborted, errAny},
		"clean end":          {cleanEnd, errAny},
		"clean end after":    {cleanEndAfter, errAny},
		"throttled":          {exhausted, backends.ErrThrottled},
		"denied":             {denied, backends.ErrDenied},
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t, gcstest.Options{})
			b := open(t, s, gcs.Options{Bucket: "zonal"})
			defer close(t, b)
			s.Inject(gcstest.Create, c.fault)
			w, err := b.Create(faultContext(t, c.fault), "a")
			if !matches(err, c.want) {
				t.Fatalf("Create: error %v, want %v", err, c.want)
			}
			if err == nil {
				appendAll(t, w, "x")
				closeWriter(t, w)
				wantContent(t, b, "a", "x")
			}
			w, err = b.Create(deadline(t), "b")
			if err != nil {
				t.Fatalf("the next Create: %v", err)
			}
			appendAll(t, w, "y")
			closeWriter(t, w)
			wantContent(t, b, "b", "y")
		})
	}
}

// Under each fault, successful appends are stored exactly once, followed at most by a failed
// one.
func TestAppendFaults(t *testing.T) {
	for name, c := range map[string]struct {
		fault gcstest.Fault
		want  error
	}{
		"unavailable before": {unavailableBefore, nil},
		"unavailable after":  {unavailableAfter, nil},
		"internal after":     {internalAfter, nil},
		"silent":             {silentBefore, context.DeadlineExceeded},
		"lost ack":           {lostAck, context.DeadlineExceeded},
		"redirect":           {redirect, nil},
		"aborted":            {aborted, errAny},
		"aborted after":      {abortedAfter, errAny},
		"clean end":          {cleanEnd, errAny},
		"clean end after":    {cleanEndAfter, errAny},
		"throttled":          {exhausted, backends.ErrThrottled},
		"denied":             {denied, backends.ErrDenied},
		"wrong checksum":     {wrongChecksum, errAny},
	} {
		for _, size := range []int{10, 256 << 10, 3<<20 + 1} {
			if testing.Short() && size > 10 {
				continue // The backends suite runs all sizes.
			}
			t.Run(fmt.Sprintf("%s/%d", name, size), func(t *testing.T) {
				s := start(t, gcstest.Options{})
				b := open(t, s, gcs.Options{Bucket: "zonal"})
				defer close(t, b)
				w, err := b.Create(deadline(t), "a")
				if err != nil {
					t.Fatal(err)
				}
				first, second, third := random(size), random(size), random(size)
				appendAll(t, w, first)
				s.Inject(gcstest.Append, c.fault)
				err = w.Append(faultContext(t, c.fault), []byte(second), backends.Checksum([]byte(second)))
				if !matches(err, c.want) {
					t.Fatalf("Append: error %v, want %v", err, c.want)
				}
				switch {
				case err == nil:
					appendAll(t, w, third)
					wantContent(t, b, "a", first+second+third)
				case c.fault.Silent && c.fault.Applied: // A busy server may still be applying it.
					wantPrefix(t, b, "a", first)
				case c.fault.Applied:
					wantContent(t, b, "a", first+second)
				default:
					wantContent(t, b, "a", first)
				}
				closeWriter(t, w)
			})
		}
	}
}

// If a stream is closed while its writer is in the pool, at most that writer fails.
func TestStaleStream(t *testing.T) {
	for code, want := range map[codes.Code]error{
		codes.Unavailable:        nil,
		codes.Internal:           nil,
		codes.Aborted:            errAny,
		codes.FailedPrecondition: errAny,
		codes.Canceled:           errAny,
		codes.OK:                 errAny,
	} {
		t.Run(code.String(), func(t *testing.T) {
			s := start(t, gcstest.Options{})
			b := open(t, s, gcs.Options{Bucket: "zonal"})
			defer close(t, b)
			w, err := b.Create(deadline(t), "a")
			if err != nil {
				t.Fatal(err)
			}
			s.BreakStreams(code)
			err = w.Append(deadline(t), []byte("x"), backends.Checksum([]byte("x")))
			if !matches(err, want) {
				t.Errorf("Append on a stream that ended with %v: error %v, want %v", code, err, want)
			}
			closeWriter(t, w)
			if err == nil {
				wantContent(t, b, "a", "x")
			} else {
				wantContent(t, b, "a", "")
			}
		})
	}
}

// If another client takes over an object, its writer's next Append fails and stores nothing.
func TestTakenOver(t *testing.T) {
	for _, code := range []codes.Code{codes.Aborted, codes.FailedPrecondition, codes.Canceled} {
		t.Run(code.String(), func(t *testing.T) {
			s := start(t, gcstest.Options{FencedCode: code})
			b := open(t, s, gcs.Options{Bucket: "zonal"})
			defer close(t, b)
			w, err := b.Create(deadline(t), "a")
			if err != nil {
				t.Fatal(err)
			}
			appendAll(t, w, "old")
			takeOver(t, s, "a", "new")
			err = w.Append(deadline(t), []byte("late"), backends.Checksum([]byte("late")))
			if !matches(err, errAny) {
				t.Errorf("Append to an object that was taken over: error %v, want an error without a sentinel", err)
			}
			closeWriter(t, w)
			wantContent(t, b, "a", "oldnew")
		})
	}
}

// takeOver appends to an object of the zonal bucket as another client.
func takeOver(t *testing.T, s *gcstest.Server, name, p string) {
	t.Helper()
	ctx := deadline(t)
	client, err := storage.NewGRPCClient(ctx, append(s.ClientOptions(), storage.WithDisabledClientMetrics())...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	object := client.Bucket("zonal").Object(name)
	attrs, err := object.Attrs(ctx)
	if err != nil {
		t.Fatal(err)
	}
	w, _, err := object.Generation(attrs.Generation).NewWriterFromAppendableObject(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write([]byte(p)); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
}

// If the service never responds, an operation fails at its deadline.
func TestSilence(t *testing.T) {
	s := start(t, gcstest.Options{})
	b := open(t, s, gcs.Options{Bucket: "zonal"})
	defer close(t, b)
	w, err := b.Create(deadline(t), "a")
	if err != nil {
		t.Fatal(err)
	}
	s.Inject(gcstest.Create, silentBefore)
	s.Inject(gcstest.Append, silentBefore)
	s.Inject(gcstest.Read, silentBefore)
	s.Inject(gcstest.Delete, silentBefore)
	s.Inject(gcstest.List, silentBefore)
	for op, call := range map[string]func(context.Context) error{
		"Create": func(ctx context.Context) error { _, err := b.Create(ctx, "b"); return err },
		"Append": func(ctx context.Context) error { return w.Append(ctx, []byte("x"), backends.Checksum([]byte("x"))) },
		"ReadAt": func(ctx context.Context) error { return b.ReadAt(ctx, "a", make([]byte, 1), 0) },
		"Delete": func(ctx context.Context) error { _, err := b.Delete(ctx, []string{"a"}); return err },
		"List": func(ctx context.Context) error {
			for _, err := range b.List(ctx, "") {
				return err
			}
			return nil
		},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		done := make(chan error, 1)
		go func() { done <- call(ctx) }()
		select {
		case err := <-done:
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%s: error %v, want %v", op, err, context.DeadlineExceeded)
			}
		case <-time.After(10 * time.Second):
			t.Fatalf("%s did not return when its ctx was done", op)
		}
		cancel()
	}
	closeWriter(t, w)
}

// The regional bucket's write is never repeated: it fails, and the object exists or not.
func TestPutFaults(t *testing.T) {
	for name, fault := range map[string]gcstest.Fault{
		"unavailable before": unavailableBefore,
		"unavailable after":  unavailableAfter,
		"aborted":            aborted,
		"clean end":          cleanEnd,
		"clean end after":    cleanEndAfter,
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t, gcstest.Options{})
			b := open(t, s, gcs.Options{Bucket: "regional"})
			defer close(t, b)
			w, err := b.Create(deadline(t), "a")
			if err != nil {
				t.Fatal(err)
			}
			s.Inject(gcstest.Finalize, fault)
			err = w.Append(deadline(t), []byte("x"), backends.Checksum([]byte("x")))
			if err == nil || errors.Is(err, backends.ErrExists) {
				t.Errorf("Append: error %v, want that the outcome is unknown", err)
			}
			closeWriter(t, w)
			if fault.Applied {
				wantContent(t, b, "a", "x")
			} else if err := b.ReadAt(deadline(t), "a", nil, 0); !errors.Is(err, backends.ErrNotFound) {
				t.Errorf("ReadAt of an unwritten object: error %v", err)
			}
		})
	}
}

// Reads recover if possible, and never return wrong bytes.
func TestReadFaults(t *testing.T) {
	for name, c := range map[string]struct {
		fault gcstest.Fault
		want  error
	}{
		"unavailable": {unavailableBefore, nil},
		"redirect":    {redirect, nil},
		"throttled":   {exhausted, backends.ErrThrottled},
		"denied":      {denied, backends.ErrDenied},
		"clean end":   {cleanEnd, nil},
		// In the middle of the range:
		"unavailable later": {unavailableAfter, nil},
		"internal later":    {internalAfter, nil},
		"clean end later":   {cleanEndAfter, nil},
	} {
		for _, bucket := range []string{"zonal", "regional"} {
			if c.fault.Redirect && bucket == "regional" {
				continue // Only zonal buckets do that.
			}
			t.Run(name+"/"+bucket, func(t *testing.T) {
				s := start(t, gcstest.Options{})
				b := open(t, s, gcs.Options{Bucket: bucket})
				defer close(t, b)
				w, err := b.Create(deadline(t), "a")
				if err != nil {
					t.Fatal(err)
				}
				want := random(2<<20 + 1000) // two messages
				appendAll(t, w, want)
				s.Inject(gcstest.Read, c.fault)
				got := make([]byte, len(want))
				if err := b.ReadAt(deadline(t), "a", got, 0); !matches(err, c.want) {
					t.Errorf("ReadAt: error %v, want %v", err, c.want)
				} else if err == nil && string(got) != want {
					t.Error("ReadAt returned the wrong content")
				}
				closeWriter(t, w)
			})
		}
	}
}

// A service may close a stream before the client has sent its request. The read is retried like after any other
// failure, and if that does not help, the error has the service's reason.
func TestReadRefusedEarly(t *testing.T) {
	for _, bucket := range []string{"zonal", "regional"} {
		t.Run(bucket, func(t *testing.T) {
			var refusals atomic.Int64
			refuse := func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string,
				open grpc.Streamer, opts ...grpc.CallOption,
			) (grpc.ClientStream, error) {
				s, err := open(ctx, desc, conn, method, opts...)
				if err == nil && strings.HasSuffix(method, "ReadObject") && refusals.Add(-1) >= 0 {
					return refusedStream{s}, nil
				}
				return s, err
			}
			s := start(t, gcstest.Options{})
			b, err := gcs.Open(t.Context(), gcs.Options{Bucket: bucket, ClientOptions: append(s.ClientOptions(),
				option.WithGRPCDialOption(grpc.WithChainStreamInterceptor(refuse)))})
			if err != nil {
				t.Fatal(err)
			}
			defer close(t, b)
			w, err := b.Create(deadline(t), "a")
			if err != nil {
				t.Fatal(err)
			}
			appendAll(t, w, "x")
			closeWriter(t, w)
			refusals.Store(2)
			wantContent(t, b, "a", "x")
			refusals.Store(1000)
			err = b.ReadAt(deadline(t), "a", make([]byte, 1), 0)
			if !matches(err, errAny) || !strings.Contains(err.Error(), "the service restarts") {
				t.Errorf("ReadAt while every stream is refused: error %v, want the service's reason", err)
			}
		})
	}
}

// refusedStream imitates a stream that the service has closed before the client sends.
type refusedStream struct{ grpc.ClientStream }

func (refusedStream) SendMsg(any) error { return io.EOF }

func (refusedStream) RecvMsg(any) error {
	return status.Error(codes.Unavailable, "the service restarts")
}

// errAny is any error that wraps no sentinel, so that a caller tries again elsewhere.
var errAny = errors.New("any")

func matches(err, want error) bool {
	if !errors.Is(want, errAny) {
		return errors.Is(err, want)
	}
	for _, sentinel := range []error{
		backends.ErrExists, backends.ErrNotFound, backends.ErrRange, backends.ErrChecksum, backends.ErrThrottled,
		backends.ErrDenied, backends.ErrName, backends.ErrClosed,
	} {
		if errors.Is(err, sentinel) {
			return false
		}
	}
	return err != nil
}

func deadline(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// faultContext returns a shorter deadline for a silent service.
func faultContext(t testing.TB, fault gcstest.Fault) context.Context {
	if !fault.Silent {
		return deadline(t)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	t.Cleanup(cancel)
	return ctx
}

func random(n int) string {
	p := make([]byte, n)
	_, _ = rand.Read(p) // It never fails.
	return string(p)
}

func appendAll(t testing.TB, w backends.Writer, p string) {
	t.Helper()
	if err := w.Append(deadline(t), []byte(p), backends.Checksum([]byte(p))); err != nil {
		t.Fatalf("Append: %v", err)
	}
}

func closeWriter(t testing.TB, w backends.Writer) {
	t.Helper()
	if err := w.Close(deadline(t)); err != nil {
		t.Errorf("Close of the Writer: %v", err)
	}
}

func close(t testing.TB, b *gcs.Bucket) {
	t.Helper()
	if err := b.Close(); err != nil {
		t.Errorf("Close of the Bucket: %v", err)
	}
}

// wantPrefix checks that the object starts with these bytes.
func wantPrefix(t testing.TB, b *gcs.Bucket, name, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if err := b.ReadAt(deadline(t), name, got, 0); err != nil || !bytes.Equal(got, []byte(want)) {
		t.Errorf("ReadAt(%s) of %d bytes: wrong content, or error %v", name, len(want), err)
	}
}

func wantContent(t testing.TB, b *gcs.Bucket, name, want string) {
	t.Helper()
	wantPrefix(t, b, name, want)
	if err := b.ReadAt(deadline(t), name, make([]byte, 1), int64(len(want))); !errors.Is(err, backends.ErrRange) {
		t.Errorf("ReadAt(%s) beyond its %d bytes: error %v, want ErrRange", name, len(want), err)
	}
}
