// Package restore writes stored logs as Kafka segment files and rebuilds the log directories of a lost broker.
package restore

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/catalog"
	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/recordbatch"
)

// Log is a stored log with its destination.
type Log struct {
	catalog.Log
	// Dir is the parent of the partition directory.
	Dir string
	// Offsets selects the records to write. Batches are never split.
	Offsets storedlog.Range
}

// Logs returns the catalog's logs, each selected from its log start offset to its end.
func Logs(c *catalog.Catalog) (logs []Log) {
	for _, l := range c.Logs() {
		logs = append(logs, Log{Log: l, Offsets: storedlog.Range{First: l.Start, Last: math.MaxInt64 - 1}})
	}
	return logs
}

// Path returns the partition directory.
func (l *Log) Path() string { return filepath.Join(l.Dir, l.String()) }

// Exists reports whether the partition's directory exists.
func (l *Log) Exists() bool { return exists(l.Path()) }

// Result describes a written partition. Its JSON form is CLI output and must stay backward compatible.
type Result struct {
	Topic     string `json:"topic"`
	TopicID   string `json:"topic_id"`
	Partition int32  `json:"partition"`
	// Dir is the partition directory.
	Dir      string `json:"dir"`
	LogStart int64  `json:"log_start"`
	// First is the first offset, and Next the one after the last.
	First int64 `json:"first_offset"`
	Next  int64 `json:"next_offset"`
	// Bytes is the total size of the record batches.
	Bytes   int64         `json:"bytes"`
	Missing []catalog.Gap `json:"missing"`
	// OpenTransactions lists the first offsets of transactions without a commit or abort marker.
	OpenTransactions []int64 `json:"open_transactions,omitempty"`
	// highWatermark is the end of the quorum-durable records. Later records were never acknowledged.
	highWatermark int64
}

// selectParts clips parts to l.Offsets, starting no earlier than next.
func (l *Log) selectParts(all []storedlog.Part, next int64) (parts []storedlog.Part) {
	for _, p := range all {
		p.First, p.Last = max(p.First, l.Offsets.First, next), min(p.Last, l.Offsets.Last)
		if p.First <= p.Last {
			parts = append(parts, p)
		}
	}
	return parts
}

// Plan returns the expected result of Write if all sections are readable. Bytes is an estimate.
func (l *Log) Plan() Result {
	w := l.result(l.Stored(), nil)
	for _, p := range l.selectParts(l.Parts, 0) {
		w.Bytes += int64(float64(p.Section.Length) * float64(p.Last-p.First+1) / float64(p.Section.Last-p.Section.First+1))
	}
	return w
}

// result reports the selected offsets that are not in have, using lost to explain the gaps.
func (l *Log) result(have storedlog.Ranges, lost []catalog.Gap) Result {
	w := Result{
		Topic: l.Topic, TopicID: l.TopicID.String(), Partition: l.ID, Dir: l.Path(), LogStart: l.Start,
		First: l.Offsets.First, Next: l.Offsets.First, Missing: []catalog.Gap{},
	}
	if len(have) > 0 {
		w.First = max(w.First, have[0].First)
	}
	parts := l.selectParts(l.Parts, 0)
	if len(parts) == 0 {
		return w
	}
	w.Next = parts[len(parts)-1].Last + 1
	for _, s := range l.Conflicting {
		lost = append(lost, catalog.Gap{
			Range:  storedlog.Range{First: s.First, Last: s.Last},
			Reason: s.Object + ": stored twice with different bytes",
		})
	}
	for _, gap := range have.Gaps(storedlog.Range{First: l.Offsets.First, Last: w.Next - 1}) {
		m := catalog.Gap{Range: gap, Reason: "not found in any reachable bucket"}
		for _, s := range lost {
			if s.First <= gap.Last && s.Last >= gap.First {
				m.Reason = s.Reason
			}
		}
		w.Missing = append(w.Missing, m)
	}
	return w
}

// Writer writes partition directories in Kafka's on-disk format.
type Writer struct {
	// resume reuses the files of an interrupted run.
	resume bool

	store  catalog.Store
	reader *catalog.SectionReader
	bytes  atomic.Int64
	// Semaphores that limit concurrent window rescans and fsyncs.
	rescanSlots, syncSlots chan struct{}
}

