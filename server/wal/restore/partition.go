// Package restore writes stored logs as Kafka segment files and rebuilds the log directories of a lost broker.
package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/recordbatch"
	"github.com/walbridge/walbridge/server/wal/catalog"
	"github.com/walbridge/walbridge/server/wal/catalog/storedlog"
)

// Log is a stored log with its destination.
type Log struct {
	catalog.Log
	// Dir is the parent of the partition directory.
	Dir string
	// Offsets selects the records to write. Batches are never split.
	Offsets storedlog.Range
	// Committed is the last high watermark that a leader with durable acks has published, or 0.
	Committed int64
}

// Logs returns the catalog's logs, each selected from its log start offset to its end.
func Logs(c *catalog.Catalog) (logs []Log) {
	for _, l := range c.Logs() {
		logs = append(logs, newLog(l, c.Pins.Of(l.TopicID, l.ID)))
	}
	return logs
}

// EmptyLog returns the log of a partition without stored records. It continues at the pin's log start offset.
func EmptyLog(p catalog.Partition, pin *framev1.Pin) Log {
	l := catalog.Log{Partition: p, Released: pin.GetFirstRequiredOffset()}
	l.Start, l.Newest.Leader = pin.GetLogStartOffset(), &storedlog.Leader{}
	l.Epochs = []storedlog.Epoch{{Epoch: pin.GetLeaderEpoch(), Start: l.Start}}
	return newLog(l, pin)
}

func newLog(stored catalog.Log, pin *framev1.Pin) Log {
	l := Log{Log: stored, Offsets: storedlog.Range{First: stored.Start, Last: math.MaxInt64 - 1}}
	if pin.GetLeaderEpoch() >= l.Newest.Leader.Epoch {
		l.Committed = pin.GetHighWatermark()
	}
	return l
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
	Bytes int64 `json:"bytes"`
	// Missing lists the offsets from the log start offset on that are known to have existed, but were not written.
	Missing    []catalog.Gap `json:"missing"`
	Superseded []Superseded  `json:"superseded,omitempty"`
	// OpenTransactions lists the first offsets of transactions without a commit or abort marker.
	OpenTransactions []int64 `json:"open_transactions,omitempty"`
	// highWatermark is the end of the quorum-durable records. Later records were never acknowledged.
	highWatermark int64
}

// Superseded is a range of stored records that a later leader truncated from the log. They were never acknowledged,
// unless that leader had lost records.
type Superseded struct {
	storedlog.Range
	// LeaderEpoch is that of the leader that stored them. A restore as of that epoch includes them.
	LeaderEpoch int32 `json:"leader_epoch"`
}

// selected returns the stored offsets within l.Offsets.
func (l *Log) selected() (ranges storedlog.Ranges) {
	for _, r := range l.Stored() {
		if both, ok := r.Intersect(l.Offsets); ok {
			ranges = append(ranges, both)
		}
	}
	return ranges
}

// superseded returns the selected offsets of the sections that contradict the log's leader epoch history.
func (l *Log) superseded() (all []Superseded) {
	byEpoch := map[int32]storedlog.Ranges{}
	for _, s := range l.Sections {
		if selected, ok := l.Offsets.Intersect(storedlog.Range{First: s.First, Last: s.Last}); ok {
			kept := l.With([]storedlog.Section{s})
			for _, r := range kept.Stored().Gaps(selected) {
				byEpoch[s.Leader.Epoch] = byEpoch[s.Leader.Epoch].Add(r)
			}
		}
	}
	for _, epoch := range slices.Sorted(maps.Keys(byEpoch)) {
		for _, r := range byEpoch[epoch] {
			all = append(all, Superseded{r, epoch})
		}
	}
	return all
}

// known returns the selected offsets up to the highest one that any leader has stored, committed or moved to tiered
// storage, or that precedes the last leader epoch.
func (l *Log) known() storedlog.Range {
	end := max(l.Committed, l.Released, l.Epochs[len(l.Epochs)-1].Start)
	for _, s := range l.Sections {
		end = max(end, s.Last+1)
	}
	return storedlog.Range{First: l.Offsets.First, Last: min(l.Offsets.Last, end-1)}
}

// Plan returns the expected result of Write if all sections are readable. Bytes is an estimate.
func (l *Log) Plan() Result {
	w := l.result(l.selected(), nil)
	w.Bytes = l.Bytes(l.Offsets)
	return w
}

