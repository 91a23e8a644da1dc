package rpc

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"google.golang.org/grpc"

	"github.com/walbridge/walbridge/backends"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/relay/pointer"
)

const (
	// maxFetchBytes limits the total length of the sections in one fetch.
	maxFetchBytes = 256 << 20
	// chunkBytes is the size of the backup's chunks. It balances per-message overhead against the memory held by slow clients.
	chunkBytes = 256 << 10
)

type fetchStream = grpc.ServerStreamingServer[walbridgev1.FetchLogSegmentResponse]

// FetchLogSegment streams a byte range of some sections. It reads and verifies whole sections, the smallest unit that has a
// checksum. The locations determine whether the relay or the backup has them.
func (s *Service) FetchLogSegment(r *walbridgev1.FetchLogSegmentRequest, stream fetchStream) error {
	if err := checkFetch(r); err != nil {
		return toStatus(fmt.Errorf("%w: %w", errInvalid, err))
	}
	if len(r.GetSections()) == 0 {
		return nil
	}
	if pointer.IsObject(r.GetLocations()[0]) {
		return toStatus(s.fetchRelayed(r, stream))
	}
	return toStatus(withReadLimits(stream.Context(), func(ctx context.Context) error { return s.fetchBackup(ctx, r, stream) }))
}

// checkFetch validates the parts of a request that do not depend on its locations.
func checkFetch(r *walbridgev1.FetchLogSegmentRequest) error {
	if r.GetStartPosition() < 0 {
		return fmt.Errorf("start_position is %d, want 0 or more", r.GetStartPosition())
	}
	if r.EndPosition != nil && r.GetEndPosition() < r.GetStartPosition() {
		return fmt.Errorf("%d to %d ends before it starts", r.GetStartPosition(), r.GetEndPosition())
	}
	totalBytes := 0
	for i, section := range r.GetSections() {
		totalBytes += int(section.GetLength())
		if int(section.GetLocationIndex()) >= len(r.GetLocations()) || section.GetLength() == 0 || totalBytes > maxFetchBytes {
			return fmt.Errorf("sections[%d] needs a location below %d and a positive length; the total may be %d bytes",
				i, len(r.GetLocations()), maxFetchBytes)
		}
	}
	return nil
}

// byteRange selects the requested bytes of the sections, which must be passed to [byteRange.next] in order.
type byteRange struct {
	// start and end are inclusive. As in Kafka's RemoteStorageManager, end may lie beyond the sections, but start may not.
	start, end int64
	// passed is the length of the sections so far.
	passed int64
}

func requestedRange(r *walbridgev1.FetchLogSegmentRequest) byteRange {
	if r.EndPosition == nil {
		return byteRange{start: r.GetStartPosition(), end: math.MaxInt64}
	}
	return byteRange{start: r.GetStartPosition(), end: r.GetEndPosition()}
}

// next returns the requested part of the next section, which may be empty.
func (b *byteRange) next(section []byte) []byte {
	first := max(b.start-b.passed, 0)
	last := min(b.end-b.passed, int64(len(section))-1)
	b.passed += int64(len(section))
	if first > last {
		return nil
	}
	return section[first : last+1]
}

// finish fails if the range starts beyond all sections.
func (b *byteRange) finish() error {
	if b.start >= b.passed {
		return fmt.Errorf("%w: start position is %d, but the sections have %d bytes", backends.ErrRange, b.start, b.passed)
	}
	return nil
}

// fetchBackup reads neighboring sections together, and keeps them within the fetcher's memory budget until they are sent.
func (s *Service) fetchBackup(ctx context.Context, r *walbridgev1.FetchLogSegmentRequest, stream fetchStream) error {
	requested := requestedRange(r)
	send := func(section []byte) error {
		for chunk := range slices.Chunk(requested.next(section), chunkBytes) {
			if err := stream.Send(&walbridgev1.FetchLogSegmentResponse{Chunk: chunk}); err != nil {
				return err
			}
		}
		return nil
	}
	for remaining := r.GetSections(); len(remaining) > 0; {
		location := remaining[0].GetLocationIndex()
		count := slices.IndexFunc(remaining, func(s *walbridgev1.SectionRange) bool { return s.GetLocationIndex() != location })
		if count < 0 {
			count = len(remaining)
		}
		extent, err := frame.ParseExtent(r.GetLocations()[location])
		if err != nil {
			// The error of ParseExtent shows the bytes, which can include a key.
			return fmt.Errorf("%w: locations[%d] is not from a daemon, or differs in durability from the first; "+
				"configure the same storage manager on all brokers", errInvalid, location)
		}
		if err := s.fetchFrame(ctx, extent, remaining[:count], send); err != nil {
			return err
		}
		remaining = remaining[count:]
	}
	return requested.finish()
}

// fetchFrame calls use with some sections of the frame at extent. If the frame's object no longer exists, it searches for the
// remaining sections.
func (s *Service) fetchFrame(ctx context.Context, extent frame.Extent, sections []*walbridgev1.SectionRange, use func([]byte) error) error {
	refs := make([]catalog.SectionRef, len(sections))
	for i, r := range sections {
		refs[i] = catalog.SectionRef{Position: r.GetPosition(), Length: r.GetLength(), TopicID: r.GetTopicId(), Partition: r.GetPartition()}
	}
	for done := 0; done < len(refs); {
		count, err := s.fetcher.FetchNeighbors(ctx, extent, refs[done:], use)
		done += count
		if errors.Is(err, backends.ErrNotFound) {
			return s.fetchMoved(ctx, extent, sections[done:], err, use)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// fetchMoved searches for the batches of sections by their offsets. It returns notFound for a section without a topic id.
func (s *Service) fetchMoved(
	ctx context.Context, extent frame.Extent, sections []*walbridgev1.SectionRange, notFound error, use func([]byte) error,
) error {
	for _, r := range sections {
		if len(r.GetTopicId()) != len(catalog.TopicID{}) {
			return notFound
		}
		err := s.fetcher.FetchMoved(ctx, catalog.Moved{
			Object:    extent.Object.Name(s.Identity().ClusterID),
			TopicID:   catalog.TopicID(r.GetTopicId()),
			Partition: r.GetPartition(),
			Offsets:   storedlog.Range{First: r.GetBaseOffset(), Last: r.GetLastOffset()},
			Length:    int64(r.GetLength()),
		}, use)
		if err != nil {
			return err
		}
	}
	return nil
}
