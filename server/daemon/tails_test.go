package daemon_test

import (
	"cmp"
	"errors"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/format/frame"
)

// tail is the result of ReadTails for one log.
type tail struct {
	batches   []byte
	last      *walbridgev1.ReadTailsResponse
	truncated bool
}

// tails recovers logs of consecutive partitions, which start at offset 100 by default.
func (r *testDaemon) tails(t *testing.T, logs ...*walbridgev1.LocalLog) []tail {
	t.Helper()
	for i, l := range logs {
		l.TopicId, l.Partition, l.BrokerEpoch = id16, int32(i), cmp.Or(l.BrokerEpoch, 9)
		l.StartOffset = cmp.Or(l.StartOffset, 100)
		if l.EndOffset = max(l.EndOffset, l.StartOffset); l.EndOffset > l.StartOffset {
			l.Lineage = []*framev1.EpochStart{{Epoch: 4, StartOffset: 50}}
		}
	}
	stream, err := r.client.ReadTails(t.Context(),
		&walbridgev1.ReadTailsRequest{ClusterId: cluster, BrokerId: broker, Logs: logs})
	require.NoError(t, err)
	got := make([]tail, len(logs))
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return got
		}
		require.NoError(t, err)
		before := got[m.GetLog()]
		got[m.GetLog()] = tail{append(before.batches, m.GetChunk()...), m, before.truncated || m.StartOffset != nil}
	}
}

func TestReadTails(t *testing.T) {
	r, s := start(t, nil), section(100)
	recoverLog := func(l *walbridgev1.LocalLog) tail { return r.tails(t, l)[0] }
	require.True(t, recoverLog(&walbridgev1.LocalLog{LeaderEpoch: 4, BrokerEpoch: 8}).last.GetDone())
	h := header(s)
	h.Entries[0].BrokerEpoch = 8
	stored, err := r.copySections(t.Context(), h, 100, s)
	require.NoError(t, err)

	got := recoverLog(&walbridgev1.LocalLog{LeaderEpoch: 6})
	require.Equal(t, s, got.batches, "empty log")
	require.True(t, got.last.GetDone())
	_, err = r.copySections(t.Context(), h, 100, s)
	wantError(t, err, codes.Aborted, "STALE_LEADER")

	got = recoverLog(&walbridgev1.LocalLog{LeaderEpoch: 7, EndOffset: 110})
	require.Empty(t, got.batches, "complete log")
	require.EqualValues(t, 109, got.last.GetDurable()[0].GetLast())
	require.Contains(t, recoverLog(&walbridgev1.LocalLog{LeaderEpoch: 6}).last.GetError(), "leader epoch 7")

	checkpoint := &walbridgev1.UploadCheckpoint{
		LeaderEpoch: 4, BrokerEpoch: 8, EndOffset: 110, MatchingEndOffset: 100, Extent: stored.GetExtent(),
	}
	require.Equal(t, s, recoverLog(&walbridgev1.LocalLog{LeaderEpoch: 8, Checkpoint: checkpoint}).batches)

	// Offsets 110 to 119 are committed, but the disk is lost before they are uploaded.
	got = recoverLog(&walbridgev1.LocalLog{LeaderEpoch: 9, EndOffset: 120, HighWatermark: 120})
	require.True(t, got.last.GetDone())
	got = recoverLog(&walbridgev1.LocalLog{LeaderEpoch: 10})
	require.True(t, got.last.GetDataLoss())
	require.Contains(t, got.last.GetError(), "offsets 110 to 119")
	require.Equal(t, s, recoverLog(&walbridgev1.LocalLog{LeaderEpoch: 10, AcceptLoss: true}).batches)
	require.True(t, recoverLog(&walbridgev1.LocalLog{LeaderEpoch: 11}).last.GetDone(), "the acceptance is stored")
}

// Once durable acks have ended, only the leader's disk has the whole log.
func TestReadTailsAfterRelease(t *testing.T) {
	r, s := start(t, nil), section(100)
	recoverLog := func(l *walbridgev1.LocalLog) tail { return r.tails(t, l)[0] }
	newDisk := func(epoch int32) tail {
		return recoverLog(&walbridgev1.LocalLog{LeaderEpoch: epoch, Release: true, OnlyIfClaimed: true})
	}
	require.True(t, newDisk(9).last.GetDone(), "the partition has never had durable acks")
	require.True(t, recoverLog(&walbridgev1.LocalLog{LeaderEpoch: 4}).last.GetDone(), "that check has fenced nothing")
	h := header(s)
	h.Entries[0].BrokerEpoch = 9
	_, err := r.copySections(t.Context(), h, 100, s)
	require.NoError(t, err)

	require.Equal(t, s, newDisk(5).batches, "the topic was deselected while its broker was down")
	require.Empty(t, newDisk(6).batches, "durable acks have ended")
	require.True(t, recoverLog(&walbridgev1.LocalLog{LeaderEpoch: 7, EndOffset: 110}).last.GetDone())
	require.Equal(t, s, newDisk(8).batches, "they had begun again")

	got := recoverLog(&walbridgev1.LocalLog{LeaderEpoch: 10, HasStaleReplica: true, StaleReplicaLacksDurableAcks: true})
	require.True(t, got.last.GetDataLoss())
	require.Contains(t, got.last.GetError(), "offsets 110 to 110 (and possibly later ones")
}

