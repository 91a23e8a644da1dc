package restore

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/backends/quorum"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/recordbatch"
	"github.com/walbridge/walbridge/server/segment/segmenttest"
)

const (
	cluster = "c"
	topic   = "orders"
)

var (
	id     = TopicID(bytes.Repeat([]byte{1}, 16))
	opened = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)
)

// rig is three zones with what broker 1 has stored.
type rig struct {
	t       *testing.T
	zones   [3]*mem.Bucket
	buckets [3]backends.Bucket
	objects int
	// lineage is that of the leader.
	lineage []*framev1.EpochStart
	start   int64
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, lineage: []*framev1.EpochStart{{}}}
	for i := range r.zones {
		r.zones[i] = mem.New(mem.Options{})
		r.buckets[i] = r.zones[i]
	}
	return r
}

// batch is a record batch of two records.
func batch(epoch int32, offset int64) []byte { return segmenttest.Batch(offset, 2, epoch, 5) }

// section stores batches of an epoch from an offset on, in an object of their own. change may change each zone's copy.
func (r *rig) section(epoch int32, offset int64, batches int, change func(zone int, object []byte) []byte) {
	r.t.Helper()
	var section []byte
	for i := range batches {
		section = append(section, batch(epoch, offset+2*int64(i))...)
	}
	r.store(section, offset, offset+2*int64(batches)-1, change)
}

// store stores a section's batches, which have the offsets from first to last.
func (r *rig) store(section []byte, first, last int64, change func(zone int, object []byte) []byte) {
	r.t.Helper()
	r.frame(change, r.of(0, section, first, last))
}

// of is a section of a partition.
func (r *rig) of(partition int32, section []byte, first, last int64) frame.Section {
	return frame.Section{Chunks: [][]byte{section}, Entry: &framev1.Entry{
		TopicId: id[:], Topic: topic, Partition: partition, SegmentId: id[:], Restorable: true, Lineage: r.lineage, LogStartOffset: r.start,
		LeaderEpoch: r.lineage[len(r.lineage)-1].Epoch, BaseOffset: first, LastOffset: last,
		MaxTimestampMs: 5, LogDirId: id[:], SegmentBytes: 500, Length: uint32(len(section)), Crc32C: backends.Checksum(section),
	}}
}

// frame stores sections in an object of their own.
func (r *rig) frame(change func(zone int, object []byte) []byte, sections ...frame.Section) {
	r.t.Helper()
	r.objects++
	name := frame.ObjectID{Broker: 1, Incarnation: 7, ULID: ulid.MustNew(ulid.Timestamp(opened)+uint64(r.objects), ulid.DefaultEntropy())}
	f, err := frame.Encode(frame.Identity{ClusterID: cluster, BrokerID: 1, Incarnation: 7}, sections)
	if err != nil {
		r.t.Fatal(err)
	}
	for zone := range r.zones {
		object := f.Bytes
		if change != nil {
			object = change(zone, bytes.Clone(object))
		}
		if object != nil {
			r.put(zone, name.Name(cluster), object)
		}
	}
}