// bufferBytes bounds the data that has been read but not yet written.
const bufferBytes = 256 << 20

// concurrency limits concurrent directory opens and window rescans.
const concurrency = 8

// NewWriter returns a Writer that reads from store.
func NewWriter(store catalog.Store) *Writer {
	return &Writer{
		store: store, reader: catalog.NewSectionReader(store, bufferBytes),
		rescanSlots: make(chan struct{}, concurrency), syncSlots: make(chan struct{}, 32),
	}
}

// Bytes returns the number of bytes written so far. It may be called concurrently with Write.
func (w *Writer) Bytes() int64 { return w.bytes.Load() }

// groupSize is the number of partitions processed together. Larger groups coalesce more reads.
const groupSize = 256

// Write writes the logs. Lost sections are reported in Result.Missing, not as an error.
func (w *Writer) Write(ctx context.Context, logs []Log) ([]Result, error) {
	written := make([]Result, len(logs))
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		for first := 0; first < len(logs); first += groupSize {
			last := min(first+groupSize, len(logs))
			if err := w.writeGroup(ctx, group, logs[first:last], written[first:last]); err != nil {
				return err
			}
		}
		return nil
	})
	return written, group.Wait()
}

// writeGroup returns once the group has been read, so that its fsyncs overlap with the next group's reads.
func (w *Writer) writeGroup(ctx context.Context, writing *errgroup.Group, logs []Log, written []Result) error {
	dirs, outs := make([]string, len(logs)), make([]*segmentWriter, len(logs))
	parts := make([][]storedlog.Part, len(logs))
	opening := errgroup.Group{}
	opening.SetLimit(concurrency)
	for i := range logs {
		opening.Go(func() (err error) {
			if dirs[i], outs[i], err = w.open(&logs[i]); err != nil {
				return fmt.Errorf("%s: %w", logs[i], err)
			}
			if dirs[i] != logs[i].Path() {
				parts[i] = logs[i].selectParts(logs[i].Parts, outs[i].next)
			}
			return nil
		})
	}
	if err := opening.Wait(); err != nil {
		return err
	}
	var reading sync.WaitGroup
	reading.Add(len(logs))
	for i, read := range w.reader.ReadParts(ctx, parts...) {
		writing.Go(func() error {
			defer outs[i].abort()
			lost, err := w.copyLog(ctx, &logs[i], outs[i], read)
			w.syncSlots <- struct{}{}
			defer func() { <-w.syncSlots }()
			reading.Done()
			if err == nil {
				written[i], err = logs[i].finish(dirs[i], outs[i], lost)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", logs[i], err)
			}
			return nil
		})
	}
	reading.Wait()
	return ctx.Err()
}

// open returns the partition directory and a writer positioned after its reusable segments. The directory name ends in
// partialSuffix until the partition is complete.
func (w *Writer) open(l *Log) (string, *segmentWriter, error) {
	finalDir, size := l.Path(), int64(l.Newest.Leader.SegmentBytes)
	dir := finalDir + partialSuffix
	if w.resume && l.Exists() {
		dir = finalDir
	}
	if w.resume && exists(dir) {
		out, err := openSegments(dir, size)
		if err != nil {
			return "", nil, err
		}
		next := out.next
		if dir == finalDir {
			next = l.Plan().Next
		}
		if !l.hasGaps(out.written, next) && !l.Truncated(out.epochs, out.next) {
			return dir, out, nil
		}
	}
	// Start over. Previously missing sections may be readable now, and rereading them yields the reason if not. The old
	// host may also have become leader again and truncated the log.
	if err := os.RemoveAll(dir); err != nil {
		return "", nil, err
	}
	out, err := openSegments(finalDir+partialSuffix, size)
	return finalDir + partialSuffix, out, err
}

