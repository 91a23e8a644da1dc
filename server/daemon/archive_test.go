package daemon_test

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
)

// After a restart, the agent validates its checkpoint by fetching the last extent. If that failed for archived data,
// it would upload the whole log again.
func TestFetchFromArchive(t *testing.T) {
	archive := mem.New(mem.Options{})
	origin := time.Now().Add(-5 * time.Hour)
	id := frame.ObjectID{Broker: broker, Incarnation: uint32(origin.Sub(incarnation.Time(0)).Seconds())}
	id.ULID = ulid.MustNew(ulid.Timestamp(origin.Add(time.Minute)), ulid.DefaultEntropy())
	var r testDaemon
	var stored *frame.Frame
	s := start(t, func(o *daemon.Options) {
		o.Archive = archive
		for _, z := range o.Zones {
			r.zones = append(r.zones, z.Bucket)
		}
		stored = r.put(t, id)
		last := id // GC derives the minimum age of the first object from this one.
		last.ULID = ulid.MustNew(ulid.Timestamp(origin.Add(4*time.Hour)), ulid.DefaultEntropy())
		r.put(t, last)
	})
	extent, err := stored.Extent(id, 0).AppendBinary(nil)
	require.NoError(t, err)
	eventually(t, "the object has left the zones", func() bool {
		pass, gcErr := s.client.RunGC(t.Context(), &walbridgev1.RunGCRequest{})
		for gcErr == nil {
			_, gcErr = pass.Recv()
		}
		return errors.Is(gcErr, io.EOF) && !slices.ContainsFunc(r.zones, func(z backends.Bucket) bool {
			return z.ReadAt(t.Context(), id.Name(cluster), make([]byte, 1), 0) == nil
		})
	})
	e := stored.Index.GetEntries()[0]
	read := func(last int64) ([]byte, error) {
		stream, err := s.client.FetchLogSegment(t.Context(), &walbridgev1.FetchLogSegmentRequest{
			Extent: extent, Range: &walbridgev1.EntryRange{
				Entry:   &walbridgev1.EntryLocation{Position: e.GetPosition(), Length: e.GetLength()},
				TopicId: e.GetTopicId(), Partition: e.GetPartition(), EndPosition: 1 << 30,
				BaseOffset: e.GetBaseOffset(), LastOffset: last,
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
	if got := s.list(t, &walbridgev1.ListCombinedSegmentsRequest{}); len(got) != 2 || got[0] == id.Name(cluster) {
		t.Errorf("the archive is not listed: %q", got)
	}
}