func (r *rig) put(zone int, name string, content []byte) {
	r.t.Helper()
	w, err := r.zones[zone].Create(r.t.Context(), name)
	if err == nil && len(content) > 0 {
		err = w.Append(r.t.Context(), content, backends.Checksum(content))
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) quorum() *quorum.Bucket {
	r.t.Helper()
	var zones []backends.Zone
	for i, b := range r.buckets {
		zones = append(zones, backends.Zone{Name: string(rune('a' + i)), Bucket: b})
	}
	q, err := quorum.New(zones, quorum.Options{})
	if err != nil {
		r.t.Fatal(err)
	}
	return q
}

func (r *rig) catalog() (*Catalog, []Log) {
	r.t.Helper()
	c := NewCatalog(cluster, r.quorum(), true, func(*framev1.Entry) bool { return true })
	if err := c.Read(r.t.Context()); err != nil {
		r.t.Fatal(err)
	}
	return c, c.Logs()
}

// restore restores broker 1 into an empty directory.
func (r *rig) restore(dir string) ([]Result, []Problem, error) {
	r.t.Helper()
	b := Broker{Cluster: cluster, ID: 1, Dirs: []string{dir}}
	if err := b.Check(); err != nil {
		r.t.Fatal(err)
	}
	c, logs := r.catalog()
	logs = b.LastLedLogs(logs)
	b.AssignDirs(logs)
	written, err := b.Restore(r.t.Context(), NewWriter(r.quorum()), logs)
	return written, c.Problems, err
}

// files returns the content of all files below a directory.
func files(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		all[strings.TrimPrefix(path, dir+"/")] = string(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// segmentsOf joins the segment files, which must begin at the offsets of their names.
func segmentsOf(t *testing.T, files map[string]string) (log string) {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if !strings.HasSuffix(name, ".log") {
			continue
		}
		if content := files[name]; content != "" && !strings.HasSuffix(name, fmt.Sprintf("/%020d.log", content[7])) {
			t.Errorf("%s begins at offset %d", name, content[7])
		}
		log += files[name]
	}
	return log
}

func batches(of ...[]byte) string { return string(bytes.Join(of, nil)) }

func flip(zones ...int) func(int, []byte) []byte {
	return func(zone int, object []byte) []byte {
		if slices.Contains(zones, zone) {
			object[len(object)-1] ^= 4
		}
		return object
	}
}

func TestALostBrokerGetsItsLogs(t *testing.T) {
	r := newRig(t)
	r.section(0, 0, 4, nil)
	r.section(0, 4, 3, nil) // Overlaps, and Kafka has truncated its last batch.
	r.lineage = append(r.lineage, &framev1.EpochStart{Epoch: 2, StartOffset: 8})
	r.section(2, 8, 1, func(zone int, o []byte) []byte { // Only a minority has it.
		if zone > 0 {
			return nil
		}
		return o
	})
	r.section(2, 10, 1, flip(0, 1))
	r.start = 1
	r.section(2, 12, 2, func(zone int, o []byte) []byte { return append(o, make([]byte, 100)...) }) // A loss of power.
	dir := t.TempDir()
	written, problems, err := r.restore(dir)
	if err != nil || len(problems) > 0 || len(written) != 1 {
		t.Fatalf("%+v, %v, %v", written, problems, err)
	}
	if w := written[0]; w.First != 1 || w.Next != 16 || len(w.Missing) > 0 {
		t.Errorf("%+v", w)
	}
	got := files(t, dir)
	want := batches(batch(0, 0), batch(0, 2), batch(0, 4), batch(0, 6), batch(2, 8), batch(2, 10), batch(2, 12), batch(2, 14))
	if segmentsOf(t, got) != want {
		t.Errorf("the log is not as it was: %q", got)
	}
	for name, want := range map[string]string{
		"orders-0/leader-epoch-checkpoint": "0\n2\n0 0\n2 8\n",
		"orders-0/partition.metadata":      "version: 0\ntopic_id: " + id.String(),
		"log-start-offset-checkpoint":      "0\n1\norders 0 1\n",
		"replication-offset-checkpoint":    "0\n1\norders 0 16\n",
		"meta.properties":                  "version=1\ncluster.id=c\nnode.id=1\n",
	} {
		if got[name] != want {
			t.Errorf("%s has %q, want %q", name, got[name], want)
		}
	}
	if len(got) < 6 || got[marker] != "" {
		t.Errorf("files %v", slices.Sorted(maps.Keys(got)))
	}
}

func TestWhatIsLostIsNamed(t *testing.T) {
	r := newRig(t)
	r.section(0, 0, 1, nil)
	r.section(0, 2, 3, flip(0, 1, 2))
	r.section(0, 4, 1, nil) // One of the corrupt section's batches.
	r.section(0, 10, 1, nil)
	r.section(0, 12, 1, func(_ int, o []byte) []byte { o[40]++; return o })   // The index is corrupt.
	r.section(0, 14, 1, func(_ int, o []byte) []byte { return o[:len(o)-1] }) // It was never acknowledged.
	r.section(0, 16, 1, func(int, []byte) []byte { return []byte{} })         // It was never used.
	r.put(1, "c/1/0000000007/20261201T1200/README", []byte("not ours"))
	written, problems, err := r.restore(t.TempDir())
	if err != nil || len(written) != 1 || len(problems) != 1 || !strings.Contains(problems[0].Error, "corrupt") {
		t.Fatalf("%+v, %v, %v", written, problems, err)
	}
	why := ""
	for _, m := range written[0].Missing {
		why += fmt.Sprintf("%d-%d %s\n", m.First, m.Last, m.Reason)
	}
	if strings.Count(why, "\n") != 2 || !strings.Contains(why, "2-3 c/1/") || !strings.Contains(why, "6-9 ") ||
		!strings.Contains(why, "CRC-32C") {
		t.Errorf("missing:\n%s", why)
	}
}

// What Kafka has truncated stays away, even if nothing else can be had.
func TestTheLineageStaysIfASectionIsLost(t *testing.T) {
	r := newRig(t)
	r.section(0, 0, 2, nil)
	r.section(0, 4, 2, nil) // Truncated.
	r.lineage = append(r.lineage, &framev1.EpochStart{Epoch: 2, StartOffset: 4})
	r.section(2, 4, 1, flip(0, 1, 2))
	dir := t.TempDir()
	written, _, err := r.restore(dir)
	if err != nil || len(written) != 1 || len(written[0].Missing) != 1 {
		t.Fatalf("%+v, %v", written, err)
	}
	if got := segmentsOf(t, files(t, dir)); got != batches(batch(0, 0), batch(0, 2)) {
		t.Errorf("%q", got)
	}
}

// One zone has a corrupt copy, one has none, and the one with a good copy fails once.
func TestASlowZoneIsAskedAgain(t *testing.T) {
	for _, index := range []bool{true, false} { // What is corrupt: the index, or the records.
		r := newRig(t)
		r.section(0, 0, 2, func(zone int, o []byte) []byte {
			switch {
			case zone == 1:
				return nil
			case zone == 0 && index:
				o[40]++
			case zone == 0:
				o[len(o)-1]++
			}
			return o
		})
		slow := &failOnce{Bucket: r.buckets[2]}
		r.buckets[2] = slow
		slow.fail.Store(index)
		c, logs := r.catalog()
		if len(logs) != 1 || len(c.Problems) > 0 {
			t.Fatalf("%+v, %+v", logs, c.Problems)
		}
		slow.fail.Store(!index)
		logs[0].Dir = t.TempDir()
		written, err := NewWriter(r.quorum()).Write(t.Context(), logs)
		if err != nil || written[0].Next != 4 || len(written[0].Missing) > 0 {
			t.Errorf("%+v, %v", written, err)
		}
		if slow.fail.Load() {
			t.Error("nothing failed")
		}
	}
}

// The daemon of a living broker archives data while an export reads it.
func TestASectionThatHasMovedIsFound(t *testing.T) {
	r := newRig(t)
	r.section(0, 0, 2, nil)
	r.section(0, 4, 2, nil)
	_, logs := r.catalog()
	for _, zone := range r.zones {
		if _, err := zone.Delete(t.Context(), []string{logs[0].Parts[0].Section.Object, logs[0].Parts[1].Section.Object}); err != nil {
			t.Fatal(err)
		}
	}
	r.section(0, 0, 3, nil) // The last batch is lost.
	logs[0].Dir = t.TempDir()
	written, err := NewWriter(r.quorum()).Write(t.Context(), logs)
	if err != nil || written[0].Next != 6 || written[0].Bytes != int64(3*len(batch(0, 0))) {
		t.Errorf("%+v, %v", written, err)
	}
}

// failOnce fails the next read.
type failOnce struct {
	backends.Bucket
	fail atomic.Bool
}

func (b *failOnce) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	if b.fail.CompareAndSwap(true, false) {
		return errors.New("timeout")
	}
	return b.Bucket.ReadAt(ctx, name, p, off)
}

// A producer's coordinator does not write the marker again, so consumers would wait for it for ever.
func TestTransactionsWithoutAnEndAreNamed(t *testing.T) {
	r := newRig(t)
	var log []byte
	for i, b := range []struct{ producer, attributes byte }{{1, 0x10}, {2, 0x10}, {3, 0}, {1, 0x30}, {2, 0x10}, {1, 0x30}} {
		made := batch(0, 2*int64(i))
		made[recordbatch.AttributesAt+1] = b.attributes
		binary.BigEndian.PutUint64(made[recordbatch.ProducerIDAt:], uint64(b.producer))
		binary.BigEndian.PutUint32(made[recordbatch.CRCAt:], backends.Checksum(made[recordbatch.AttributesAt:]))
		log = append(log, made...)
	}
	r.store(log, 0, 11, nil)
	written, _, err := r.restore(t.TempDir())
	if err != nil || len(written) != 1 || !slices.Equal(written[0].OpenTransactions, []int64{2}) {
		t.Errorf("%+v, %v", written, err)
	}
}

func TestAllRecordsWereDeleted(t *testing.T) {
	r := newRig(t)
	r.section(0, 0, 2, nil)
	r.start = 4
	r.section(0, 0, 1, nil)
	dir := t.TempDir()
	if _, _, err := r.restore(dir); err != nil {
		t.Fatal(err)
	}
	// The next record gets the offset that it would have got.
	if content, there := files(t, dir)["orders-0/00000000000000000004.log"]; !there || content != "" {
		t.Errorf("%q, %t", content, there)
	}
}

// A restore that fails or is killed can be run again, and continues.
func TestItGoesOn(t *testing.T) {
	r := newRig(t)
	for i := range int64(30) {
		r.section(0, 2*i, 1, nil)
	}
	whole, dir := t.TempDir(), t.TempDir()
	if _, _, err := r.restore(whole); err != nil {
		t.Fatal(err)
	}
	plan := faulty.NewPlan(1)
	for i := range r.zones {
		r.buckets[i] = faulty.Wrap(r.zones[i], plan)
	}
	b := Broker{Cluster: cluster, ID: 1, Dirs: []string{dir}}
	_, logs := r.catalog()
	b.AssignDirs(logs)
	// Some sections are written, and then the disk is full.
	out, err := openSegments(logs[0].Path()+partial, 500)
	if err != nil {
		t.Fatal(err)
	}
	w := NewWriter(r.quorum())
	if lost, err := w.parts(t.Context(), w.sections.all(t.Context(), logs[0].Parts[:13])[0], out); lost != nil || err != nil {
		t.Fatal(lost, err)
	}
	out.abandon()
	if err := writeFile(filepath.Join(dir, marker), b.properties()); err != nil {
		t.Fatal(err)
	}
	broken := errors.New("no zone answers")
	plan.Set(faulty.Faults{Fail: 1, Err: broken}, faulty.Read)
	if _, err := b.Restore(t.Context(), NewWriter(r.quorum()), logs); err == nil || files(t, dir)["meta.properties"] != "" {
		t.Errorf("%v; the broker must not start", err)
	}
	if err := (&Broker{Cluster: cluster, ID: 2, Dirs: []string{dir}}).Check(); err == nil {
		t.Error("another broker may be restored into it")
	}
	plan.Set(faulty.Faults{}, faulty.Read)
	written, _, err := r.restore(dir)
	if err != nil || written[0].Next != 60 || len(written[0].Missing) > 0 {
		t.Errorf("%+v, %v", written, err)
	}
	if got, want := files(t, dir), files(t, whole); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)))
	}
}

