package rpc

import (
	"context"
	"fmt"
	"slices"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/batchstore"
	"github.com/walbridge/walbridge/server/relay/pointer"
)

// Session serves the agent until it disconnects or the daemon stops. The agent then falls back to direct fetches.
func (s *Service) Session(stream walbridgev1.AgentService_SessionServer) error {
	ctx, end := context.WithCancelCause(stream.Context())
	defer end(nil)
	unregister := context.AfterFunc(s.stopping, func() { end(errStopping) })
	defer unregister()
	return toStatus(s.broker.Relay.Session(ctx, stream))
}

// writeRelayed stores a copy with DURABILITY_RELAY. If the relay declines to store it, the call still succeeds: the
// response has the reason, and the agent sends the records inline.
func (s *Service) writeRelayed(c copyRequest) (*walbridgev1.CopyLogSegmentDataResponse, error) {
	sections := make([]batchstore.Section, len(c.sections))
	for i, section := range c.sections {
		sections[i] = batchstore.Section{Section: section, Readers: c.readers[i].GetIds()}
	}
	pointers, reason := s.broker.Relay.Write(sections)
	response := &walbridgev1.CopyLogSegmentDataResponse{CombinedSegmentId: c.id, InlineReason: string(reason)}
	if reason != "" {
		return response, nil
	}
	for _, p := range pointers {
		section := &walbridgev1.SectionRange{Position: uint32(p.Position), Length: uint32(p.Length)}
		response.Sections = append(response.Sections, section)
	}
	// The sections are stored in one frame, so all pointers have the same object.
	var err error
	response.Location, err = pointers[0].Object.Marshal()
	return response, err
}

// fetchRelayed sends sections that other leaders have stored for the relay, as one chunk.
func (s *Service) fetchRelayed(r *walbridgev1.FetchLogSegmentRequest, stream fetchStream) error {
	pointers, err := parsePointers(r)
	if err != nil {
		return fmt.Errorf("%w: %w", errInvalid, err)
	}
	records, err := s.broker.Relay.Read(stream.Context(), pointers)
	if err != nil {
		return err
	}
	requested := requestedRange(r)
	part := requested.next(records.Bytes)
	if len(part) < len(records.Bytes) {
		defer records.Free()
		if err := requested.finish(); err != nil {
			return err
		}
		return stream.Send(&walbridgev1.FetchLogSegmentResponse{Chunk: slices.Clone(part)})
	}
	// The codec recycles the buffer once gRPC has sent it (codec.go). That does not happen if the connection fails first,
	// so Detach releases the buffer's memory budget now.
	records.Detach()
	return stream.SendMsg(&pooledChunk{records.Bytes})
}

// parsePointers returns one pointer for each section of a request that has passed checkFetch.
func parsePointers(r *walbridgev1.FetchLogSegmentRequest) ([]pointer.Pointer, error) {
	objects := make([]*pointer.Object, len(r.GetLocations()))
	for i, location := range r.GetLocations() {
		object, err := pointer.ParseObject(location)
		if err != nil {
			return nil, fmt.Errorf("locations[%d]: %w", i, err)
		}
		objects[i] = object
	}
	pointers := make([]pointer.Pointer, len(r.GetSections()))
	for i, section := range r.GetSections() {
		object := objects[section.GetLocationIndex()]
		pointers[i] = pointer.Pointer{Object: object, Position: int(section.GetPosition()), Length: int(section.GetLength())}
	}
	return pointers, nil
}
