package archive

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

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

// fixture has three zonal buckets and an archive.
type fixture struct {
	t       *testing.T
	stores  [4]*mem.Bucket // The last is the archive.
	objects int
}

func newFixture(t *testing.T) *fixture {
	fx := &fixture{t: t}
	for i := range fx.stores {
		fx.stores[i] = mem.New(mem.Options{})
	}
	fx.stores[3] = mem.New(mem.Options{Appends: 1, CreateOnAppend: true}) // As S3.
	return fx
}

// zones returns all four buckets, wrapped.
func (fx *fixture) zones(wrap func(backends.Bucket) backends.Bucket) (all []backends.Zone) {
	for i, s := range fx.stores {
		all = append(all, backends.Zone{Name: string(rune('a' + i)), Bucket: wrap(s)})
	}
	return all
}

func (fx *fixture) archiver(wrap func(backends.Bucket) backends.Bucket) *Archiver {
	fx.t.Helper()
	a, err := New(fx.zones(wrap)[:3], "", fx.open(wrap).Archive)
	require.NoError(fx.t, err)
	return a
}

func (fx *fixture) open(wrap func(backends.Bucket) backends.Bucket) *TieredBucket {
	fx.t.Helper()
	zones := fx.zones(wrap)
	zonal, err := quorum.New(zones[:3], quorum.Options{ReadTimeout: time.Minute})
	archive, err2 := quorum.New(zones[3:], quorum.Options{ReadTimeout: time.Minute})
	if err != nil || err2 != nil {
		fx.t.Fatal(err, err2)
	}
	return &TieredBucket{zonal, archive}
}

func unwrapped(b backends.Bucket) backends.Bucket { return b }

// put stores a frame as a new object in every zonal bucket except skipZone.
func (fx *fixture) put(incarnation uint32, opened time.Time, skipZone int, sections ...frame.Section) {
	fx.t.Helper()
	fx.objects++
	id := frame.ObjectID{Broker: broker, Incarnation: incarnation}
	_ = id.ULID.SetTime(ulid.Timestamp(opened))
	id.ULID[14], id.ULID[15] = byte(fx.objects>>8), byte(fx.objects)
	f, err := frame.Encode(frame.Identity{ClusterID: cluster, BrokerID: broker, Incarnation: incarnation}, sections)
	require.NoError(fx.t, err)
	for i, zone := range fx.stores[:3] {
		if i != skipZone {
			store(fx.t, zone, id.Name(cluster), f.Bytes)
		}
	}
}

func store(t *testing.T, b backends.Bucket, name string, content []byte) {
	t.Helper()
	require.NoError(t, backends.Write(t.Context(), b, name, content))
}

func name(topic byte) string { return fmt.Sprintf("topic-%d", topic) }

// section encodes a simulated section. Batch IDs are stored as timestamps.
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

// logs returns the reconstructed logs and their batch headers by topic.
func (fx *fixture) logs(from *TieredBucket) (logs map[string]catalog.Log, batches map[string][]recordbatch.Header) {
	fx.t.Helper()
	c := catalog.New(cluster, from, true, func(*framev1.Entry) bool { return true })
	require.NoError(fx.t, c.Read(fx.t.Context()))
	if len(c.Problems) > 0 {
		fx.t.Fatal(c.Problems)
	}
	logs, batches = map[string]catalog.Log{}, map[string][]recordbatch.Header{}
	for _, l := range c.Logs() {
		logs[l.Topic] = l
		all := []catalog.Selection{{Log: &l, Range: storedlog.Range{First: l.Start, Last: 1 << 60}}}
		require.NoError(fx.t, catalog.ReadBatches(fx.t.Context(), from, all, func(_ int, c catalog.Chunk) error {
			for _, h := range recordbatch.All(c.Batches) {
				batches[l.Topic] = append(batches[l.Topic], h)
			}
			return c.Lost
		}))
	}
	return logs, batches
}

// frames returns the archived frames of a window.
func (fx *fixture) frames(tiered *TieredBucket, window string) (all []*frame.Frame) {
	fx.t.Helper()
	for o, err := range fx.stores[3].List(fx.t.Context(), window) {
		for f, err2 := range catalog.Frames(fx.t.Context(), tiered.Archive, o, frame.Whole) {
			if err != nil || err2 != nil {
				fx.t.Fatal(err, err2)
			}
			all = append(all, f.Frame)
		}
	}
	return all
}

// deleteZonal deletes a window from the zonal buckets.
func (fx *fixture) deleteZonal(tiered *TieredBucket, window string) {
	fx.t.Helper()
	for o, err := range tiered.Bucket.List(fx.t.Context(), window) {
		if err == nil {
			_, err = tiered.Delete(fx.t.Context(), []string{o.Name})
		}
		require.NoError(fx.t, err)
	}
}
