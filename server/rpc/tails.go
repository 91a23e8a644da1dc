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

// ReadTails streams the stored records that are missing from the ends of the broker's local logs.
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
	// Without a checkpoint, objects of earlier incarnations are retained.
	retainedBefore := uint32(0)
	if oldest == nil {
		store := s.store.Load()
		if store == nil {
			return errNotReady // Responding now would make the agent upload everything again.
		}
		retainedBefore = store.Incarnation
	}
	type partition struct {
		topic  catalog.TopicID
		number int32
	}
	requested := map[partition]int{}
	for i, l := range r.GetLogs() {
		if len(l.GetTopicId()) != len(catalog.TopicID{}) {
			return fmt.Errorf("%w: logs[%d].topic_id has %d bytes, want 16", errInvalid, i, len(l.GetTopicId()))
		}
		requested[partition{catalog.TopicID(l.GetTopicId()), l.GetPartition()}] = i
	}
	stopKeepalive := startKeepalive(stream)
	defer stopKeepalive()
	if err := acquire(stream.Context(), s.listSlots); err != nil {
		return err
	}
	defer func() { <-s.listSlots }()
	cat := catalog.New(s.Identity().ClusterID, s.broker.Bucket, true, func(e *framev1.Entry) bool {
		_, ok := requested[partition{catalog.TopicID(e.GetTopicId()), e.GetPartition()}]
		return ok
	})
	if err := cat.ReadSince(stream.Context(), s.Identity().BrokerID, oldest, s.opts.MaxOpenTime); err != nil {
		return err
	}
	if cat.Corrupt > 0 {
		s.opts.Logger.Warn("possible data loss: RF=1 objects are corrupt in all buckets",
			"objects", cat.Corrupt, "first", cat.Problems[0].Object, "err", cat.Problems[0].Error)
	}
	stopKeepalive()
	var lastErr error
	failures := 0
	for _, l := range cat.Logs() {
		i := requested[partition{l.TopicID, l.ID}]
		if failures < maxTailFailures {
			err := s.sendTail(stream, i, r.GetLogs()[i], &l, retainedBefore)
			if err == nil {
				failures = 0
				continue
			}
			lastErr = fmt.Errorf("tail of %s: %w", l, err)
			failures++
		}
		if err := stream.Send(&walbridgev1.ReadTailsResponse{Log: uint32(i), Error: lastErr.Error()}); err != nil {
			return err
		}
	}
	return nil
}

// maxTailFailures is the number of consecutive failures after which the remaining logs fail immediately. Each attempt
// takes seconds, and the likely cause is a bucket outage.
const maxTailFailures = 10

const keepaliveInterval = 10 * time.Second

// startKeepalive sends keepalives until stop is called. stop is idempotent.
func startKeepalive(stream tailsStream) (stop func()) {
	ctx, cancel := context.WithCancel(stream.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case <-time.After(keepaliveInterval):
				_ = stream.Send(&walbridgev1.ReadTailsResponse{Keepalive: true}) // A failed Send ends the RPC.
			case <-ctx.Done():
				return
			}
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// sendTail sends the missing tail of the i-th log. If all of its sections belong to incarnations below retainedBefore,
// it also sends the durable end offset, below which the agent need not upload again.
func (s *Service) sendTail(
	stream tailsStream, i int, local *walbridgev1.LocalLog, stored *catalog.Log, retainedBefore uint32,
) error {
	var epochs []storedlog.Epoch
	for _, e := range local.GetLineage() {
		epochs = append(epochs, storedlog.Epoch{Epoch: e.GetEpoch(), Start: e.GetStartOffset()})
	}
	from, parts, same := stored.Tail(epochs, local.GetEndOffset())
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
	err := stored.ReadTail(stream.Context(), s.broker.Bucket, parts, func(m catalog.Gap) {
		s.opts.Logger.Error("data loss: records of an RF=1 partition are corrupt in all buckets",
			"partition", stored.String(), "first_offset", m.First, "last_offset", m.Last, "err", m.Reason)
	}, func(batches []byte) error { return sendChunks(batches, send) })
	if err != nil || !same {
		return err
	}
	if to := stored.DurableEnd(local.GetStartOffset(), retainedBefore); to > local.GetStartOffset() {
		return stream.Send(&walbridgev1.ReadTailsResponse{Log: uint32(i), StartOffset: &from, DurableEndOffset: to})
	}
	return nil
}
