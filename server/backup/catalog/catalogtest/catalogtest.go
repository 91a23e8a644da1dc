// Package catalogtest builds stored data for tests of the read path.
package catalogtest

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/backends/quorum"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/recordbatch"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
)

// The default identity of the stored data.
const (
	Cluster     = "c"
	Broker      = 1
	Incarnation = 7
	Topic       = "orders"
)

var (
	// TopicID is the ID of Topic.
	TopicID = [16]byte(bytes.Repeat([]byte{1}, 16))
	// Window is the default time window.
	Window = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)
)

// Fixture is a set of three in-memory buckets.
type Fixture struct {
	// Buckets may be wrapped to inject faults.
	Buckets [3]backends.Bucket
	// Epochs, LogStart and HighWatermark are the leader state that is recorded in new sections.
	Epochs        []*framev1.EpochStart
	LogStart      int64
	HighWatermark *int64
	// Broker, Incarnation and Opened determine the names of new objects.
	Broker      int32
	Incarnation uint32
	Opened      time.Time
	// Patience is the option of that name for Quorum.
	Patience time.Duration

	t       testing.TB
	objects uint64
}

// New returns a Fixture with empty buckets.
func New(t testing.TB) *Fixture {
	f := &Fixture{t: t, Epochs: []*framev1.EpochStart{{}}, Broker: Broker, Incarnation: Incarnation, Opened: Window}
	for i := range f.Buckets {
		f.Buckets[i] = mem.New(mem.Options{})
	}
	return f
}

// Mutation returns the replica of an object to store in a zone, or nil to store none. A nil Mutation is the identity.
type Mutation func(zone int, object []byte) []byte

// Corrupt flips a bit in the object's last byte in the given zones.
func Corrupt(zones ...int) Mutation {
	return func(zone int, object []byte) []byte {
		if slices.Contains(zones, zone) {
			object[len(object)-1] ^= 4
		}
		return object
	}
}

// OnlyIn stores the object in one zone only.
func OnlyIn(zone int) Mutation {
	return func(z int, object []byte) []byte {
		if z != zone {
			return nil
		}
		return object
	}
}

// MissingFrom omits the object from one zone.
func MissingFrom(zone int) Mutation {
	return func(z int, object []byte) []byte {
		if z == zone {
			return nil
		}
		return object
	}
}

// Batch returns a record batch of two records.
func Batch(epoch int32, offset int64) []byte { return segmenttest.Batch(offset, 2, epoch, 5) }

// PutBatches stores n consecutive batches of partition 0 in a new object.
func (f *Fixture) PutBatches(epoch int32, offset int64, n int, mutate Mutation) {
	var data []byte
	for i := range n {
		data = append(data, Batch(epoch, offset+2*int64(i))...)
	}
	f.PutFrame(mutate, f.Section(0, data, offset, offset+2*int64(n)-1))
}

// Section returns a section with the offsets from first to last.
func (f *Fixture) Section(partition int32, data []byte, first, last int64) frame.Section {
	maxTimestampMs := int64(-1)
	for batch := range recordbatch.All(data) {
		maxTimestampMs = max(maxTimestampMs, int64(binary.BigEndian.Uint64(batch[recordbatch.MaxTimestampAt:])))
	}
	return frame.Section{Chunks: [][]byte{data}, Entry: &framev1.Entry{
		TopicId: TopicID[:], Topic: Topic, Partition: partition, SegmentId: TopicID[:], LogDirId: TopicID[:],
		Restorable: true, Lineage: f.Epochs, LeaderEpoch: f.Epochs[len(f.Epochs)-1].Epoch, LogStartOffset: f.LogStart,
		BaseOffset: first, LastOffset: last, MaxTimestampMs: maxTimestampMs, SegmentBytes: 500, HighWatermark: f.HighWatermark,
		Length: uint32(len(data)), Crc32C: backends.Checksum(data),
	}}
}

// PutFrame stores the sections as one frame in a new object.
func (f *Fixture) PutFrame(mutate Mutation, sections ...frame.Section) (frame.Extent, []*framev1.Entry) {
	f.objects++
	id := frame.ObjectID{Broker: f.Broker, Incarnation: f.Incarnation}
	id.ULID = ulid.MustNew(ulid.Timestamp(f.Opened)+f.objects, ulid.DefaultEntropy())
	writer := frame.Identity{ClusterID: Cluster, BrokerID: f.Broker, Incarnation: f.Incarnation}
	encoded, err := frame.Encode(writer, sections)
	require.NoError(f.t, err)
	for zone := range f.Buckets {
		object := encoded.Bytes
		if mutate != nil {
			object = mutate(zone, bytes.Clone(object))
		}
		if object != nil {
			f.Put(zone, id.Name(Cluster), object)
		}
	}
	return encoded.Extent(id, 0), encoded.Index.GetEntries()
}

// Put stores an object in one zone. It also succeeds while the test ends, because a background writer may have woken just before.
func (f *Fixture) Put(zone int, name string, content []byte) {
	ctx := context.WithoutCancel(f.t.Context())
	w, err := f.Buckets[zone].Create(ctx, name)
	require.NoError(f.t, err)
	if len(content) > 0 {
		require.NoError(f.t, w.Append(ctx, content, backends.Checksum(content)))
	}
}

// Zones returns the current Buckets, named a, b and c.
func (f *Fixture) Zones() (zones []backends.Zone) {
	for i, b := range f.Buckets {
		zones = append(zones, backends.Zone{Name: string(rune('a' + i)), Bucket: b})
	}
	return zones
}

// Quorum returns a quorum bucket over the current Buckets.
func (f *Fixture) Quorum() *quorum.Bucket {
	q, err := quorum.New(f.Zones(), quorum.Options{ReadTimeout: time.Minute, HedgeDelay: time.Minute, Patience: f.Patience})
	require.NoError(f.t, err)
	return q
}

// PutRecords stores a section that has one batch of one record for each offset from first to last.
func (f *Fixture) PutRecords(mutate Mutation, first, last int64) {
	var batches []byte
	for offset := first; offset <= last; offset++ {
		batches = append(batches, segmenttest.Batch(offset, 1, 0, 5)...)
	}
	f.PutFrame(mutate, f.Section(0, batches, first, last))
}
