// Package pointer locates the relay's encrypted record batches in objects, and groups them into ranged reads. It does
// no I/O.
package pointer

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/format/frame"
)

// Object is an encrypted frame in one zone's bucket.
type Object struct {
	Zone string
	ID   frame.ObjectID
	// DataPosition is the position of the frame's data in the object.
	DataPosition int64
	Key          frame.Key
}

// Marshal returns the object as a walbridge.v1.RelayObject. It contains the key, so it must not be logged.
func (o *Object) Marshal() ([]byte, error) {
	return proto.Marshal(&walbridgev1.RelayObject{
		Zone: o.Zone, BrokerId: o.ID.Broker, Incarnation: o.ID.Incarnation, Ulid: o.ID.ULID[:],
		DataPosition: o.DataPosition, Key: o.Key[:],
	})
}

// ParseObject is the inverse of [Object.Marshal].
func ParseObject(b []byte) (*Object, error) {
	var m walbridgev1.RelayObject
	if err := proto.Unmarshal(b, &m); err != nil {
		return nil, err
	}
	o := &Object{
		Zone: m.GetZone(), ID: frame.ObjectID{Broker: m.GetBrokerId(), Incarnation: m.GetIncarnation()},
		DataPosition: m.GetDataPosition(),
	}
	if len(m.GetUlid()) != len(o.ID.ULID) || len(m.GetKey()) != len(o.Key) {
		return nil, fmt.Errorf("a ulid of %d bytes and a key of %d, want %d and %d",
			len(m.GetUlid()), len(m.GetKey()), len(o.ID.ULID), len(o.Key))
	}
	if o.DataPosition < 0 || o.DataPosition > 1<<62 {
		return nil, fmt.Errorf("data position %d, want 0 to 2^62", o.DataPosition)
	}
	copy(o.ID.ULID[:], m.GetUlid())
	copy(o.Key[:], m.GetKey())
	return o, o.ID.Validate()
}

// Pointer locates whole encrypted batches. Pointers into the same frame share their Object.
type Pointer struct {
	Object *Object
	// Position and Length are in bytes. Position counts from the start of the frame's data.
	Position, Length int
}

// RangedRead is one bucket read that covers one or more pointers.
type RangedRead struct {
	Pointer
	// Covers holds indexes into the argument of [Coalescing.Reads].
	Covers []int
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
	order, ranks := make([]int, len(pointers)), map[*Object]int{}
	for i, p := range pointers {
		order[i] = i
		ranks[p.Object] = cmp.Or(ranks[p.Object], i+1)
	}
	slices.SortFunc(order, func(i, j int) int {
		a, b := pointers[i], pointers[j]
		if a.Object != b.Object {
			return cmp.Compare(ranks[a.Object], ranks[b.Object])
		}
		return cmp.Compare(a.Position, b.Position)
	})
	var reads []RangedRead
	waste := 0 // of the last read
	for i, index := range order {
		p := pointers[index]
		if l := len(reads) - 1; l >= 0 && reads[l].Object == p.Object {
			r := &reads[l]
			gap := max(p.Position-r.Position-r.Length, 0)
			length := max(r.Length, p.Position+p.Length-r.Position)
			if gap <= c.MaxGap && float64(waste+gap) <= c.MaxWaste*float64(length) {
				waste += gap
				r.Length, r.Covers = length, r.Covers[:len(r.Covers)+1]
				continue
			}
		}
		waste = 0
		reads = append(reads, RangedRead{p, order[i : i+1]})
	}
	return reads
}
