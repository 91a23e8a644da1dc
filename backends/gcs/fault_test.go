package gcs_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cloud.google.com/go/storage"
	"github.com/stretchr/testify/require"
	"google.golang.org/api/option"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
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
		"aborted":            {aborted, nil},
		"clean end":          {cleanEnd, nil},
		"clean end after":    {cleanEndAfter, backends.ErrExists},
		"throttled":          {exhausted, backends.ErrThrottled},
		"denied":             {denied, backends.ErrDenied},
	} {
		t.Run(name, func(t *testing.T) {
			s, b := startAndOpen(t, "zonal")
			s.Inject(gcstest.Create, c.fault)
			w, err := b.Create(faultContext(t, c.fault), "a")
			backendtest.WantError(t, err, c.want)
			if err == nil {
				backendtest.MustAppend(t, w, "x")
				backendtest.MustClose(t, w)
				backendtest.WantContent(t, b, "a", "x")
			}
			backendtest.Put(t, b, "b", "y")
			backendtest.WantContent(t, b, "b", "y")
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
		"aborted":            {aborted, nil},
		"aborted after":      {abortedAfter, nil},
		"clean end":          {cleanEnd, nil},
		"clean end after":    {cleanEndAfter, nil},
		"throttled":          {exhausted, backends.ErrThrottled},
		"denied":             {denied, backends.ErrDenied},
		"wrong checksum":     {wrongChecksum, errAny},
	} {
		for _, size := range []int{10, 256 << 10, 3<<20 + 1} {
			if testing.Short() && size > 10 {
				continue // The backends suite runs all sizes.
			}
			t.Run(fmt.Sprintf("%s/%d", name, size), func(t *testing.T) {
				s, b := startAndOpen(t, "zonal")
				w := backendtest.MustCreate(t, b, "a")
				first, second, third := random(size), random(size), random(size)
				backendtest.MustAppend(t, w, first)
				s.Inject(gcstest.Append, c.fault)
				err := backendtest.Append(faultContext(t, c.fault), w, second)
				backendtest.WantError(t, err, c.want)
				switch {
				case err == nil:
					backendtest.MustAppend(t, w, third)
					backendtest.WantContent(t, b, "a", first+second+third)
				case c.fault.Silent && c.fault.Applied: // A busy server may still be applying it.
					backendtest.WantPrefix(t, b, "a", first)
				case c.fault.Applied:
					backendtest.WantContent(t, b, "a", first+second)
				default:
					backendtest.WantContent(t, b, "a", first)
				}
				backendtest.MustClose(t, w)
			})
		}
	}
}

// A stream that is closed while its writer is in the pool is either reopened, or no failure of the bucket.
func TestStaleStream(t *testing.T) {
	for code, want := range map[codes.Code]error{
		codes.Unavailable:        nil,
		codes.Internal:           nil,
		codes.Aborted:            nil,
		codes.OK:                 nil,
		codes.FailedPrecondition: backends.ErrClosed, // The service reports a sealed object this way.
		codes.Canceled:           backends.ErrClosed,
		codes.Unauthenticated:    backends.ErrClosed,
		codes.ResourceExhausted:  backends.ErrClosed,
	} {
		t.Run(code.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := start(t, gcstest.Options{InMemory: true})
				b := open(t, s, gcs.Options{Bucket: "zonal"})
				w := backendtest.MustCreate(t, b, "a")
				s.BreakStreams(code)
				time.Sleep(time.Second)
				err := backendtest.Append(deadline(t), w, "x")
				backendtest.WantError(t, err, want)
				require.NotErrorIs(t, err, backends.ErrDenied)
				backendtest.MustClose(t, w)
				if err == nil {
					backendtest.WantContent(t, b, "a", "x")
				} else {
					backendtest.WantContent(t, b, "a", "")
				}
			})
		})
	}
}

// If another client takes over an object, its writer's next Append fails and stores nothing.
func TestTakenOver(t *testing.T) {
	for code, want := range map[codes.Code]error{
		codes.Aborted:            errAny, // The SDK reconnects, and the service rejects its write handle.
		codes.FailedPrecondition: backends.ErrClosed,
		codes.Canceled:           backends.ErrClosed,
	} {
		t.Run(code.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := start(t, gcstest.Options{FencedCode: code, InMemory: true})
				b := open(t, s, gcs.Options{Bucket: "zonal"})
				w := backendtest.MustCreate(t, b, "a")
				backendtest.MustAppend(t, w, "old")
				takeOver(t, s, "a", "new")
				time.Sleep(time.Second)
				backendtest.WantError(t, backendtest.Append(deadline(t), w, "late"), want)
				backendtest.MustClose(t, w)
				backendtest.WantContent(t, b, "a", "oldnew")
			})
		})
	}
}

