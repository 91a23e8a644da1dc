package daemon_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/frame"
)

// byMinute is a zone that can list only single minutes, like one with millions of objects a day.
type byMinute struct{ backends.Bucket }

func (b byMinute) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	if strings.Count(dir, "/") < 3 && !strings.HasSuffix(dir, "/incarnations") {
		return func(yield func(backends.Object, error) bool) {
			yield(backends.Object{}, fmt.Errorf("%s holds too many objects to be listed", dir))
		}
	}
	return b.Bucket.List(ctx, dir)
}

// An interrupted listing resumes at any object, and never holds more than the names of one minute.
func TestListByMinute(t *testing.T) {
	r := start(t, func(o *daemon.Options) {
		for i := range o.Zones {
			o.Zones[i].Bucket = byMinute{o.Zones[i].Bucket}
		}
	})
	began := time.Date(2026, 11, 30, 23, 58, 0, 0, time.UTC)
	var names []string
	for _, writer := range []frame.ObjectID{{Broker: 7, Incarnation: 1}, {Broker: 7, Incarnation: 12}, {Broker: 10, Incarnation: 3}} {
		for i := range 6 {
			id := writer
			id.ULID = ulid.MustNew(ulid.Timestamp(began.Add(time.Duration(i)*30*time.Second)), ulid.DefaultEntropy())
			r.put(t, id)
			names = append(names, id.Name(cluster))
		}
	}
	slices.Sort(names)
	if got := r.list(t, &walbridgev1.ListCombinedSegmentsRequest{}); !slices.Equal(got, names) {
		t.Fatalf("got %q, want %q", got, names)
	}
	for i, name := range names {
		if got := r.list(t, &walbridgev1.ListCombinedSegmentsRequest{StartAt: name}); !slices.Equal(got, names[i:]) {
			t.Errorf("from %s on: got %q, want %q", name, got, names[i:])
		}
	}
	broker := int32(7)
	minute := frame.WindowDir(cluster, 7, 12, began.Add(time.Minute))
	if got := r.list(t, &walbridgev1.ListCombinedSegmentsRequest{BrokerId: &broker, StartAt: minute}); !slices.Equal(got, names[14:]) {
		t.Errorf("from %s on: got %q, want %q", minute, got, names[14:])
	}
}

// put stores an object with one frame in every zone.
func (r *running) put(t *testing.T, id frame.ObjectID) {
	t.Helper()
	s := section(100)
	entry := header(s).Entries[0]
	entry.Crc32C = backends.Checksum(s)
	f, err := frame.Encode(frame.Identity{ClusterID: cluster, BrokerID: id.Broker, Incarnation: id.Incarnation},
		[]frame.Section{{Entry: entry, Chunks: [][]byte{s}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, zone := range r.zones {
		if err := backends.Write(t.Context(), zone, id.Name(cluster), f.Bytes); err != nil {
			t.Fatal(err)
		}
	}
}

// list returns the names of the objects in the order of the listing.
func (r *running) list(t *testing.T, req *walbridgev1.ListCombinedSegmentsRequest) (names []string) {
	t.Helper()
	stream, err := r.client.ListCombinedSegments(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return names
		}
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, m.GetObject())
	}
}
