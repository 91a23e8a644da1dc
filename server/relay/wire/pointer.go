package wire

import (
	"crypto/subtle"
	"fmt"
	"slices"

	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/recordbatch"
)

// Object identifies an object in one zone's bucket.
type Object struct {
	Zone string
	ID   frame.ObjectID
}

// Encryption describes an encrypted frame.
type Encryption struct {
	Key frame.Key
	// DataPosition is the position of the frame's data in the object.
	DataPosition int64
}

// Pointer locates the bytes [At, At+Length) of a response in an object. They are whole record batches.
type Pointer struct {
	At, Length int
	Object     Object
	Position   int64 // of the first byte in the object
	// Encryption is shared by the pointers into an encrypted frame, and Batches is then their number of record batches.
	// Otherwise both are zero.
	Encryption *Encryption
	Batches    int
}

// End returns the position in the object after the pointer's last byte.
func (p Pointer) End() int64 { return p.Position + int64(p.Length+p.Batches*frame.EncryptionOverhead) }

func (p Pointer) isUnencrypted() bool { return p.Encryption == nil }

// source is the content of a relayv1.StoredObject.
type source struct {
	object     Object
	encryption *Encryption
}

func (s source) encode() *relayv1.StoredObject {
	id := s.object.ID
	o := &relayv1.StoredObject{Zone: s.object.Zone, Incarnation: id.Incarnation, Ulid: id.ULID[:]}
	if s.encryption != nil {
		o.Key, o.DataPosition = s.encryption.Key[:], s.encryption.DataPosition
	}
	return o
}

func decodeSource(o *relayv1.StoredObject, leader int32) (source, error) {
	s := source{object: Object{Zone: o.GetZone(), ID: frame.ObjectID{Broker: leader, Incarnation: o.GetIncarnation()}}}
	if len(o.GetUlid()) != len(s.object.ID.ULID) {
		return source{}, fmt.Errorf("a ulid of %d bytes, want 16", len(o.GetUlid()))
	}
	copy(s.object.ID.ULID[:], o.GetUlid())
	if key := o.GetKey(); len(key) > 0 {
		if len(key) != len(frame.Key{}) {
			return source{}, fmt.Errorf("a key of %d bytes, want %d", len(key), len(frame.Key{}))
		}
		s.encryption = &Encryption{Key: frame.Key(key), DataPosition: o.GetDataPosition()}
	}
	return s, s.object.ID.Validate()
}

// EncodeResponse replaces ranges of response with pointers, which must be ascending and must not overlap. The message
// contains keys, so it must not be logged.
func EncodeResponse(response []byte, pointers []Pointer) *relayv1.Response {
	m := &relayv1.Response{Length: uint32(len(response)), Pointers: make([]int64, 0, 4*len(pointers))}
	if slices.ContainsFunc(pointers, Pointer.isUnencrypted) {
		key := frame.NewKey()
		m.Digest, m.DigestKey = key.Digest(response), key[:]
	}
	sources := map[source]int{}
	var ends []int64 // of the last pointer into each source
	done := 0
	for _, p := range pointers {
		s := source{p.Object, p.Encryption}
		i, known := sources[s]
		if !known {
			i = len(m.Objects)
			sources[s], ends, m.Objects = i, append(ends, 0), append(m.Objects, s.encode())
		}
		m.Pointers = append(m.Pointers, int64(p.At-done), int64(i), p.Position-ends[i], int64(p.Length))
		if p.Encryption != nil {
			m.Batches = append(m.Batches, uint32(p.Batches))
		}
		m.Inline = append(m.Inline, response[done:p.At]...)
		done, ends[i] = p.At+p.Length, p.End()
	}
	m.Inline = append(m.Inline, response[done:]...)
	return m
}

