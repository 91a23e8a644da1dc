package daemon_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/integration/harness/await"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
)

// An agent checks after a restart whether the last section of a log is still stored, by its extent. Without it, the agent would upload
// the log from its start.
func TestAnExtentIsServedFromTheArchive(t *testing.T) {
	archive := mem.New(mem.Options{})
	began := time.Now().Add(-5 * time.Hour)
	id := frame.ObjectID{Broker: broker, Incarnation: uint32(began.Sub(incarnation.Time(0)).Seconds())}
	id.ULID = ulid.MustNew(ulid.Timestamp(began.Add(time.Minute)), ulid.DefaultEntropy())
	var r running
	s := start(t, func(o *daemon.Options) {
		o.Archive = archive
		for _, z := range o.Zones {
			r.zones = append(r.zones, z.Bucket)
		}
		r.put(t, id)
		last := id // What the next start knows of how old the other is.
		last.ULID = ulid.MustNew(ulid.Timestamp(began.Add(4*time.Hour)), ulid.DefaultEntropy())
		r.put(t, last)
	})
	stream, err := s.client.ListCombinedSegments(t.Context(), &walbridgev1.ListCombinedSegmentsRequest{})
	var stored *walbridgev1.ListCombinedSegmentsResponse
	for err == nil && stored.GetObject() != id.Name(cluster) { // The archive may have it already.
		stored, err = stream.Recv()
	}
	if err != nil {
		t.Fatal(err)
	}
	err = await.Until(t.Context(), 10*time.Second, "the zones are empty", func(ctx context.Context) error {
		sweeps, err := s.client.RunGC(ctx, &walbridgev1.RunGCRequest{})
		for err == nil {
			_, err = sweeps.Recv()
		}
		if !errors.Is(err, io.EOF) {
			return err
		}
		for _, z := range r.zones {
			if err := z.ReadAt(ctx, id.Name(cluster), make([]byte, 1), 0); err == nil {
				return errors.New("a zone has the object")
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	e := stored.GetIndex().GetEntries()[0]
	read := func(last int64) ([]byte, error) {
		stream, err := s.client.FetchLogSegment(t.Context(), &walbridgev1.FetchLogSegmentRequest{
			Extent: stored.GetExtent(), Range: &walbridgev1.EntryRange{
				Entry:   &walbridgev1.EntryLocation{Position: e.GetPosition(), Length: e.GetLength()},
				TopicId: e.GetTopicId(), Partition: e.GetPartition(), EndPosition: 1 << 30, BaseOffset: e.GetBaseOffset(), LastOffset: last,
			},
		})
		var all []byte
		for err == nil {
			var m *walbridgev1.FetchLogSegmentResponse
			m, err = stream.Recv()
			all = append(all, m.GetChunk()...)
		}
		return all, err
	}
	if got, err := read(e.GetLastOffset()); !errors.Is(err, io.EOF) || !bytes.Equal(got, section(100)) {
		t.Errorf("got %d bytes, %v", len(got), err)
	}
	if _, err := read(e.GetLastOffset() + 1); status.Code(err) != codes.NotFound {
		t.Errorf("offsets that were never stored: %v", err)
	}
	if got := s.list(t, &walbridgev1.ListCombinedSegmentsRequest{}); len(got) != 2 || got[0] == stored.GetObject() {
		t.Errorf("the archive is not listed: %q", got)
	}
}
