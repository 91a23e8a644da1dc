package gcs_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/grpc/codes"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/gcs"
	"github.com/walbridge/walbridge/backends/gcs/gcstest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// start starts a fake with a zonal bucket "zonal" and a regional bucket "regional".
func start(t testing.TB, o gcstest.Options) *gcstest.Server {
	t.Helper()
	o.Zonal, o.Regional = []string{"zonal"}, []string{"regional"}
	s, err := gcstest.Start(o)
	require.NoError(t, err)
	t.Cleanup(s.Stop)
	return s
}

// open opens a bucket of the fake, and closes it at the end of the test.
func open(t testing.TB, s *gcstest.Server, o gcs.Options) *gcs.Bucket {
	t.Helper()
	o.ClientOptions = append(s.ClientOptions(), o.ClientOptions...)
	b, err := gcs.Open(t.Context(), o)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, b.Close()) })
	return b
}

// startAndOpen starts a fake with the default options, and opens one of its buckets.
func startAndOpen(t testing.TB, bucket string) (*gcstest.Server, *gcs.Bucket) {
	t.Helper()
	s := start(t, gcstest.Options{})
	return s, open(t, s, gcs.Options{Bucket: bucket})
}

// closedLater leaves Close to the cleanup of open, which also runs after a skipped check.
type closedLater struct{ *gcs.Bucket }

func (closedLater) Close() error { return nil }

func TestConformance(t *testing.T) {
	for name, c := range map[string]struct {
		server gcstest.Options
		bucket gcs.Options
	}{
		"zonal":                    {bucket: gcs.Options{Bucket: "zonal"}},
		"zonal with prefix":        {gcstest.Options{SizeLag: time.Hour}, gcs.Options{Bucket: "zonal", Prefix: "a/b"}},
		"zonal, keeps unfinalized": {gcstest.Options{KeepUnfinalized: true}, gcs.Options{Bucket: "zonal"}},
		"regional":                 {bucket: gcs.Options{Bucket: "regional"}},
		"regional with prefix":     {bucket: gcs.Options{Bucket: "regional", Prefix: "a"}},
	} {
		if testing.Short() && name != "zonal with prefix" && name != "regional" {
			continue // The backends suite runs all variants.
		}
		t.Run(name, func(t *testing.T) {
			backendtest.Run(t, func(t *testing.T) backends.Bucket {
				return closedLater{open(t, start(t, c.server), c.bucket)}
			})
		})
	}
}

func TestListFailsIfItCannotTellWhetherAnObjectIsEmpty(t *testing.T) {
	s := start(t, gcstest.Options{SizeLag: time.Hour})
	b := open(t, s, gcs.Options{Bucket: "zonal"})
	backendtest.Put(t, b, "pins/1", "content")
	s.Inject(gcstest.Read, gcstest.Fault{Code: codes.PermissionDenied})
	names, err := backendtest.Names(t.Context(), b, "pins")
	require.ErrorIs(t, err, backends.ErrDenied)
	require.Empty(t, names)
}

// Twelve brokers' pins must be listed well within the quorum's timeout of 30 s, even if all are listed as empty.
func TestListMeasuresInParallel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slowReads := gcstest.Latency{Open: 53 * time.Millisecond}
		b := open(t, start(t, gcstest.Options{SizeLag: time.Hour, Latency: slowReads, InMemory: true}), gcs.Options{Bucket: "zonal"})
		want := map[string]int64{}
		for size := int64(1); size <= 12*25; size++ {
			name := fmt.Sprint("pins/", size)
			backendtest.Put(t, b, name, make([]byte, size))
			want[name] = size
		}
		start := time.Now()
		got := map[string]int64{}
		for o, err := range b.List(t.Context(), "pins") {
			require.NoError(t, err)
			got[o.Name] = o.Size
		}
		require.Equal(t, want, got)
		require.Less(t, time.Since(start), 2*time.Second)
	})
}

func TestNameRateIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, start(t, gcstest.Options{InMemory: true}), gcs.Options{Bucket: "regional"})
		backendtest.Put(t, b, "a", "1")
		_, err := b.Delete(t.Context(), []string{"a"})
		require.NoError(t, err)
		require.ErrorIs(t, backends.Write(t.Context(), b, "a", []byte("2")), backends.ErrThrottled)
		time.Sleep(time.Second)
		backendtest.Put(t, b, "a", "2")
	})
}

func TestFullQuota(t *testing.T) {
	b := open(t, start(t, gcstest.Options{Quota: 5}), gcs.Options{Bucket: "zonal"})
	backendtest.Put(t, b, "old", "12345")
	err := backends.Write(t.Context(), b, "rejected", []byte("6"))
	require.ErrorIs(t, err, backends.ErrThrottled)
	require.ErrorContains(t, err, "byte quota")

	_, err = b.Delete(t.Context(), []string{"old"})
	require.NoError(t, err)
	backendtest.Put(t, b, "new", "6")
}
