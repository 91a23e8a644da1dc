package rpc

import (
	"encoding/binary"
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
// Ordinary decoding would copy them twice before they are copied into the frame.
type rawRequest struct {
	data mem.BufferSlice
}

// pooledChunk is a FetchLogSegmentResponse whose chunk is a detached buffer of package buffer.
type pooledChunk struct {
	data []byte
}

// codec is gRPC's protobuf codec, except that it avoids copying the two messages that carry records: it leaves a
// *rawRequest undecoded, and sends a *pooledChunk from its own buffer.
type codec struct {
	encoding.CodecV2
}

func newCodec() codec { return codec{encoding.GetCodecV2(proto.Name)} }

// Marshal implements encoding.CodecV2.
func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	chunk, ok := v.(*pooledChunk)
	if !ok {
		return c.CodecV2.Marshal(v)
	}
	prefix := protowire.AppendTag(nil, responseChunkNumber, protowire.BytesType)
	prefix = protowire.AppendVarint(prefix, uint64(len(chunk.data)))
	return mem.BufferSlice{mem.SliceBuffer(prefix), mem.NewBuffer(&chunk.data, recycler{})}, nil
}

// responseChunkNumber is the field number of `chunk`, the only field of a FetchLogSegmentResponse.
var responseChunkNumber = (&walbridgev1.FetchLogSegmentResponse{}).ProtoReflect().Descriptor().Fields().Get(0).Number()

// recycler frees the records of a fetch once gRPC has sent them. Its Get is never called.
type recycler struct{ mem.NopBufferPool }

func (recycler) Put(records *[]byte) { buffer.Recycle(*records) }

// Unmarshal implements encoding.CodecV2.
func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	request, ok := v.(*rawRequest)
	if !ok {
		return c.CodecV2.Unmarshal(data, v)
	}
	// gRPC frees data when Unmarshal returns. The copy frees this additional reference.
	data.Ref()
	request.data = slices.Clone(data)
	return nil
}

// maxCopiedPiece is the size in bytes up to which a piece of a chunk is copied, so that the piece does not keep a much
// larger buffer in memory.
const maxCopiedPiece = 4 << 10

// chunkNumber is the field number of `chunk`.
var chunkNumber = (&walbridgev1.CopyLogSegmentDataRequest{}).ProtoReflect().Descriptor().Fields().ByName("chunk").Number()

// chunkPrefixLength returns the number of bytes before a chunk's content: the field's tag and length. It returns false
// unless the request consists of exactly one chunk that is not empty.
func (r *rawRequest) chunkPrefixLength() (int, bool) {
	const maxPrefix = 1 + binary.MaxVarintLen64 // The tag takes one byte.
	prefix := make([]byte, min(maxPrefix, r.data.Len()))
	r.data.CopyTo(prefix)
	number, wireType, tagSize := protowire.ConsumeTag(prefix)
	if tagSize < 0 || number != chunkNumber || wireType != protowire.BytesType {
		return 0, false
	}
	length, lengthSize := protowire.ConsumeVarint(prefix[tagSize:])
	// Reject empty chunks: a client could send them forever, limited only by the copy's timeout.
	if lengthSize < 0 || length == 0 {
		return 0, false
	}
	prefixLength := tagSize + lengthSize
	return prefixLength, uint64(prefixLength)+length == uint64(r.data.Len())
}

// chunk returns a chunk's content, with one piece for each buffer in which it arrived, or false if the request is not
// a chunk. Afterwards, data holds only the buffers that the pieces refer to; the other buffers are freed.
func (r *rawRequest) chunk() (pieces [][]byte, ok bool) {
	toSkip, ok := r.chunkPrefixLength()
	if !ok {
		return nil, false
	}
	var held mem.BufferSlice
	for _, b := range r.data {
		p := b.ReadOnlyData()
		skipped := min(toSkip, len(p))
		p = p[skipped:]
		toSkip -= skipped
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

// message decodes a request that is not a chunk, and frees its buffers.
func (r *rawRequest) message() (*walbridgev1.CopyLogSegmentDataRequest, error) {
	m := &walbridgev1.CopyLogSegmentDataRequest{}
	b := r.data.Materialize()
	r.data.Free()
	if err := pb.Unmarshal(b, m); err != nil {
		return nil, fmt.Errorf("%w: %w", errInvalid, err)
	}
	return m, nil
}
