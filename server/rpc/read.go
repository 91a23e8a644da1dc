package rpc

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc"

	"github.com/walbridge/walbridge/backends"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/catalog"
	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/fetch"
	"github.com/walbridge/walbridge/server/frame"
)

// chunkBytes is the size of response chunks: large enough that the overhead per message is small, small enough that a
// slow client holds little memory.
const chunkBytes = 256 << 10

// FetchLogSegment streams a range of one entry.
func (s *Service) FetchLogSegment(r *walbridgev1.FetchLogSegmentRequest,
	stream grpc.ServerStreamingServer[walbridgev1.FetchLogSegmentResponse],
) error {
	send := func(_ int, chunk []byte) error {
		return stream.Send(&walbridgev1.FetchLogSegmentResponse{Chunk: chunk, Crc32C: backends.Checksum(chunk)})
	}
	err := s.read(stream.Context(), r.GetExtent(), r.GetRange(), send)
	if errors.Is(err, backends.ErrNotFound) && s.opts.HasArchive && len(r.GetRange().GetTopicId()) == len(catalog.TopicID{}) {
		err = s.readArchived(stream.Context(), r, send)
	}
	return toStatus(err)
}

// readArchived reads record batches that are not where their extent says any more. Few are read at once: each may be a part of a large
// section.
func (s *Service) readArchived(ctx context.Context, r *walbridgev1.FetchLogSegmentRequest, send func(i int, chunk []byte) error) error {
	if err := take(ctx, s.archived); err != nil {
		return err
	}
	defer func() { <-s.archived }()
	x, err := frame.ParseExtent(r.GetExtent())
	if err != nil {
		return err
	}
	e := r.GetRange()
	b, err := catalog.FindBatches(ctx, s.opts.Bucket, x.Object.Name(s.opts.ClusterID), catalog.TopicID(e.GetTopicId()), e.GetPartition(),
		storedlog.Range{First: e.GetBaseOffset(), Last: e.GetLastOffset()}, int64(e.GetEntry().GetLength()))
	if err != nil {
		return err
	}
	off, n, err := fetch.Range(int64(len(b)), e.GetStartPosition(), e.GetEndPosition())
	if err != nil {
		return err
	}
	return inChunks(0, b[off:off+n], send)
}

func (s *Service) read(ctx context.Context, extent []byte, r *walbridgev1.EntryRange, send func(i int, chunk []byte) error) error {
	x, err := frame.ParseExtent(extent)
	if err != nil {
		return fmt.Errorf("%w: extent: %w", errInvalid, err)
	}
	if r == nil {
		return fmt.Errorf("%w: no range", errInvalid)
	}
	f, err := s.opts.Frames.Frame(ctx, x)
	if err != nil {
		return err
	}
	part, err := fetch.Slice(f, fetch.EntryRange{
		Position: r.GetEntry().GetPosition(), Length: r.GetEntry().GetLength(),
		TopicID: r.GetTopicId(), Partition: r.GetPartition(),
		Start: r.GetStartPosition(), End: r.GetEndPosition(),
	})
	if err != nil {
		return err
	}
	return inChunks(0, part, send)
}

func inChunks(i int, part []byte, send func(i int, chunk []byte) error) error {
	for chunk := range slices.Chunk(part, chunkBytes) {
		if err := send(i, chunk); err != nil {
			return err
		}
	}
	return nil
}
