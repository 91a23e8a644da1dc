package daemon_test

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/test/bufconn"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/latency"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/format/frame"
)

// incarnationEpoch is the time from which incarnation numbers count seconds.
var incarnationEpoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// windowOnlyBucket rejects listings broader than one window, which could return millions of objects.
type windowOnlyBucket struct{ backends.Bucket }

func (b windowOnlyBucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	if strings.Count(dir, "/") < 3 && !strings.HasSuffix(dir, "/incarnations") && !strings.HasSuffix(dir, "/pins") {
		return func(yield func(backends.Object, error) bool) {
			yield(backends.Object{}, fmt.Errorf("%s spans more than one window", dir))
		}
	}
	return b.Bucket.List(ctx, dir)
}

// A listing can resume at any object and loads one window at a time.
func TestListResumes(t *testing.T) {
	r := start(t, func(o *daemon.Options) {
		for i := range o.Zones {
			o.Zones[i].Bucket = windowOnlyBucket{o.Zones[i].Bucket}
		}
	})
	origin := time.Date(2026, 11, 30, 23, 58, 0, 0, time.UTC)
	var names []string
	for _, writer := range []frame.ObjectID{
		{Broker: 7, Incarnation: 1}, {Broker: 7, Incarnation: 12}, {Broker: 10, Incarnation: 3},
	} {
		for i := range 6 {
			id := writer
			id.ULID = ulid.MustNewDefault(origin.Add(time.Duration(i) * 30 * time.Second))
			r.put(t, id)
			names = append(names, id.Name(cluster))
		}
	}
	slices.Sort(names)
	require.Equal(t, names, r.list(t, &walbridgev1.ListFramesRequest{}))
	for i, name := range names {
		require.Equal(t, names[i:], r.list(t, &walbridgev1.ListFramesRequest{StartAt: name}))
	}
	broker := int32(7)
	window := frame.WindowDir(cluster, 7, 12, origin.Add(time.Minute))
	got := r.list(t, &walbridgev1.ListFramesRequest{BrokerId: &broker, StartAt: window})
	require.Equal(t, names[14:], got)
}

// objectAt names an object that was opened some time after the start of its incarnation.
func objectAt(started time.Time, after time.Duration) frame.ObjectID {
	return frame.ObjectID{
		Broker: broker, Incarnation: uint32(started.Sub(incarnationEpoch).Seconds()),
		ULID: ulid.MustNewDefault(started.Add(after)),
	}
}

// beforeStart gives access to the zones of a daemon that has not started yet.
func beforeStart(o *daemon.Options) *testDaemon {
	r := &testDaemon{}
	for _, z := range o.Zones {
		r.zones = append(r.zones, z.Bucket)
	}
	return r
}

// put stores an object with one frame in every zone.
func (r *testDaemon) put(t *testing.T, id frame.ObjectID) *frame.Frame {
	t.Helper()
	s := section(100)
	entry := header(s).Entries[0]
	entry.Crc32C = backends.Checksum(s)
	f, err := frame.Encode(frame.Identity{ClusterID: cluster, BrokerID: id.Broker, Incarnation: id.Incarnation},
		[]frame.Section{{Entry: entry, Chunks: [][]byte{s}}})
	require.NoError(t, err)
	for _, zone := range r.zones {
		require.NoError(t, backends.Write(t.Context(), zone, id.Name(cluster), f.Bytes))
	}
	return f
}

// list returns the names of the objects in the order of the listing.
func (r *testDaemon) list(t *testing.T, req *walbridgev1.ListFramesRequest) (names []string) {
	t.Helper()
	for _, m := range r.listFrames(t, req) {
		names = append(names, m.GetObject())
	}
	return names
}

func (r *testDaemon) listFrames(t *testing.T, req *walbridgev1.ListFramesRequest) (
	frames []*walbridgev1.ListFramesResponse,
) {
	t.Helper()
	frames, err := receiveAll(r.client.ListFrames(t.Context(), req))
	require.NoError(t, err)
	return frames
}

// A broker writes hundreds of objects a minute, so a listing that read one at a time would hardly keep up with it.
func TestListReadsSeveralObjectsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const objects = 200
		r := startOn(t, bufconn.Listen(1<<20), func(o *daemon.Options) {
			for i := range o.Zones {
				o.Zones[i].Bucket = catalogtest.NewModeledBucket(latency.Standard)
			}
		})
		var names []string
		for range objects {
			resp := r.upload(t)
			extent, err := frame.ParseExtent(resp.GetLocation())
			require.NoError(t, err)
			names = append(names, extent.Object.Name(cluster))
		}
		slices.Sort(names)
		start := time.Now()
		require.Equal(t, names, r.list(t, &walbridgev1.ListFramesRequest{}))
		t.Logf("%d objects took %v", objects, time.Since(start))
		require.Less(t, time.Since(start), objects*10*time.Millisecond)
	})
}