// Between two runs, the lost host may come back without the end of its log, and write another.
func TestItDoesNotGoOnWithWhatWasTruncated(t *testing.T) {
	r := newRig(t)
	r.section(0, 0, 5, nil)
	dir := t.TempDir()
	if _, _, err := r.restore(dir); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(dir, meta), filepath.Join(dir, marker)); err != nil { // It was interrupted before the end.
		t.Fatal(err)
	}
	r.lineage = append(r.lineage, &framev1.EpochStart{Epoch: 2, StartOffset: 8})
	r.section(2, 8, 1, nil)
	written, _, err := r.restore(dir)
	if err != nil || written[0].Next != 10 {
		t.Fatalf("%+v, %v", written, err)
	}
	want := batches(batch(0, 0), batch(0, 2), batch(0, 4), batch(0, 6), batch(2, 8))
	if got := segmentsOf(t, files(t, dir)); got != want {
		t.Errorf("the log has what was truncated: %q", got)
	}
}

// A run may end when some directories are finished, and others are not.
func TestDirectoriesAreFinishedTogether(t *testing.T) {
	r := newRig(t)
	r.section(0, 0, 2, nil)
	b := Broker{Cluster: cluster, ID: 1, Dirs: []string{t.TempDir(), t.TempDir()}}
	restore := func() error {
		if err := b.Check(); err != nil {
			return err
		}
		_, logs := r.catalog()
		b.AssignDirs(logs)
		_, err := b.Restore(t.Context(), NewWriter(r.quorum()), logs)
		return err
	}
	if err := errors.Join(restore(), os.Rename(filepath.Join(b.Dirs[1], meta), filepath.Join(b.Dirs[1], marker))); err != nil {
		t.Fatal(err)
	}
	want := files(t, b.Dirs[0])
	if err := restore(); err != nil {
		t.Fatal(err)
	}
	if got := files(t, b.Dirs[0]); !maps.Equal(got, want) || !has(b.Dirs[1], meta) || has(b.Dirs[1], marker) {
		t.Errorf("got %v", got)
	}
	if err := restore(); err == nil || !strings.Contains(err.Error(), "not empty") {
		t.Errorf("a finished broker may be restored again: %v", err)
	}
}

