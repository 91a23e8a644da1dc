package rpc

import (
	"context"
	"fmt"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/batchstore"
	"github.com/walbridge/walbridge/server/relay/pointer"
)

// maxFetchBytes limits the total length of the entries in one FetchLogSegments request.
const maxFetchBytes = 256 << 20

// Session serves the agent until it disconnects or the daemon stops. The agent then falls back to direct fetches.
func (s *Service) Session(stream walbridgev1.RelayService_SessionServer) error {
	ctx, end := context.WithCancelCause(stream.Context())
	defer end(nil)
	unregister := context.AfterFunc(s.stopping, func() { end(errStopping) })
	defer unregister()
	return toStatus(s.broker.Relay.Session(ctx, stream))
}

// writeRelayed stores an upload with DURABILITY_RELAY. If the relay declines to store it, the call still succeeds: the
// response has the reason, and the agent sends the records inline.
func (s *Service) writeRelayed(u upload) (*walbridgev1.CopyLogSegmentDataResponse, error) {
	sections := make([]batchstore.Section, len(u.sections))
	for i, section := range u.sections {
		sections[i] = batchstore.Section{Section: section, Readers: u.readers[i].GetIds()}
	}
	pointers, reason := s.broker.Relay.Write(sections)
	response := &walbridgev1.CopyLogSegmentDataResponse{CombinedSegmentId: u.id, InlineReason: string(reason)}
	if reason != "" {
		return response, nil
	}
	for _, p := range pointers {
		location := &walbridgev1.EntryLocation{Position: uint32(p.Position), Length: uint32(p.Length)}
		response.Entries = append(response.Entries, location)
	}
	// The sections are stored in one frame, so all pointers have the same object.
	var err error
	response.Extent, err = pointers[0].Object.Marshal()
	return response, err
}

// FetchLogSegments returns the record batches of entries that other leaders have stored for the relay. As in KIP-1176, a
// "log segment" here is one partition's batches in an upload, and not one of Kafka's segment files.
func (s *Service) FetchLogSegments(
	ctx context.Context, r *walbridgev1.FetchLogSegmentsRequest,
) (*walbridgev1.FetchLogSegmentsResponse, error) {
	pointers, err := parsePointers(r)
	if err != nil {
		return nil, toStatus(fmt.Errorf("%w: %w", errInvalid, err))
	}
	if len(pointers) == 0 {
		return &walbridgev1.FetchLogSegmentsResponse{}, nil
	}
	records, err := s.broker.Relay.Read(ctx, pointers)
	if err != nil {
		return nil, toStatus(err)
	}
	// The codec recycles the buffer once gRPC has sent it (codec.go). That does not happen if the connection fails first,
	// so Detach releases the buffer's memory budget now.
	records.Detach()
	return &walbridgev1.FetchLogSegmentsResponse{Records: records.Bytes}, nil
}

// parsePointers validates a request, and returns one pointer for each of its entries.
func parsePointers(r *walbridgev1.FetchLogSegmentsRequest) ([]pointer.Pointer, error) {
	objects := make([]*pointer.Object, len(r.GetObjects()))
	for i, encoded := range r.GetObjects() {
		object, err := pointer.ParseObject(encoded)
		if err != nil {
			return nil, fmt.Errorf("objects[%d]: %w", i, err)
		}
		objects[i] = object
	}
	pointers := make([]pointer.Pointer, len(r.GetEntries()))
	totalBytes := 0
	for i, e := range r.GetEntries() {
		totalBytes += int(e.GetLength())
		if int(e.GetObject()) >= len(objects) || e.GetLength() == 0 || totalBytes > maxFetchBytes {
			return nil, fmt.Errorf("entries[%d] needs an object below %d and a positive length; the total may be %d bytes",
				i, len(objects), maxFetchBytes)
		}
		pointers[i] = pointer.Pointer{Object: objects[e.GetObject()], Position: int(e.GetPosition()), Length: int(e.GetLength())}
	}
	return pointers, nil
}
