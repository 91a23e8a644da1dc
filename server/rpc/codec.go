package rpc

import (
	"fmt"
	"slices"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	pb "google.golang.org/protobuf/proto"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/buffer"
)

// rawRequest is a CopyLogSegmentDataRequest as received. Nearly all bytes that the daemon receives are in chunks.
// Ordinary decoding would copy them twice before they are copied into the frame (ADR 1).
type rawRequest struct {
	data mem.BufferSlice
}

// codec is gRPC's protobuf codec, except that it passes a *rawRequest and the records of a relayed fetch through.
type codec struct {
	encoding.CodecV2
}

func newCodec() codec { return codec{encoding.GetCodecV2(proto.Name)} }

// Marshal implements encoding.CodecV2.
func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	r, ok := v.(*walbridgev1.FetchLogSegmentsResponse)
	if !ok || len(r.Records) == 0 {
		return c.CodecV2.Marshal(v)
	}
	head := protowire.AppendVarint(protowire.AppendTag(nil, recordsNumber, protowire.BytesType), uint64(len(r.Records)))
	return mem.BufferSlice{mem.SliceBuffer(head), mem.NewBuffer(&r.Records, recycler{})}, nil
}

// recordsNumber is the field number of `records`, the only field of its message.
var recordsNumber = (&walbridgev1.FetchLogSegmentsResponse{}).ProtoReflect().Descriptor().Fields().Get(0).Number()

// recycler frees the records of a fetch once gRPC has sent them. Its Get is never called.
type recycler struct{ mem.NopBufferPool }

func (recycler) Put(records *[]byte) { buffer.Recycle(*records) }

// Unmarshal implements encoding.CodecV2.
func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	w, ok := v.(*rawRequest)
	if !ok {
		return c.CodecV2.Unmarshal(data, v)
	}
	// Freed by handleUpload.
	data.Ref()
	w.data = slices.Clone(data)
	return nil
}

// maxCopiedPiece is the size in bytes up to which a piece is copied, so that it does not keep a much larger buffer in
// memory.
const maxCopiedPiece = 4 << 10

// chunkNumber is the field number of `chunk`.
var chunkNumber = (&walbridgev1.CopyLogSegmentDataRequest{}).ProtoReflect().Descriptor().Fields().ByName("chunk").Number()

// chunk returns the pieces of a chunk's bytes, or false if the request is not a chunk. Afterwards data holds only the
// buffers of the pieces; the others are freed.
func (r *rawRequest) chunk() (pieces [][]byte, ok bool) {
	const maxPrefix = 1 + 10 // the tag and a varint
	head := make([]byte, min(maxPrefix, r.data.Len()))
	r.data.CopyTo(head)
	number, kind, tag := protowire.ConsumeTag(head)
	if tag < 0 || number != chunkNumber || kind != protowire.BytesType {
		return nil, false
	}
	length, n := protowire.ConsumeVarint(head[tag:])
	// Reject empty chunks: a client could send them forever, limited only by the upload's timeout.
	if n < 0 || length == 0 || uint64(tag+n)+length != uint64(r.data.Len()) {
		return nil, false
	}
	skip := tag + n
	var held mem.BufferSlice
	for _, b := range r.data {
		p := b.ReadOnlyData()
		k := min(skip, len(p))
		p, skip = p[k:], skip-k
		if len(p) <= maxCopiedPiece {
			p = slices.Clone(p)
			b.Free()
		} else {
			held = append(held, b)
		}
		pieces = append(pieces, p)
	}
	r.data = held
	return pieces, true
}

// message decodes a request that is not a chunk.
func (r *rawRequest) message() (*walbridgev1.CopyLogSegmentDataRequest, error) {
	m := &walbridgev1.CopyLogSegmentDataRequest{}
	b := r.data.Materialize()
	r.data.Free()
	if err := pb.Unmarshal(b, m); err != nil {
		return nil, fmt.Errorf("%w: %w", errInvalid, err)
	}
	return m, nil
}