// What was lost in an interrupted run may be back.
func TestTheNextRunLooksAgain(t *testing.T) {
	r, dir := newRig(t), t.TempDir()
	r.section(0, 0, 2, nil)
	r.section(0, 8, 2, nil)
	if written, _, err := r.restore(dir); err != nil || len(written[0].Missing) != 1 {
		t.Fatalf("%+v, %v", written, err)
	}
	r.section(0, 4, 2, nil)
	if err := os.Rename(filepath.Join(dir, meta), filepath.Join(dir, marker)); err != nil { // It did not get that far.
		t.Fatal(err)
	}
	if written, _, err := r.restore(dir); err != nil || len(written[0].Missing) > 0 || written[0].Next != 12 {
		t.Errorf("%+v, %v", written, err)
	}
}

// An export begins anew: the last one may have been of other offsets.
func TestAnExportBeginsAnew(t *testing.T) {
	r := newRig(t)
	r.section(0, 0, 20, nil)
	_, logs := r.catalog()
	logs[0].Dir = t.TempDir()
	out, err := openSegments(logs[0].Path()+partial, 500)
	if err == nil {
		err = errors.Join(out.append(batch(0, 30), recordbatch.Header{BaseOffset: 30, LastOffset: 31, Size: len(batch(0, 30))}), out.finish())
	}
	if err != nil {
		t.Fatal(err)
	}
	written, err := NewWriter(r.quorum()).Write(t.Context(), logs)
	if err != nil || written[0].Next != 40 || len(written[0].Missing) > 0 {
		t.Errorf("%+v, %v", written, err)
	}
}

