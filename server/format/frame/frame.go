package frame

import (
	"math"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

const (
	// MaxSize is the maximum length of a frame: positions in it fit Java's int.
	MaxSize = math.MaxInt32
	// MaxIndex is the maximum length of an index. An entry with a dozen leader epochs takes about 200 bytes.
	MaxIndex = 64 << 20
)

// Identity identifies the writer of a frame.
type Identity struct {
	ClusterID   string
	BrokerID    int32
	Incarnation uint32
}

// Validate returns nil or an *InvalidError.
func (id Identity) Validate() error {
	if id.BrokerID < 0 {
		return invalid("broker id", "%d", id.BrokerID, "0 or more")
	}
	return CheckCluster(id.ClusterID)
}

// Frame is a decoded frame, possibly without its data.
type Frame struct {
	Header Header
	// Index describes the frame. It must not be changed.
	Index *framev1.FrameIndex
	// CRC32C is the checksum of the whole frame, as its extent holds it.
	CRC32C uint32
	// Bytes is the whole frame; nil if only the index was read. It must not be changed.
	Bytes []byte
}

// Size is the frame's length in bytes.
func (f *Frame) Size() int64 { return f.Header.Size() }

// Entry returns the i-th section, as a part of Bytes, which must be set.
func (f *Frame) Entry(i int) []byte {
	e := f.Index.Entries[i]
	end := e.Position + e.Length
	return f.Bytes[e.Position:end:end]
}

// Extent returns the frame's extent, given its object and its position there.
func (f *Frame) Extent(object ObjectID, position int64) Extent {
	return Extent{Object: object, Position: position, Length: uint32(f.Size()), CRC32C: f.CRC32C}
}
