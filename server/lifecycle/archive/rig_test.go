package archive

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/backends/quorum"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/catalog"
	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/catalog/storedlog/storedlogtest"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/recordbatch"
	"github.com/walbridge/walbridge/server/segment/segmenttest"
)

const (
	cluster = "c"
	broker  = 1
)

// rig is three zones and an archive.
type rig struct {
	t       *testing.T
	stores  [4]*mem.Bucket // The last is the archive.
	objects int
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t}
	for i := range r.stores {
		r.stores[i] = mem.New(mem.Options{})
	}
	r.stores[3] = mem.New(mem.Options{Appends: 1, CreateOnAppend: true}) // As S3.
	return r
}

// zones returns the zones and the archive, as wrap makes them.
func (r *rig) zones(wrap func(backends.Bucket) backends.Bucket) (all []backends.Zone) {
	for i, s := range r.stores {
		all = append(all, backends.Zone{Name: string(rune('a' + i)), Bucket: wrap(s)})
	}
	return all
}

func (r *rig) archiver(wrap func(backends.Bucket) backends.Bucket) *Archiver {
	r.t.Helper()
	a, err := New(r.zones(wrap)[:3], "", r.open(wrap).Archive)
	if err != nil {
		r.t.Fatal(err)
	}
	return a
}

// open returns the zones and the archive together.
func (r *rig) open(wrap func(backends.Bucket) backends.Bucket) *TieredBucket {
	r.t.Helper()
	zones := r.zones(wrap)
	both, err := quorum.New(zones[:3], quorum.Options{})
	archive, err2 := quorum.New(zones[3:], quorum.Options{})
	if err != nil || err2 != nil {
		r.t.Fatal(err, err2)
	}
	return &TieredBucket{both, archive}
}

func bare(b backends.Bucket) backends.Bucket { return b }

// put stores a frame with these sections in an object of its own, in the zones that are not without.
func (r *rig) put(incarnation uint32, opened time.Time, without int, sections ...frame.Section) {
	r.t.Helper()
	r.objects++
	id := frame.ObjectID{Broker: broker, Incarnation: incarnation}
	_ = id.ULID.SetTime(ulid.Timestamp(opened))
	id.ULID[14], id.ULID[15] = byte(r.objects>>8), byte(r.objects)
	f, err := frame.Encode(frame.Identity{ClusterID: cluster, BrokerID: broker, Incarnation: incarnation}, sections)
	if err != nil {
		r.t.Fatal(err)
	}
	for i, zone := range r.stores[:3] {
		if i != without {
			store(r.t, zone, id.Name(cluster), f.Bytes)
		}
	}
}

func store(t *testing.T, b backends.Bucket, name string, content []byte) {
	t.Helper()
	if err := backends.Write(t.Context(), b, name, content); err != nil {
		t.Fatal(err)
	}
}

func name(topic byte) string { return fmt.Sprintf("topic-%d", topic) }

// section makes a section of a history real. The batches' bytes have their ids.
func section(topic byte, s storedlog.Section, batches []storedlogtest.Batch) frame.Section {
	id := slices.Repeat([]byte{topic}, 16)
	e := &framev1.Entry{
		TopicId: id, Topic: name(topic), SegmentId: id, Restorable: true, LeaderEpoch: s.Leader.Epoch, BaseOffset: s.First,
		LastOffset: s.Last, LogStartOffset: s.Leader.LogStart, LogDirId: id, SegmentBytes: 1 << 20,
	}
	for _, l := range s.Leader.Epochs {
		e.Lineage = append(e.Lineage, &framev1.EpochStart{Epoch: l.Epoch, StartOffset: l.Start})
	}
	var bytes []byte
	for _, b := range batches {
		bytes = append(bytes, segmenttest.Batch(b.First, int32(b.Last-b.First+1), b.Epoch, int64(b.ID))...)
		e.MaxTimestampMs = max(e.MaxTimestampMs, int64(b.ID))
	}
	e.Length, e.Crc32C = uint32(len(bytes)), backends.Checksum(bytes)
	return frame.Section{Entry: e, Chunks: [][]byte{bytes}}
}

// logs returns the record batches of each log as it is restored, with what belongs to each.
func (r *rig) logs(from *TieredBucket) (logs map[string]catalog.Log, batches map[string][]recordbatch.Header) {
	r.t.Helper()
	c := catalog.New(cluster, from, true, func(*framev1.Entry) bool { return true })
	if err := c.Read(r.t.Context()); err != nil {
		r.t.Fatal(err)
	}
	if len(c.Problems) > 0 {
		r.t.Fatal(c.Problems)
	}
	logs, batches = map[string]catalog.Log{}, map[string][]recordbatch.Header{}
	for _, l := range c.Logs() {
		logs[l.Topic] = l
		for _, p := range l.Parts {
			b := make([]byte, p.Section.Length)
			if err := from.ReadAt(r.t.Context(), p.Section.Object, b, p.Section.Position); err != nil {
				r.t.Fatal(err)
			}
			for _, h := range recordbatch.All(b) {
				if h.LastOffset >= max(p.First, l.Start) && h.BaseOffset <= p.Last {
					batches[l.Topic] = append(batches[l.Topic], h)
				}
			}
		}
	}
	return logs, batches
}

// frames returns those that the archive has of a minute.
func (r *rig) frames(both *TieredBucket, minute string) (all []*frame.Frame) {
	r.t.Helper()
	for o, err := range r.stores[3].List(r.t.Context(), minute) {
		for f, err2 := range catalog.Frames(r.t.Context(), both.Archive, o, frame.Whole) {
			if err != nil || err2 != nil {
				r.t.Fatal(err, err2)
			}
			all = append(all, f.Frame)
		}
	}
	return all
}

// empty deletes a minute from the zones.
func (r *rig) empty(both *TieredBucket, minute string) {
	r.t.Helper()
	for o, err := range both.Bucket.List(r.t.Context(), minute) {
		if err == nil {
			_, err = both.Delete(r.t.Context(), []string{o.Name})
		}
		if err != nil {
			r.t.Fatal(err)
		}
	}
}
