package daemon

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
)

// UploadRequest is the message sequence of one CopyLogSegmentData call: a header, chunks and a trailer.
type UploadRequest []*walbridgev1.CopyLogSegmentDataRequest

// NewUpload returns a request that uploads section i as offsets 0 to 9 of partition i. Its chunks are not aligned with
// the sections, and the first chunk has only one byte.
func NewUpload(sections ...[]byte) UploadRequest {
	id := []byte("0123456789abcdef")
	header := &walbridgev1.CopyHeader{
		CombinedSegmentId: id,
		Durability:        walbridgev1.Durability_DURABILITY_BACKUP,
	}
	trailer := &walbridgev1.CopyTrailer{}
	for i, section := range sections {
		header.Entries = append(header.Entries, &framev1.Entry{
			TopicId: id, Topic: "orders", Partition: int32(i), SegmentId: id, LastOffset: 9, Length: uint32(len(section)),
		})
		trailer.Crc32C = append(trailer.Crc32C, backends.Checksum(section))
	}
	request := UploadRequest{{Payload: &walbridgev1.CopyLogSegmentDataRequest_Header{Header: header}}}
	data := slices.Concat(sections...)
	for _, chunk := range slices.AppendSeq([][]byte{data[:1]}, slices.Chunk(data[1:], 64<<10)) {
		request = append(request, &walbridgev1.CopyLogSegmentDataRequest{
			Payload: &walbridgev1.CopyLogSegmentDataRequest_Chunk{Chunk: chunk},
		})
	}
	return append(request, &walbridgev1.CopyLogSegmentDataRequest{
		Payload: &walbridgev1.CopyLogSegmentDataRequest_Trailer{Trailer: trailer},
	})
}

// Header returns the request's header, which the caller may modify.
func (r UploadRequest) Header() *walbridgev1.CopyHeader { return r[0].GetHeader() }

// Restorable marks the sections as record batches of leader epoch 3 without timestamps, and returns r. The daemon
// validates only restorable sections.
func (r UploadRequest) Restorable() UploadRequest {
	for _, e := range r.Header().GetEntries() {
		e.Restorable, e.BrokerEpoch, e.LeaderEpoch, e.Lineage = true, 1, 3, []*framev1.EpochStart{{Epoch: 3}}
		e.MaxTimestampMs, e.LogDirId, e.SegmentBytes = -1, e.GetTopicId(), 1<<20
	}
	return r
}

// NewBatch returns a record batch that is valid as a section of a restorable upload.
func NewBatch(records []byte) []byte { return segmenttest.BatchOf(records, 0, 10, 3, -1) }

// Do makes the call.
func (r UploadRequest) Do(ctx context.Context, client walbridgev1.WalServiceClient) (
	*walbridgev1.CopyLogSegmentDataResponse, error,
) {
	stream, err := client.CopyLogSegmentData(ctx)
	if err == nil {
		err = r.Send(stream)
	}
	if err != nil {
		return nil, err
	}
	return stream.CloseAndRecv()
}

// Send sends the messages. If the daemon rejects the call, Send returns nil and CloseAndRecv returns the status.
func (r UploadRequest) Send(stream walbridgev1.WalService_CopyLogSegmentDataClient) error {
	for _, message := range r {
		if err := stream.Send(message); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
	}
	return nil
}
