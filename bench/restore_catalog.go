package main

import (
	"context"
	"fmt"
	"iter"
	"math"
	"os"
	"path"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/catalog"
	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/segment/segmenttest"
)

const (
	dayWindows, dayPartitions = 24 * 60, 50
	// framesPerWindow is 100 per second, each in its own object, as on S3 Express.
	framesPerWindow = 6000
	// openWindows is the number of windows that have no summary yet.
	openWindows = 5
)

// catalogRSS measures this process's peak RSS while it indexes a day of RF=1 data and reads the last two minutes.
func catalogRSS(ctx context.Context) ([]Row, error) {
	debug.FreeOSMemory()
	defer debug.SetGCPercent(debug.SetGCPercent(100)) // As in `walbridge restore`.
	// Reset the peak; see proc_pid_clear_refs(5).
	if err := os.WriteFile("/proc/self/clear_refs", []byte("5"), 0); err != nil {
		return nil, err
	}
	start := time.Now()
	if err := readDay(ctx); err != nil {
		return nil, err
	}
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return nil, err
	}
	var peakKiB float64
	_, line, _ := strings.Cut(string(status), "VmHWM:")
	_, err = fmt.Sscan(line, &peakKiB)
	return []Row{
		atMost("restore.catalog_rss", "MiB", peakKiB/1024, 256),
		report("restore.catalog_seconds", "s", time.Since(start).Seconds()),
	}, err
}

func readDay(ctx context.Context) error {
	const end, tail = dayWindows * framesPerWindow, 2 * framesPerWindow
	store := &syntheticDay{start: time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)}
	c := catalog.New(clusterID, store, true, func(*framev1.Entry) bool { return true })
	if err := c.Read(ctx); err != nil {
		return err
	}
	var tails []catalog.Selection
	for _, l := range c.Logs() {
		if l.End(0) != end {
			return fmt.Errorf("%s ends at %d, want %d", l, l.End(0), end)
		}
		tails = append(tails, catalog.Selection{Log: &l, Range: storedlog.Range{First: end - tail, Last: math.MaxInt32}})
	}
	offsets := int64(0)
	err := catalog.ReadBatches(ctx, store, tails, func(_ int, chunk catalog.Chunk) error {
		offsets += chunk.Last - chunk.First + 1
		return chunk.Lost
	})
	if err == nil && offsets != tail*dayPartitions {
		err = fmt.Errorf("read %d offsets, want %d", offsets, tail*dayPartitions)
	}
	return err
}

// syntheticDay is a catalog.Store that generates its objects. Frame n has offset n of every partition.
type syntheticDay struct {
	backends.Bucket
	start time.Time
}

func (d *syntheticDay) object(n int64) frame.ObjectID {
	id := frame.ObjectID{Broker: 1, Incarnation: 1}
	_ = id.ULID.SetTime(ulid.Timestamp(d.start) + uint64(n)*10)
	return id
}

func (d *syntheticDay) Caps() backends.Caps { return backends.Caps{Appends: 1} }

func (d *syntheticDay) Dirs(_ context.Context, dir string) (dirs []string, _ error) {
	for window := range int64(dayWindows) {
		child := path.Dir(d.object(window * framesPerWindow).Name(clusterID))
		for path.Dir(child) != dir {
			child = path.Dir(child)
		}
		dirs = append(dirs, child)
	}
	return slices.Compact(dirs), nil
}

func (d *syntheticDay) List(_ context.Context, dir string) iter.Seq2[backends.Object, error] {
	w := &catalog.Window{Dir: dir}
	if opened, err := frame.ParseWindowDir(dir); err == nil {
		window := int64(opened.Sub(d.start) / time.Minute)
		size := int64(len(d.frame(window * framesPerWindow)))
		for n := range int64(framesPerWindow) {
			name := dir + "/" + d.object(window*framesPerWindow+n).ULID.String()
			w.Objects = append(w.Objects, backends.Object{Name: name, Size: size, DurableSize: size})
		}
		if window < dayWindows-openWindows {
			w.Objects = append(w.Objects, backends.Object{Name: w.SummaryName(), Size: int64(len(d.summary(opened)))})
		}
	}
	return func(yield func(backends.Object, error) bool) {
		for _, o := range w.Objects {
			if !yield(o, nil) {
				return
			}
		}
	}
}

// sections returns the sections of frame n.
func (d *syntheticDay) sections(n int64) (sections []frame.Section) {
	id, batch := slices.Repeat([]byte{1}, 16), segmenttest.Batch(n, 1, 0, 0)
	for partition := range int32(dayPartitions) {
		sections = append(sections, frame.Section{Chunks: [][]byte{batch}, Entry: &framev1.Entry{
			TopicId: id, Topic: "orders", Partition: partition, SegmentId: id, LogDirId: id, SegmentBytes: 1 << 30,
			Restorable: true, Lineage: []*framev1.EpochStart{{}}, BaseOffset: n, LastOffset: n,
			Length: uint32(len(batch)), Crc32C: backends.Checksum(batch),
		}})
	}
	return sections
}

// frame returns frame n. From offset 2^21 on, all frames have the same size.
func (d *syntheticDay) frame(n int64) []byte {
	f, err := frame.Encode(frame.Identity{ClusterID: clusterID, BrokerID: 1, Incarnation: 1}, d.sections(n))
	if err != nil {
		panic(err)
	}
	return f.Bytes
}

func (d *syntheticDay) summary(opened time.Time) []byte {
	first := int64(opened.Sub(d.start)/time.Minute) * framesPerWindow
	var summary framev1.WindowSummary
	for _, s := range d.sections(first + framesPerWindow - 1) {
		summary.Groups = append(summary.Groups, &framev1.SectionGroup{
			LastEntry: s.Entry, LastObject: d.object(s.Entry.GetLastOffset()).ULID.Bytes(), Durable: true,
			OffsetRuns: []int64{first, framesPerWindow}, Sections: framesPerWindow,
			Bytes: framesPerWindow * int64(s.Entry.GetLength()),
		})
	}
	return catalog.Seal(&summary)
}

func (d *syntheticDay) ReadValid(
	_ context.Context, name string, length int, off int64, valid func([]byte) error,
) ([]byte, error) {
	var b []byte
	if _, id, err := frame.ParseName(name); err == nil {
		b = d.frame(int64(id.ULID.Time()-ulid.Timestamp(d.start)) / 10)
	} else if opened, err := frame.ParseWindowDir(path.Dir(name)); err == nil {
		b = d.summary(opened)
	}
	if off+int64(length) > int64(len(b)) {
		return nil, backends.ErrRange
	}
	if b = b[off:][:length]; valid != nil {
		return b, valid(b)
	}
	return b, nil
}
