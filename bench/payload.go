package main

import (
	"context"
	"crypto/rand"
	"slices"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/integration/harness/daemon"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/segment/segmenttest"
)

// payload is a reusable upload request, both as messages and in wire format.
type payload struct {
	messages daemon.UploadRequest
	encoded  []encodedMessage
}

const requestBytes, chunkBytes = 300 << 10, 256 << 10

// newPayload returns a request of requestBytes, divided evenly among the partitions.
func newPayload(t *trial, partitions int) (p payload) {
	var sections [][]byte
	for i := range partitions {
		records := make([]byte, (i+1)*requestBytes/partitions-i*requestBytes/partitions-segmenttest.Overhead)
		_, _ = rand.Read(records) // It never fails.
		sections = append(sections, daemon.NewBatch(records))
	}
	// Keep the header and the trailer, but use the shim's chunk size.
	request := daemon.NewUpload(clusterID, brokerID, sections...).Restorable()
	p.messages = daemon.UploadRequest{request[0]}
	for chunk := range slices.Chunk(slices.Concat(sections...), chunkBytes) {
		p.messages = append(p.messages, &walbridgev1.CopyLogSegmentDataRequest{
			Payload: &walbridgev1.CopyLogSegmentDataRequest_Chunk{Chunk: chunk},
		})
	}
	p.messages = append(p.messages, request[len(request)-1])
	for _, m := range p.messages {
		b, err := proto.Marshal(m)
		require.NoError(t, err)
		p.encoded = append(p.encoded, b)
	}
	return p
}

// uploadEncoded sends the pre-encoded payload, for latency measurements. grpc-go zeroes a 1 MiB buffer to encode 256 KiB,
// a cost that the broker's Java client does not have.
func (p payload) uploadEncoded(ctx context.Context, conn *grpc.ClientConn) (extent []byte, err error) {
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true},
		walbridgev1.WalService_CopyLogSegmentData_FullMethodName, grpc.ForceCodecV2(encodedCodec{encoding.GetCodecV2("proto")}))
	if err != nil {
		return nil, err
	}
	for _, m := range p.encoded {
		if stream.SendMsg(m) != nil {
			break
		}
	}
	if err := stream.CloseSend(); err != nil {
		return nil, err
	}
	response := &walbridgev1.CopyLogSegmentDataResponse{}
	err = stream.RecvMsg(response)
	return response.GetExtent(), err
}

type encodedMessage []byte

// encodedCodec passes an encodedMessage through, and delegates all other messages.
type encodedCodec struct{ encoding.CodecV2 }

func (c encodedCodec) Marshal(v any) (mem.BufferSlice, error) {
	if b, ok := v.(encodedMessage); ok {
		return mem.BufferSlice{mem.SliceBuffer(b)}, nil
	}
	return c.CodecV2.Marshal(v)
}