// result reports each selected offset that is known to have existed but is not in have, using lost to explain the gaps.
func (l *Log) result(have storedlog.Ranges, lost []catalog.Gap) Result {
	w := Result{
		Topic: l.Topic, TopicID: l.TopicID.String(), Partition: l.ID, Dir: l.Path(), LogStart: l.Start,
		First: l.Offsets.First, Next: l.Offsets.First, Missing: []catalog.Gap{}, Superseded: l.superseded(),
	}
	if len(have) > 0 {
		w.First, w.Next = max(w.First, have[0].First), have[len(have)-1].Last+1
	}
	for _, s := range w.Superseded {
		lost = slices.Insert(lost, 0, catalog.Gap{Range: s.Range, Reason: "truncated by a later leader"})
	}
	if l.Released > l.Start { // These offsets are in tiered storage.
		have = slices.Clone(have).Add(storedlog.Range{First: l.Start, Last: l.Released - 1})
	}
	for _, gap := range have.Gaps(l.known()) {
		m := catalog.Gap{Range: gap, Reason: "not found in any reachable bucket"}
		for _, s := range lost {
			if _, overlaps := s.Intersect(gap); overlaps {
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

	store catalog.Store
	bytes atomic.Int64
}

// concurrency limits concurrent directory opens and fsyncs.
const concurrency = 32

// NewWriter returns a Writer that reads from store.
func NewWriter(store catalog.Store) *Writer { return &Writer{store: store} }

// Bytes returns the number of bytes written so far. It may be called concurrently with Write.
func (w *Writer) Bytes() int64 { return w.bytes.Load() }

// groupSize is the number of partitions processed together. Larger groups coalesce more reads.
const groupSize = 256

// Write writes the logs. Lost sections are reported in Result.Missing, not as an error.
func (w *Writer) Write(ctx context.Context, logs []Log) ([]Result, error) {
	written := make([]Result, len(logs))
	var finishing errgroup.Group
	finishing.SetLimit(concurrency)
	var err error
	for first := 0; first < len(logs) && err == nil; first += groupSize {
		last := min(first+groupSize, len(logs))
		err = w.writeGroup(ctx, &finishing, logs[first:last], written[first:last])
	}
	return written, errors.Join(err, finishing.Wait())
}

// writeGroup does not wait for the last fsyncs, so that they overlap with the next group's reads.
func (w *Writer) writeGroup(ctx context.Context, finishing *errgroup.Group, logs []Log, written []Result) error {
	dirs, outs := make([]string, len(logs)), make([]*segmentWriter, len(logs))
	selections, lost := make([]catalog.Selection, len(logs)), make([][]catalog.Gap, len(logs))
	opening := errgroup.Group{}
	opening.SetLimit(concurrency)
	for i := range logs {
		opening.Go(func() (err error) {
			if dirs[i], outs[i], err = w.open(&logs[i]); err != nil {
				return fmt.Errorf("%s: %w", logs[i], err)
			}
			selections[i] = catalog.Selection{Log: &logs[i].Log, Range: logs[i].Offsets}
			selections[i].First = max(selections[i].First, outs[i].next)
			if dirs[i] == logs[i].Path() {
				selections[i].Last = -1 // It is complete.
			}
			return nil
		})
	}
	if err := opening.Wait(); err != nil {
		return err
	}
	err := catalog.ReadBatches(ctx, w.store, selections, func(i int, c catalog.Chunk) error {
		if c.Lost != nil {
			lost[i] = append(lost[i], catalog.Gap{Range: c.Range, Reason: c.Lost.Error()})
		} else if err := w.writeChunk(c, outs[i]); err != nil {
			return fmt.Errorf("%s: %w", logs[i], err)
		}
		return nil
	})
	for i := range logs {
		if err != nil {
			outs[i].abort()
			continue
		}
		finishing.Go(func() (err error) {
			defer outs[i].abort()
			if written[i], err = logs[i].finish(dirs[i], outs[i], lost[i]); err != nil {
				return fmt.Errorf("%s: %w", logs[i], err)
			}
			return nil
		})
	}
	return err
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
		if s.Durable && s.First < result.Next {
			result.highWatermark = max(result.highWatermark, min(s.Last+1, result.Next))
		}
	}
	return result, nil
}

// hasGaps reports whether selected offsets below next are stored but not in have.
func (l *Log) hasGaps(have storedlog.Ranges, next int64) bool {
	return slices.ContainsFunc(l.selected(), func(r storedlog.Range) bool {
		return len(have.Gaps(storedlog.Range{First: r.First, Last: min(r.Last, next-1)})) > 0
	})
}

func (w *Writer) writeChunk(c catalog.Chunk, out *segmentWriter) error {
	for batch, h := range recordbatch.All(c.Batches) {
		if h.BaseOffset < out.next {
			continue
		}
		if err := out.append(batch, h); err != nil {
			return err
		}
		w.bytes.Add(int64(len(batch)))
	}
	out.written = out.written.Add(c.Range) // Includes compaction gaps.
	return nil
}

// writeMetadata writes the partition's metadata files. Kafka rebuilds indexes and producer snapshots itself.
func (l *Log) writeMetadata(dir string, out *segmentWriter) error {
	if len(out.written) == 0 {
		// All records are deleted or lost. An empty segment prevents offset reuse.
		if err := out.roll(max(l.Offsets.First, l.known().Last+1)); err != nil {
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
