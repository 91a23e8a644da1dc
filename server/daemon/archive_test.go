package daemon_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/rpc/agenttest"
)

// After a restart, the agent validates its checkpoint by fetching the last extent. If that failed for archived data,
// it would upload the whole log again.
func TestFetchFromArchive(t *testing.T) {
	origin := time.Now().Add(-5 * time.Hour)
	id := objectAt(origin, time.Minute)
	var stored *frame.Frame
	r := start(t, func(o *daemon.Options) {
		o.Archive = mem.New(mem.Options{})
		stored = beforeStart(o).put(t, id)
		beforeStart(o).put(t, objectAt(origin, 4*time.Hour)) // GC derives the first object's minimum age from this one.
	})
	extent, err := stored.Extent(id, 0).AppendBinary(nil)
	require.NoError(t, err)
	eventually(t, "the object has left the zones", func() bool {
		_, gcErr := receiveAll(r.client.RunGC(t.Context(), &walbridgev1.RunGCRequest{}))
		return gcErr == nil && !slices.ContainsFunc(r.zones, func(z backends.Bucket) bool {
			return z.ReadAt(t.Context(), id.Name(cluster), make([]byte, 1), 0) == nil
		})
	})
	e := stored.Index.GetEntries()[0]
	rng := &walbridgev1.SectionRange{
		Position: e.GetPosition(), Length: e.GetLength(), TopicId: e.GetTopicId(), Partition: e.GetPartition(),
		BaseOffset: e.GetBaseOffset(), LastOffset: e.GetLastOffset(),
	}
	got, err := r.client.Fetch(t.Context(), agenttest.Whole(extent, rng))
	require.NoError(t, err)
	require.Equal(t, section(100), got)
	rng.LastOffset++
	_, err = r.client.Fetch(t.Context(), agenttest.Whole(extent, rng))
	require.Equal(t, codes.NotFound, status.Code(err), "offsets that were never stored: %v", err)
	names := r.list(t, &walbridgev1.ListFramesRequest{})
	require.Len(t, names, 2)
	require.NotEqual(t, id.Name(cluster), names[0], "the archive is not listed")
}
