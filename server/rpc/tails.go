package rpc

import (
	"context"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/catalog"
	"github.com/walbridge/walbridge/server/catalog/storedlog"
)

type tailsStream = grpc.ServerStreamingServer[walbridgev1.ReadTailsResponse]

// ReadTails streams what the broker's logs lack at their ends.
func (s *Service) ReadTails(r *walbridgev1.ReadTailsRequest, stream tailsStream) error {
	return toStatus(s.readTails(r, stream))
}

func (s *Service) readTails(r *walbridgev1.ReadTailsRequest, stream tailsStream) error {
	if err := s.checkIdentity("tail read", r.GetClusterId(), r.GetBrokerId()); err != nil {
		return err
	}
	oldest, err := s.parseObject("oldest_extent", r.GetOldestExtent())
	if err != nil {
		return err
	}
	// What earlier starts stored stays if the agent remembers nothing of it.
	stays := uint32(0)
	if oldest == nil {
		store := s.store.Load()
		if store == nil {
			return errWaiting // Or everything would be uploaded again.
		}
		stays = store.Incarnation
	}
	type partition struct {
		topic  catalog.TopicID
		number int32
	}
	asked := map[partition]int{}
	for i, l := range r.GetLogs() {
		if len(l.GetTopicId()) != len(catalog.TopicID{}) {
			return fmt.Errorf("%w: logs[%d].topic_id has %d bytes, want 16", errInvalid, i, len(l.GetTopicId()))
		}
		asked[partition{catalog.TopicID(l.GetTopicId()), l.GetPartition()}] = i
	}
	looked := looking(stream)
	defer looked()
	if err := take(stream.Context(), s.listing); err != nil {
		return err
	}
	defer func() { <-s.listing }()
	cat := catalog.New(s.opts.ClusterID, s.opts.Bucket, true, func(e *framev1.Entry) bool {
		_, ok := asked[partition{catalog.TopicID(e.GetTopicId()), e.GetPartition()}]
		return ok
	})
	if err := cat.ReadSince(stream.Context(), s.opts.BrokerID, oldest, s.opts.MaxOpenTime); err != nil {
		return err
	}
	if cat.Corrupt > 0 {
		s.opts.Logger.Warn("possible data loss: RF=1 objects are corrupt in all buckets",
			"objects", cat.Corrupt, "first", cat.Problems[0].Object, "err", cat.Problems[0].Error)
	}
	looked()
	var problem error
	inRow := 0
	for _, l := range cat.Logs() {
		i := asked[partition{l.TopicID, l.ID}]
		if inRow < maxUnreadTails {
			err := s.sendTail(stream, i, r.GetLogs()[i], &l, stays)
			if err == nil {
				inRow = 0
				continue
			}
			problem = fmt.Errorf("tail of %s: %w", l, err)
			inRow++
		}
		if err := stream.Send(&walbridgev1.ReadTailsResponse{Log: uint32(i), Error: problem.Error()}); err != nil {
			return err
		}
	}
	return nil
}

// maxUnreadTails is how many logs in a row may be unreadable before no others are tried: each takes some seconds, and the zones may be the
// reason.
const maxUnreadTails = 10

// lookingEvery is how often the agent hears that the daemon still looks for the tails.
const lookingEvery = 10 * time.Second

// looking says so until the returned function is called.
func looking(stream tailsStream) (done func()) {
	ctx, cancel := context.WithCancel(stream.Context())
	var saying sync.WaitGroup
	saying.Go(func() {
		for {
			select {
			case <-time.After(lookingEvery):
				_ = stream.Send(&walbridgev1.ReadTailsResponse{Keepalive: true}) // If that fails, the call ends.
			case <-ctx.Done():
				return
			}
		}
	})
	return func() {
		cancel()
		saying.Wait()
	}
}

// sendTail sends what the i-th log lacks. It also says how much of the log needs no upload, if only incarnations before stays have stored
// some of it.
func (s *Service) sendTail(stream tailsStream, i int, local *walbridgev1.LocalLog, stored *catalog.Log, stays uint32) error {
	var lineage []storedlog.Epoch
	for _, e := range local.GetLineage() {
		lineage = append(lineage, storedlog.Epoch{Epoch: e.GetEpoch(), Start: e.GetStartOffset()})
	}
	from, parts, same := stored.Tail(lineage, local.GetEndOffset())
	send := func(chunk []byte) error {
		return stream.Send(&walbridgev1.ReadTailsResponse{
			Log: uint32(i), StartOffset: &from, Chunk: chunk, Crc32C: backends.Checksum(chunk),
		})
	}
	if from < local.GetEndOffset() {
		if err := send(nil); err != nil {
			return err
		}
	}
	err := stored.ReadTail(stream.Context(), s.opts.Bucket, parts, func(m catalog.Gap) {
		s.opts.Logger.Error("data loss: records of an RF=1 partition are corrupt in all buckets", "partition", stored.String(),
			"first_offset", m.First, "last_offset", m.Last, "err", m.Reason)
	}, func(batches []byte) error { return sendChunks(batches, send) })
	if err != nil || !same {
		return err
	}
	if to := stored.DurableEnd(local.GetStartOffset(), stays); to > local.GetStartOffset() {
		return stream.Send(&walbridgev1.ReadTailsResponse{Log: uint32(i), StartOffset: &from, DurableEndOffset: to})
	}
	return nil
}