// An accepted gap in the middle of a log must never be taken for an upload that was in flight, which would end the log.
func TestReadTailsAfterAcceptedGap(t *testing.T) {
	r, s := start(t, nil), section(100)
	recoverLog := func(l *walbridgev1.LocalLog) tail { return r.tails(t, l)[0] }
	require.True(t, recoverLog(&walbridgev1.LocalLog{LeaderEpoch: 4, EndOffset: 110, HighWatermark: 110}).last.GetDone())
	h := header(s)
	h.Entries[0].LogStartOffset, h.Entries[0].BrokerEpoch = 60, 9 // Offsets 60 to 99 are not backfilled yet.
	_, err := r.copySections(t.Context(), h, 100, s)
	require.NoError(t, err)

	emptyLog := func(epoch int32, accept bool) tail {
		return recoverLog(&walbridgev1.LocalLog{LeaderEpoch: epoch, StartOffset: 60, AcceptLoss: accept})
	}
	require.Contains(t, emptyLog(7, false).last.GetError(), "offsets 60 to 99")
	require.Equal(t, s, emptyLog(7, true).batches)
	require.Equal(t, s, emptyLog(7, true).batches, "the recovery is retried")
	require.Contains(t, emptyLog(9, false).last.GetError(), "offsets 60 to 99", "the disk is lost again")
}

// The repair of a gap must not truncate acknowledged local records that the buckets cannot replace.
func TestReadTailsKeepsIrreplaceableRecords(t *testing.T) {
	for name, tc := range map[string]struct {
		end     int64
		corrupt bool
		lost    string
	}{
		"not stored": {end: 120, lost: "offsets 110 to 119"},
		"corrupt":    {end: 110, corrupt: true, lost: "offsets 100 to 109"},
	} {
		t.Run(name, func(t *testing.T) {
			r, s := start(t, nil), section(100)
			resp, err := r.copySections(t.Context(), header(s), 100, s)
			require.NoError(t, err)
			if tc.corrupt {
				r.corrupt(t, resp.GetExtent(), len(r.zones))
			}
			recoverLog := func(epoch int32, accept bool) tail {
				return r.tails(t, &walbridgev1.LocalLog{
					LeaderEpoch: epoch, EndOffset: tc.end, AcceptLoss: accept,
					Gaps: []*walbridgev1.OffsetRange{{First: 100, Last: 104}},
				})[0]
			}
			for _, epoch := range []int32{6, 6, 8} {
				got := recoverLog(epoch, false)
				require.False(t, got.truncated, "epoch %d", epoch)
				require.True(t, got.last.GetDataLoss())
				require.Contains(t, got.last.GetError(), tc.lost)
			}
			got := recoverLog(8, true)
			require.True(t, got.truncated && got.last.GetDone(), "%v", got.last)
		})
	}
}

// corrupt damages the last section of an object's only frame in the first n zones.
func (r *testDaemon) corrupt(t *testing.T, encodedExtent []byte, n int) {
	t.Helper()
	extent, err := frame.ParseExtent(encodedExtent)
	require.NoError(t, err)
	name := extent.Object.Name(cluster)
	for _, zone := range r.zones[:n] {
		object := make([]byte, extent.Length)
		eventually(t, "the zone has the frame", func() bool { return zone.ReadAt(t.Context(), name, object, 0) == nil })
		_, err = zone.Delete(t.Context(), []string{name})
		require.NoError(t, err)
		require.NoError(t, backends.Write(t.Context(), zone, name, flipLastBit(object)))
	}
}

// If the only intact replica of a section is unreachable, ReadTails fails only for that log.
func TestReadTailsIsolatesFailures(t *testing.T) {
	r := start(t, nil)
	s := section(100)
	resp, err := r.copySections(t.Context(), header(s, s), 100, s, s)
	require.NoError(t, err)
	r.corrupt(t, resp.GetExtent(), 2)
	r.plans[2].Set(faulty.Faults{Fail: 1}, faulty.Read)
	got := r.tails(t, &walbridgev1.LocalLog{LeaderEpoch: 6}, &walbridgev1.LocalLog{LeaderEpoch: 6})
	require.Equal(t, s, got[0].batches)
	require.True(t, got[0].last.GetDone())
	require.Empty(t, got[1].batches)
	require.NotEmpty(t, got[1].last.GetError())
	require.False(t, got[1].last.GetDataLoss())
}