// DecodeResponse returns the response with only its inline bytes filled in, and pointers to the others. The caller must
// read those, and call [RangedRead.Extract] and [VerifyDigest]. leader is the sender's broker id. It reuses buf if
// possible, and fails if m is malformed or the response exceeds limit bytes.
func DecodeResponse(m *relayv1.Response, leader int32, buf []byte, limit int) ([]byte, []Pointer, error) {
	length := int(m.GetLength())
	if length > limit {
		return nil, nil, fmt.Errorf("response of %d bytes exceeds the limit of %d", length, limit)
	}
	if len(m.GetPointers())%4 != 0 {
		return nil, nil, fmt.Errorf("pointer list of length %d, want a multiple of 4", len(m.GetPointers()))
	}
	sources := make([]source, len(m.GetObjects()))
	for i, o := range m.GetObjects() {
		var err error
		if sources[i], err = decodeSource(o, leader); err != nil {
			return nil, nil, fmt.Errorf("object %d: %w", i, err)
		}
	}
	response, inline, batches, at := slices.Grow(buf[:0], length)[:length], m.GetInline(), m.GetBatches(), 0
	ends := make([]int64, len(sources))
	pointers := make([]Pointer, 0, len(m.GetPointers())/4)
	for v := range slices.Chunk(m.GetPointers(), 4) {
		before, i, n := v[0], v[1], v[3]
		if before < 0 || before > int64(len(inline)) || i < 0 || i >= int64(len(sources)) || n <= 0 ||
			n > int64(length-at)-before {
			return nil, nil, fmt.Errorf("pointer %d at byte %d of %d is out of range: %d", len(pointers), at, length, v)
		}
		at += copy(response[at:], inline[:before])
		inline = inline[before:]
		p := Pointer{At: at, Length: int(n), Object: sources[i].object, Position: ends[i] + v[2]}
		if p.Encryption = sources[i].encryption; p.Encryption != nil {
			if len(batches) == 0 || int64(batches[0]) > n/recordbatch.HeaderSize {
				return nil, nil, fmt.Errorf("pointer %d has no valid number of batches", len(pointers))
			}
			p.Batches, batches = int(batches[0]), batches[1:]
		}
		if ends[i] = p.End(); p.Position < 0 || ends[i] < 0 {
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

// VerifyDigest authenticates the unencrypted batches of a rebuilt response. On failure, it returns the first object
// that has such batches, and an error that wraps [frame.ErrAuthentication]. A missing digest is a failure.
func VerifyDigest(m *relayv1.Response, response []byte, pointers []Pointer) (suspect Object, err error) {
	i := slices.IndexFunc(pointers, Pointer.isUnencrypted)
	if i < 0 {
		return Object{}, nil
	}
	if key := m.GetDigestKey(); len(key) != len(frame.Key{}) ||
		subtle.ConstantTimeCompare((*frame.Key)(key).Digest(response), m.GetDigest()) != 1 {
		return pointers[i].Object, fmt.Errorf("%w: the response of %d bytes does not match its digest",
			frame.ErrAuthentication, len(response))
	}
	return Object{}, nil
}

// RangedRead is one bucket read that covers one or more pointers.
type RangedRead struct {
	Object   Object
	Position int64
	Length   int
	Pointers []Pointer
}

// IsVerbatim reports whether the bytes of r are exactly those of one pointer, so that they can be read straight into
// the response instead of being extracted.
func (r RangedRead) IsVerbatim() bool { return len(r.Pointers) == 1 && r.Pointers[0].isUnencrypted() }

// Extract copies or decrypts the batches of r's pointers from the bytes that r has read into the response. It fails
// with [frame.ErrAuthentication].
func (r RangedRead) Extract(response, stored []byte) error {
	var last *Encryption
	var decrypter *frame.Decrypter
	for _, p := range r.Pointers {
		dst, src := response[p.At:][:p.Length], stored[p.Position-r.Position:p.End()-r.Position]
		if p.isUnencrypted() {
			copy(dst, src)
			continue
		}
		if p.Encryption != last {
			last, decrypter = p.Encryption, frame.NewDecrypter(&p.Encryption.Key)
		}
		if err := decrypter.Decrypt(dst, src, p.Position-p.Encryption.DataPosition); err != nil {
			return err
		}
	}
	return nil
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
		end := p.End()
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
			Object: p.Object, Position: p.Position, Length: int(end - p.Position), Pointers: sorted[i : i+1],
		})
	}
	return reads
}
