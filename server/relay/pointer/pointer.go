// Package pointer defines the pointers that a leader sends to its followers in place of relayed record batches. A pointer
// is a byte range in an encrypted frame, together with the frame's location and key. The package also groups nearby
// pointers into ranged reads, because every request costs money. It does no I/O.
package pointer

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// maxDataPosition keeps the sum of a data position and a pointer's position from overflowing.
const maxDataPosition = 1 << 62

// Object is the location and the key of one encrypted frame. On a bucket with appends, several frames share a stored
// object, and thus have the same ID.
type Object struct {
	// Zone is the name of the bucket's zone in the daemons' configuration.
	Zone string
	ID   frame.ObjectID
	// DataPosition is the position of the frame's data in the stored object, in bytes.
	DataPosition int64
	Key          frame.Key
}

// locationTag starts the location of a copy for the relay. That of a copy for the backup is a [frame.Extent], which starts with
// its version instead. That version is never 0.
const locationTag = 0

// IsObject reports whether a location is a result of [Object.Marshal].
func IsObject(location []byte) bool { return len(location) > 0 && location[0] == locationTag }

// Marshal returns the object as a location: a tag and a walbridge.v1.RelayObject. The result contains the key, so it must not
// be logged.
func (o *Object) Marshal() ([]byte, error) {
	message := &walbridgev1.RelayObject{
		Zone:         o.Zone,
		BrokerId:     o.ID.Broker,
		Ulid:         o.ID.ULID[:],
		DataPosition: o.DataPosition,
		Key:          o.Key[:],
	}
	location := make([]byte, 1, 1+proto.Size(message))
	location[0] = locationTag
	return proto.MarshalOptions{}.MarshalAppend(location, message)
}

// ParseObject is the inverse of [Object.Marshal]. It validates its input, which comes from another broker.
func ParseObject(location []byte) (*Object, error) {
	if !IsObject(location) {
		return nil, errors.New("not the location of a copy for the relay")
	}
	var message walbridgev1.RelayObject
	if err := proto.Unmarshal(location[1:], &message); err != nil {
		return nil, err
	}
	o := &Object{
		Zone:         message.GetZone(),
		ID:           frame.ObjectID{Broker: message.GetBrokerId(), Incarnation: incarnation.Relay},
		DataPosition: message.GetDataPosition(),
	}
	if len(message.GetUlid()) != len(o.ID.ULID) || len(message.GetKey()) != len(o.Key) {
		return nil, fmt.Errorf("a ulid of %d bytes and a key of %d, want %d and %d",
			len(message.GetUlid()), len(message.GetKey()), len(o.ID.ULID), len(o.Key))
	}
	if o.DataPosition < 0 || o.DataPosition > maxDataPosition {
		return nil, fmt.Errorf("data position %d, want 0 to 2^62", o.DataPosition)
	}
	copy(o.ID.ULID[:], message.GetUlid())
	copy(o.Key[:], message.GetKey())
	return o, o.ID.Validate()
}

// Pointer locates whole encrypted batches.
type Pointer struct {
	// Object is compared by address, so all pointers into one frame must share the same Object.
	Object *Object
	// Position is in bytes from the start of the frame's data.
	Position int
	// Length is in bytes, and includes the overhead of the encryption.
	Length int
}

// End returns the position after the pointer's last byte.
func (p Pointer) End() int { return p.Position + p.Length }

// RangedRead is one bucket read that covers one or more pointers, and any gaps between them.
type RangedRead struct {
	Pointer
	// Covers holds the indexes of those pointers in the argument of [Coalescing.Reads].
	Covers []int
}

// Coalescing limits the gaps that a ranged read may span. A gap is a range that no pointer needs.
type Coalescing struct {
	// MaxGap is the maximum size of one gap, in bytes.
	MaxGap int
	// MaxWaste is the maximum fraction of a read that its gaps may make up together.
	MaxWaste float64
}

// Reads groups nearby pointers into ranged reads. Every pointer is covered by exactly one read.
func (c Coalescing) Reads(pointers []Pointer) []RangedRead {
	order := readOrder(pointers)
	var reads []RangedRead
	for len(order) > 0 {
		read := c.firstRead(pointers, order)
		reads = append(reads, read)
		order = order[len(read.Covers):]
	}
	return reads
}

// firstRead returns the read that starts with pointers[order[0]], and covers as many of the next pointers as it may.
func (c Coalescing) firstRead(pointers []Pointer, order []int) RangedRead {
	read := RangedRead{Pointer: pointers[order[0]], Covers: order[:1]}
	wastedBytes := 0
	for _, index := range order[1:] {
		next := pointers[index]
		if next.Object != read.Object {
			break
		}
		gap := max(next.Position-read.End(), 0) // Pointers can overlap.
		length := max(read.End(), next.End()) - read.Position
		wastedBytes += gap
		isWorthwhile := gap <= c.MaxGap && float64(wastedBytes) <= c.MaxWaste*float64(length)
		if !isWorthwhile {
			break
		}
		read.Length = length
		read.Covers = order[:len(read.Covers)+1]
	}
	return read
}

// readOrder returns the indexes of the pointers, sorted by frame and then by position. Frames keep the order in which they
// first occur.
func readOrder(pointers []Pointer) []int {
	order := make([]int, len(pointers))
	firstIndex := map[*Object]int{}
	for i, p := range pointers {
		order[i] = i
		_, isKnown := firstIndex[p.Object]
		if !isKnown {
			firstIndex[p.Object] = i
		}
	}
	slices.SortFunc(order, func(i, j int) int {
		a := pointers[i]
		b := pointers[j]
		if a.Object != b.Object {
			return cmp.Compare(firstIndex[a.Object], firstIndex[b.Object])
		}
		return cmp.Compare(a.Position, b.Position)
	})
	return order
}