// A missing bucket is neither a missing object nor a deleted one.
func TestVanishedBucket(t *testing.T) {
	for _, bucket := range []string{"zonal", "regional"} {
		s, b := startAndOpen(t, bucket)
		s.DeleteBucket(bucket)
		backendtest.WantUnavailable(t, b, "a")
	}
}

// takeOver appends to an object of the zonal bucket as another client.
func takeOver(t *testing.T, s *gcstest.Server, name, p string) {
	t.Helper()
	ctx := deadline(t)
	client, err := storage.NewGRPCClient(ctx, append(s.ClientOptions(), storage.WithDisabledClientMetrics())...)
	require.NoError(t, err)
	defer client.Close()
	object := client.Bucket("zonal").Object(name)
	attrs, err := object.Attrs(ctx)
	require.NoError(t, err)
	w, _, err := object.Generation(attrs.Generation).NewWriterFromAppendableObject(ctx, nil)
	require.NoError(t, err)
	_, err = w.Write([]byte(p))
	require.NoError(t, err)
	require.NoError(t, w.Close())
}

// operations returns one call of each kind. w is the Writer of the object a.
func operations(b *gcs.Bucket, w backends.Writer) map[gcstest.Op]func(context.Context) error {
	return map[gcstest.Op]func(context.Context) error{
		gcstest.Create: func(ctx context.Context) error { _, err := b.Create(ctx, "b"); return err },
		gcstest.Append: func(ctx context.Context) error { return backendtest.Append(ctx, w, "x") },
		gcstest.Read:   func(ctx context.Context) error { return b.ReadAt(ctx, "a", make([]byte, 1), 0) },
		gcstest.Delete: func(ctx context.Context) error { _, err := b.Delete(ctx, []string{"a"}); return err },
		gcstest.List:   func(ctx context.Context) error { _, err := backendtest.Names(ctx, b, ""); return err },
	}
}

// If the service never responds, an operation fails at its deadline.
func TestSilence(t *testing.T) {
	s, b := startAndOpen(t, "zonal")
	w := backendtest.MustCreate(t, b, "a")
	for op, call := range operations(b, w) {
		s.Inject(op, silentBefore)
		done := make(chan error, 1)
		go func() { done <- call(backendtest.Within(t, 50*time.Millisecond)) }()
		select {
		case err := <-done:
			require.ErrorIs(t, err, context.DeadlineExceeded, "operation %d", op)
		case <-time.After(10 * time.Second):
			t.Fatalf("operation %d did not return when its ctx was done", op)
		}
	}
	backendtest.MustClose(t, w)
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
			s, b := startAndOpen(t, "regional")
			w := backendtest.MustCreate(t, b, "a")
			s.Inject(gcstest.Finalize, fault)
			backendtest.WantError(t, backendtest.Append(deadline(t), w, "x"), errAny)
			backendtest.MustClose(t, w)
			if fault.Applied {
				backendtest.WantContent(t, b, "a", "x")
			} else {
				require.ErrorIs(t, b.ReadAt(deadline(t), "a", nil, 0), backends.ErrNotFound)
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
				s, b := startAndOpen(t, bucket)
				w := backendtest.MustCreate(t, b, "a")
				want := random(2<<20 + 1000) // two messages
				backendtest.MustAppend(t, w, want)
				s.Inject(gcstest.Read, c.fault)
				got := make([]byte, len(want))
				backendtest.WantError(t, b.ReadAt(deadline(t), "a", got, 0), c.want)
				require.True(t, c.want != nil || string(got) == want, "wrong content")
				backendtest.MustClose(t, w)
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
			b := open(t, start(t, gcstest.Options{}), gcs.Options{Bucket: bucket, ClientOptions: []option.ClientOption{
				option.WithGRPCDialOption(grpc.WithChainStreamInterceptor(refuse)),
			}})
			backendtest.Put(t, b, "a", "x")
			refusals.Store(2)
			backendtest.WantContent(t, b, "a", "x")
			refusals.Store(1000)
			err := b.ReadAt(deadline(t), "a", make([]byte, 1), 0)
			backendtest.WantError(t, err, errAny)
			require.ErrorContains(t, err, "the service restarts")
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
var errAny = backendtest.ErrUnknown

func deadline(t testing.TB) context.Context { return backendtest.Within(t, 30*time.Second) }

// faultContext returns a shorter deadline for a silent service.
func faultContext(t testing.TB, fault gcstest.Fault) context.Context {
	if !fault.Silent {
		return deadline(t)
	}
	return backendtest.Within(t, 500*time.Millisecond)
}

func random(n int) string {
	p := make([]byte, n)
	_, _ = rand.Read(p) // It never fails.
	return string(p)
}
