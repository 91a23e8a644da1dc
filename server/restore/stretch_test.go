package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/recordbatch"
	"github.com/walbridge/walbridge/server/segment/segmenttest"
)

func TestWhatIsReadAtOnce(t *testing.T) {
	section := func(object string, at int64, length uint32) storedlog.Part {
		return storedlog.Part{Section: &storedlog.Section{Object: object, Position: at, Length: length}}
	}
	logs := [][]storedlog.Part{
		{section("a", 100, 50), section("a", 400, 50), section("a", 400+maxGap+100, 10), section("b", 0, longest+1), section("b", longest+1, 1)},
		{section("a", 150, 50), section("a", 350, 50), section("c", 10, 10)},
		{section("b", longest+2, 9), section("a", 0, 10)}, // The store's order is not the log's.
	}
	var got []string
	for s, shares := nextStretch(logs); s != nil; s, shares = nextStretch(logs) {
		read := fmt.Sprintf("%s %d-%d:", s.object, s.at, s.end)
		for _, p := range shares {
			read += fmt.Sprintf(" %d@%d", p.log, p.Section.Position)
		}
		got = append(got, read)
	}
	want := []string{
		"a 100-450: 0@100 0@400 1@150 1@350",
		fmt.Sprintf("a %d-%d: 0@%[1]d", 400+maxGap+100, 400+maxGap+110),
		fmt.Sprintf("b 0-%d: 0@0", longest+1),
		fmt.Sprintf("b %d-%d: 0@%[1]d 2@%[3]d", longest+1, longest+11, longest+2),
		"a 0-10: 2@0",
		"c 10-20: 1@10",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%q, want\n%q", got, want)
	}
}

// The archive has sections that are longer than what may be in memory otherwise.
func TestALongTail(t *testing.T) {
	r := newRig(t)
	r.store(segmenttest.BatchOf(make([]byte, tailMemory), 0, 1, 0, 5), 0, 0, nil)
	r.section(0, 1, 1, nil)
	_, logs := r.catalog()
	if offsets, lost := r.tail(logs[0]); !slices.Equal(offsets, []int64{0, 1}) || len(lost) > 0 {
		t.Errorf("got the batches at %d, and lost %v", offsets, lost)
	}
}

// tail returns the offsets of all record batches that can be read of a log, and what is lost.
func (r *rig) tail(l Log) (offsets []int64, lost []storedlog.Range) {
	r.t.Helper()
	err := l.ReadTail(r.t.Context(), r.quorum(), l.Parts, func(m Gap) { lost = append(lost, m.Range) }, func(b []byte) error {
		for _, h := range recordbatch.All(b) {
			offsets = append(offsets, h.BaseOffset)
		}
		return nil
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return offsets, lost
}

// What is corrupt in all zones must not keep a log from records for ever.
func TestATailGoesOnAfterWhatIsLost(t *testing.T) {
	r := newRig(t)
	r.section(0, 0, 1, nil)
	r.section(0, 2, 2, flip(0, 1, 2))
	r.section(0, 4, 1, nil) // has the second half of it
	r.section(0, 6, 1, nil)
	_, logs := r.catalog()
	offsets, lost := r.tail(logs[0])
	if !slices.Equal(offsets, []int64{0, 4, 6}) || !slices.Equal(lost, []storedlog.Range{{First: 2, Last: 3}}) {
		t.Errorf("got the batches at %d, and lost %v", offsets, lost)
	}
}

// silent is a zone that lists its objects, and then gives no more.
type silent struct{ backends.Bucket }

func (silent) ReadAt(context.Context, string, []byte, int64) error { return errors.New("timeout") }

// A frame is stored again, in another object, if no quorum has taken it. What was never acknowledged ends the tail.
func TestATailHasWhatWasStoredAgain(t *testing.T) {
	r := newRig(t)
	r.section(0, 0, 1, nil)
	only := func(zone int, object []byte) []byte {
		if zone > 0 {
			return object[:len(object)/2]
		}
		return object
	}
	r.section(0, 2, 1, only)
	r.section(0, 2, 1, nil)
	r.section(0, 4, 1, only)
	_, logs := r.catalog()
	r.buckets[0] = silent{r.buckets[0]}
	if offsets, lost := r.tail(logs[0]); !slices.Equal(offsets, []int64{0, 2}) || len(lost) > 0 {
		t.Errorf("got the batches at %d, and lost %v", offsets, lost)
	}
}

// A log that has lost a section goes on alone, and the others do not notice.
func TestLogsAreReadTogether(t *testing.T) {
	const partitions, frames = together + 5, 20
	r := newRig(t)
	for f := range int64(frames) {
		var sections []frame.Section
		for p := range int32(partitions) {
			sections = append(sections, r.of(p, batch(0, 2*f), 2*f, 2*f+1))
		}
		change := func(_ int, object []byte) []byte { return object }
		if f == 3 {
			change = flip(0, 1, 2) // The last section.
		}
		r.frame(change, sections...)
	}
	reads := &counted{Bucket: r.buckets[0]}
	r.buckets[0] = reads
	_, logs := r.catalog()
	dir := t.TempDir()
	for i := range logs {
		logs[i].Dir = dir
	}
	reads.Store(0)
	written, err := NewWriter(r.quorum()).Write(t.Context(), logs)
	if err != nil || len(written) != partitions {
		t.Fatal(len(written), err)
	}
	for _, w := range written {
		missing := 0
		if w.Partition == partitions-1 {
			missing = 1
		}
		if w.Next != 2*frames || len(w.Missing) != missing || w.Bytes != int64((frames-missing)*len(batch(0, 0))) {
			t.Errorf("%+v", w)
		}
	}
	if n := reads.Load(); n > 5*frames {
		t.Errorf("%d reads of %d frames", n, frames)
	}
}

// counted counts reads.
type counted struct {
	backends.Bucket
	atomic.Int64
}

func (b *counted) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	b.Add(1)
	return b.Bucket.ReadAt(ctx, name, p, off)
}
