package catalog

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/catalog/catalogtest"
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
	f := catalogtest.New(t)
	f.PutFrame(nil, f.Section(0, segmenttest.BatchOf(make([]byte, tailMemory), 0, 1, 0, 5), 0, 0))
	f.PutBatches(0, 1, 1, nil)
	logs := readLogs(t, f)
	if offsets, lost := tailOffsets(t, f, logs[0]); !slices.Equal(offsets, []int64{0, 1}) || len(lost) > 0 {
		t.Errorf("got the batches at %d, and lost %v", offsets, lost)
	}
}

// tail returns the offsets of all record batches that can be read of a log, and what is lost.
func tailOffsets(t *testing.T, f *catalogtest.Fixture, l Log) (offsets []int64, lost []storedlog.Range) {
	t.Helper()
	err := l.ReadTail(t.Context(), f.Quorum(), l.Parts, func(m Gap) { lost = append(lost, m.Range) }, func(b []byte) error {
		for _, h := range recordbatch.All(b) {
			offsets = append(offsets, h.BaseOffset)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return offsets, lost
}

// What is corrupt in all zones must not keep a log from records for ever.
func TestATailGoesOnAfterWhatIsLost(t *testing.T) {
	f := catalogtest.New(t)
	f.PutBatches(0, 0, 1, nil)
	f.PutBatches(0, 2, 2, catalogtest.Corrupt(0, 1, 2))
	f.PutBatches(0, 4, 1, nil) // has the second half of it
	f.PutBatches(0, 6, 1, nil)
	logs := readLogs(t, f)
	offsets, lost := tailOffsets(t, f, logs[0])
	if !slices.Equal(offsets, []int64{0, 4, 6}) || !slices.Equal(lost, []storedlog.Range{{First: 2, Last: 3}}) {
		t.Errorf("got the batches at %d, and lost %v", offsets, lost)
	}
}

// silent is a zone that lists its objects, and then gives no more.
type silent struct{ backends.Bucket }

func (silent) ReadAt(context.Context, string, []byte, int64) error { return errors.New("timeout") }

// A frame is stored again, in another object, if no quorum has taken it. What was never acknowledged ends the tail.
func TestATailHasWhatWasStoredAgain(t *testing.T) {
	f := catalogtest.New(t)
	f.PutBatches(0, 0, 1, nil)
	only := func(zone int, object []byte) []byte {
		if zone > 0 {
			return object[:len(object)/2]
		}
		return object
	}
	f.PutBatches(0, 2, 1, only)
	f.PutBatches(0, 2, 1, nil)
	f.PutBatches(0, 4, 1, only)
	logs := readLogs(t, f)
	f.Buckets[0] = silent{f.Buckets[0]}
	if offsets, lost := tailOffsets(t, f, logs[0]); !slices.Equal(offsets, []int64{0, 2}) || len(lost) > 0 {
		t.Errorf("got the batches at %d, and lost %v", offsets, lost)
	}
}

func TestTooFewZonesAnswer(t *testing.T) {
	f := catalogtest.New(t)
	f.PutBatches(0, 0, 1, nil)
	plan := faulty.NewPlan(1)
	plan.Set(faulty.Faults{Fail: 1, Err: errors.New("down")}, faulty.List)
	f.Buckets[0], f.Buckets[1] = faulty.Wrap(f.Buckets[0], plan), faulty.Wrap(f.Buckets[1], plan)
	c := New(catalogtest.Cluster, f.Quorum(), true, func(*framev1.Entry) bool { return true })
	if err := c.Read(t.Context()); err == nil {
		t.Errorf("one zone of three cannot know everything: %v", c.Sections)
	}
}

// An object may take frames long after it was opened, and after newer ones.
func TestObjectsThatAreOpenForLong(t *testing.T) {
	f := catalogtest.New(t)
	f.PutBatches(0, 0, 1, nil)
	newest := frame.ObjectID{Broker: 1, Incarnation: 7, ULID: ulid.MustNew(ulid.Timestamp(catalogtest.Window.Add(8*time.Minute)), ulid.DefaultEntropy())}
	for openFor, want := range map[time.Duration]int{time.Minute: 0, 10 * time.Minute: 1} {
		c := New(catalogtest.Cluster, f.Quorum(), true, func(*framev1.Entry) bool { return true })
		if err := c.ReadSince(t.Context(), 1, &newest, openFor); err != nil || len(c.Logs()) != want {
			t.Errorf("open for %v: %d logs, want %d, %v", openFor, len(c.Logs()), want, err)
		}
	}
}

// Only what a quorum has needs no upload again.
func TestHeldTo(t *testing.T) {
	const now = 8 // The sections are of incarnation 7.
	f := catalogtest.New(t)
	f.PutBatches(0, 0, 2, nil)
	f.PutBatches(0, 4, 2, nil)
	held := func(from int64, before uint32, want int64) {
		t.Helper()
		logs := readLogs(t, f)
		if got := logs[0].DurableEnd(from, before); got != want {
			t.Errorf("held from %d to %d, want %d", from, got, want)
		}
	}
	held(0, now, 8)
	held(0, now-1, 0)
	f.PutBatches(0, 8, 2, catalogtest.OnlyIn(1))
	f.PutBatches(0, 12, 2, nil)
	held(0, now, 8)
	held(2, now, 8)
	held(12, now, 16)
	f.PutBatches(0, 8, 2, catalogtest.OnlyIn(2)) // In two zones now, but no quorum has answered for either copy.
	held(0, now, 8)
	f.PutBatches(0, 8, 2, nil)
	held(0, now, 16)
}

func readLogs(t *testing.T, f *catalogtest.Fixture) []Log {
	t.Helper()
	c := New(catalogtest.Cluster, f.Quorum(), true, func(*framev1.Entry) bool { return true })
	require.NoError(t, c.Read(t.Context()))
	return c.Logs()
}

func TestWalk(t *testing.T) {
	f := catalogtest.New(t)
	for _, dir := range []string{
		"1/0000000007/20261201T1200", "2/0000000007/20261201T1200",
		"1/0000000007/foreign", "1/7/20261201T1200", "1/epochs", "01/0000000007/20261201T1200", "doctor",
	} {
		f.Put(0, "c/"+dir+"/object", nil)
	}
	var visited []string
	require.NoError(t, Walk(t.Context(), f.Buckets[0], Root("c", nil), func(dir Dir) error {
		if visited = append(visited, dir.Path); dir.Broker == 2 {
			return fs.SkipDir
		}
		return nil
	}))
	require.Equal(t, []string{"c", "c/1", "c/1/0000000007", "c/1/0000000007/20261201T1200", "c/2"}, visited)
}