// finish syncs the partition and renames its directory to the final name.
func (l *Log) finish(dir string, out *segmentWriter, lost []catalog.Gap) (Result, error) {
	if finalDir := l.Path(); dir != finalDir {
		err := out.finish()
		if err == nil {
			err = l.writeMetadata(dir, out)
		}
		if err == nil {
			err = os.Rename(dir, finalDir)
		}
		if err != nil {
			return Result{}, err
		}
	}
	result := l.result(out.written, lost)
	result.Next, result.Bytes = max(out.next, l.Offsets.First), out.bytes
	result.OpenTransactions = slices.Sorted(maps.Values(out.openTransactions))
	for _, s := range l.Sections {
		if s.Durable && s.Last < result.Next {
			result.highWatermark = max(result.highWatermark, s.Last+1)
		}
	}
	return result, nil
}

// hasGaps reports whether selected offsets below next are stored but not in have.
func (l *Log) hasGaps(have storedlog.Ranges, next int64) bool {
	return slices.ContainsFunc(l.selectParts(l.Parts, 0), func(p storedlog.Part) bool {
		return len(have.Gaps(storedlog.Range{First: p.First, Last: min(p.Last, next-1)})) > 0
	})
}

// copyLog writes a log's record batches. If a section is lost, it falls back to overlapping sections.
func (w *Writer) copyLog(
	ctx context.Context, l *Log, out *segmentWriter, parts iter.Seq[catalog.PartData],
) (lost []catalog.Gap, err error) {
	log, sections := l.Log.Log, l.Sections
	rescanned := map[string]bool{} // by window
	for ; ; parts = w.reader.ReadParts(ctx, l.selectParts(log.Parts, out.next))[0] {
		failed, err := w.writeParts(ctx, parts, out)
		if failed == nil {
			return lost, err
		}
		s := *failed
		window := path.Dir(s.Object)
		if errors.Is(err, backends.ErrNotFound) && !rescanned[window] { // It may have been archived meanwhile.
			rescanned[window] = true
			w.rescanSlots <- struct{}{}
			current, rescanErr := catalog.Rescan(ctx, w.store, s.Object, func(e *framev1.Entry) bool {
				return l.Partition == catalog.PartitionOf(e)
			})
			<-w.rescanSlots
			if rescanErr != nil {
				return nil, rescanErr
			}
			sections = slices.DeleteFunc(slices.Clone(sections), func(o storedlog.Section) bool {
				return path.Dir(o.Object) == window
			})
			sections = append(sections, current...)
			log = log.With(sections)
			continue
		}
		lost = append(lost, catalog.Gap{
			Range: storedlog.Range{First: s.First, Last: s.Last}, Reason: s.Object + ": " + err.Error(),
		})
		sections = storedlog.Without(sections, s)
		log = log.With(sections)
	}
}

// writeParts stops at the first lost section and returns it.
func (w *Writer) writeParts(
	ctx context.Context, parts iter.Seq[catalog.PartData], out *segmentWriter,
) (failed *storedlog.Section, err error) {
	for f := range parts {
		if catalog.IsLost(f.Err) {
			return f.Section, f.Err
		}
		if f.Err != nil {
			return nil, f.Err
		}
		for batch, h := range recordbatch.All(f.Bytes) {
			if h.BaseOffset < out.next || h.LastOffset < f.First || h.BaseOffset > f.Last {
				continue
			}
			if err := out.append(batch, h); err != nil {
				return nil, err
			}
			w.bytes.Add(int64(len(batch)))
		}
		out.written = out.written.Add(storedlog.Range{First: f.First, Last: f.Last}) // Includes compaction gaps.
	}
	return nil, ctx.Err()
}

// writeMetadata writes the partition's metadata files. Kafka rebuilds indexes and producer snapshots itself.
func (l *Log) writeMetadata(dir string, out *segmentWriter) error {
	if len(out.written) == 0 {
		// All records are deleted or lost. An empty segment prevents offset reuse.
		if err := out.roll(l.Plan().Next); err != nil {
			return err
		}
		if err := out.finish(); err != nil {
			return err
		}
	}
	epochs := fmt.Sprintf("0\n%d\n", len(l.Epochs))
	for _, e := range l.Epochs {
		epochs += fmt.Sprintf("%d %d\n", e.Epoch, e.Start)
	}
	return errors.Join(
		writeFile(filepath.Join(dir, "leader-epoch-checkpoint"), epochs),
		writeFile(filepath.Join(dir, "partition.metadata"), fmt.Sprintf("version: 0\ntopic_id: %s", l.TopicID)),
		syncDir(dir),
	)
}
