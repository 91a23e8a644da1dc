package wire

import (
	"fmt"
	"slices"

	"github.com/walbridge/walbridge/backends"
	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	"github.com/walbridge/walbridge/server/frame"
)

// Object identifies an object in one zone's bucket.
type Object struct {
	Zone string
	ID   frame.ObjectID
}

// Pointer locates the bytes [At, At+Length) of a response in an object.
type Pointer struct {
	At, Length int
	Object     Object
	Position   int64 // of the first byte in the object
}

// EncodeResponse replaces ranges of response with pointers, which must be ascending and must not overlap.
func EncodeResponse(response []byte, pointers []Pointer) *relayv1.Response {
	m := &relayv1.Response{Length: uint32(len(response)), Crc32C: backends.Checksum(response)}
	m.Pointers = make([]int64, 0, 4*len(pointers))
	objects := map[Object]int{}
	var ends []int64 // of the last pointer into each object
	done := 0
	for _, p := range pointers {
		i, known := objects[p.Object]
		if !known {
			i = len(m.Objects)
			objects[p.Object] = i
			ends = append(ends, 0)
			id := p.Object.ID
			m.Objects = append(m.Objects, &relayv1.StoredObject{
				Zone: p.Object.Zone, Incarnation: id.Incarnation, Ulid: id.ULID[:],
			})
		}
		m.Pointers = append(m.Pointers, int64(p.At-done), int64(i), p.Position-ends[i], int64(p.Length))
		m.Inline = append(m.Inline, response[done:p.At]...)
		done = p.At + p.Length
		ends[i] = p.Position + int64(p.Length)
	}
	m.Inline = append(m.Inline, response[done:]...)
	return m
}

// DecodeResponse returns the response with only its inline bytes filled in, and pointers to the others. The caller must
// read those and verify m's checksum. leader is the sender's broker id. It reuses buf if possible, and fails if m is
// malformed or the response exceeds limit bytes.
func DecodeResponse(m *relayv1.Response, leader int32, buf []byte, limit int) ([]byte, []Pointer, error) {
	length := int(m.GetLength())
	if length > limit {
		return nil, nil, fmt.Errorf("response of %d bytes exceeds the limit of %d", length, limit)
	}
	if len(m.GetPointers())%4 != 0 {
		return nil, nil, fmt.Errorf("pointer list of length %d, want a multiple of 4", len(m.GetPointers()))
	}
	objects := make([]Object, len(m.GetObjects()))
	for i, o := range m.GetObjects() {
		objects[i] = Object{Zone: o.GetZone(), ID: frame.ObjectID{Broker: leader, Incarnation: o.GetIncarnation()}}
		if copy(objects[i].ID.ULID[:], o.GetUlid()) != len(objects[i].ID.ULID) || len(o.GetUlid()) != 16 {
			return nil, nil, fmt.Errorf("object %d: a ulid of %d bytes, want 16", i, len(o.GetUlid()))
		}
		if err := objects[i].ID.Validate(); err != nil {
			return nil, nil, fmt.Errorf("object %d: %w", i, err)
		}
	}
	response, inline, at := slices.Grow(buf[:0], length)[:length], m.GetInline(), 0
	ends := make([]int64, len(objects))
	pointers := make([]Pointer, 0, len(m.GetPointers())/4)
	for v := range slices.Chunk(m.GetPointers(), 4) {
		before, object, n := v[0], v[1], v[3]
		if before < 0 || before > int64(len(inline)) || object < 0 || object >= int64(len(objects)) || n <= 0 ||
			before+n > int64(length-at) {
			return nil, nil, fmt.Errorf("pointer %d at byte %d of %d is out of range: %d", len(pointers), at, length, v)
		}
		at += copy(response[at:], inline[:before])
		inline = inline[before:]
		p := Pointer{At: at, Length: int(n), Object: objects[object], Position: ends[object] + v[2]}
		ends[object] = p.Position + n
		if p.Position < 0 || ends[object] < 0 {
			return nil, nil, fmt.Errorf("pointer %d has invalid position %d", len(pointers), p.Position)
		}
		pointers = append(pointers, p)
		at += p.Length
	}
	if len(inline) != length-at {
		return nil, nil, fmt.Errorf("%d trailing inline bytes, want %d", len(inline), length-at)
	}
	copy(response[at:], inline)
	return response, pointers, nil
}

// RangedRead is one bucket read that covers one or more pointers.
type RangedRead struct {
	Object   Object
	Position int64
	Length   int
	Pointers []Pointer
}

// Coalescing limits the gaps that a ranged read may span.
type Coalescing struct {
	// MaxGap is the size of one gap, in bytes.
	MaxGap int
	// MaxWaste is the fraction of a read that gaps may make up.
	MaxWaste float64
}

// Reads groups nearby pointers into ranged reads.
func (c Coalescing) Reads(pointers []Pointer) []RangedRead {
	sorted := slices.Clone(pointers)
	slices.SortStableFunc(sorted, func(a, b Pointer) int {
		if a.Object != b.Object {
			if order := a.Object.ID.ULID.Compare(b.Object.ID.ULID); order != 0 {
				return order
			}
			return slices.Compare([]byte(a.Object.Zone), []byte(b.Object.Zone))
		}
		return int(min(max(a.Position-b.Position, -1), 1))
	})
	var reads []RangedRead
	waste := 0 // of the last read
	for i, p := range sorted {
		end := p.Position + int64(p.Length)
		if l := len(reads) - 1; l >= 0 && reads[l].Object == p.Object {
			r := &reads[l]
			gap := max(int(p.Position-r.Position)-r.Length, 0)
			length := max(r.Length, int(end-r.Position))
			if gap <= c.MaxGap && float64(waste+gap) <= c.MaxWaste*float64(length) {
				waste += gap
				r.Length, r.Pointers = length, r.Pointers[:len(r.Pointers)+1]
				continue
			}
		}
		waste = 0
		reads = append(reads, RangedRead{
			Object: p.Object, Position: p.Position, Length: p.Length, Pointers: sorted[i : i+1],
		})
	}
	return reads
}