// Root can read file zones and the daemon's secrets, but the broker must be able to use what it writes.
func TestTheBrokersUserOwnsTheLogs(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("takes root")
	}
	r, dir := newRig(t), t.TempDir()
	r.section(0, 0, 1, nil)
	const user = 1234
	if err := os.Chown(dir, user, user); err != nil {
		t.Fatal(err)
	}
	if _, _, err := r.restore(dir); err != nil {
		t.Fatal(err)
	}
	err := filepath.WalkDir(dir, func(path string, f fs.DirEntry, _ error) error {
		info, err := f.Info()
		if err == nil && info.Sys().(*syscall.Stat_t).Uid != user {
			t.Errorf("%s belongs to somebody else", path)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

func TestOnlyEmptyDirectoriesAreUsed(t *testing.T) {
	dir := t.TempDir()
	b := Broker{Cluster: cluster, ID: 1, Dirs: []string{dir}}
	if err := b.Check(); err != nil {
		t.Error(err)
	}
	if err := os.Mkdir(filepath.Join(dir, "__cluster_metadata-0"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := b.Check(); err == nil || !strings.Contains(err.Error(), "not empty") {
		t.Errorf("%v", err)
	}
	b.Dirs = []string{filepath.Join(dir, "none")}
	if err := b.Check(); err == nil || !strings.Contains(err.Error(), "does not exist") {
		t.Errorf("%v", err)
	}
}

func TestTooFewZonesAnswer(t *testing.T) {
	r := newRig(t)
	r.section(0, 0, 1, nil)
	plan := faulty.NewPlan(1)
	plan.Set(faulty.Faults{Fail: 1, Err: errors.New("down")}, faulty.List)
	r.buckets[0], r.buckets[1] = faulty.Wrap(r.zones[0], plan), faulty.Wrap(r.zones[1], plan)
	c := NewCatalog(cluster, r.quorum(), true, func(*framev1.Entry) bool { return true })
	if err := c.Read(t.Context()); err == nil {
		t.Errorf("one zone of three cannot know everything: %v", c.Sections)
	}
}

// An object may take frames long after it was opened, and after newer ones.
func TestObjectsThatAreOpenForLong(t *testing.T) {
	r := newRig(t)
	r.section(0, 0, 1, nil)
	newest := frame.ObjectID{Broker: 1, Incarnation: 7, ULID: ulid.MustNew(ulid.Timestamp(opened.Add(8*time.Minute)), ulid.DefaultEntropy())}
	for openFor, want := range map[time.Duration]int{time.Minute: 0, 10 * time.Minute: 1} {
		c := NewCatalog(cluster, r.quorum(), true, func(*framev1.Entry) bool { return true })
		if err := c.ReadSince(t.Context(), 1, &newest, openFor); err != nil || len(c.Logs()) != want {
			t.Errorf("open for %v: %d logs, want %d, %v", openFor, len(c.Logs()), want, err)
		}
	}
}

// Only what a quorum has needs no upload again.
func TestHeldTo(t *testing.T) {
	const now = 8 // The sections are of incarnation 7.
	r := newRig(t)
	r.section(0, 0, 2, nil)
	r.section(0, 4, 2, nil)
	held := func(from int64, before uint32, want int64) {
		t.Helper()
		_, logs := r.catalog()
		if got := logs[0].DurableEnd(from, before); got != want {
			t.Errorf("held from %d to %d, want %d", from, got, want)
		}
	}
	held(0, now, 8)
	held(0, now-1, 0)
	only := func(zone int) func(int, []byte) []byte {
		return func(z int, o []byte) []byte {
			if z != zone {
				return nil
			}
			return o
		}
	}
	r.section(0, 8, 2, only(1))
	r.section(0, 12, 2, nil)
	held(0, now, 8)
	held(2, now, 8)
	held(12, now, 16)
	r.section(0, 8, 2, only(2)) // In two zones now, but no quorum has answered for either copy.
	held(0, now, 8)
	r.section(0, 8, 2, nil)
	held(0, now, 16)
}
