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

// Log is a partition that is to be written.
type Log struct {
	catalog.Log
	// Dir is the log directory that gets the partition's.
	Dir string
	// Offsets are the offsets that are wanted. Batches are never split.
	Offsets storedlog.Range
}

// Logs returns the catalog's logs, each selected from its log start offset to its end.
func Logs(c *catalog.Catalog) (logs []Log) {
	for _, l := range c.Logs() {
		logs = append(logs, Log{Log: l, Offsets: storedlog.Range{First: l.Start, Last: math.MaxInt64 - 1}})
	}
	return logs
}

// Path is the partition's directory.
func (l *Log) Path() string { return filepath.Join(l.Dir, l.String()) }

// Exists reports whether the partition's directory exists.
func (l *Log) Exists() bool { return exists(l.Path()) }

// Result says what became of a partition. Its fields are only ever added to.
type Result struct {
	Topic     string `json:"topic"`
	TopicID   string `json:"topic_id"`
	Partition int32  `json:"partition"`
	// Dir has the partition's files.
	Dir      string `json:"dir"`
	LogStart int64  `json:"log_start"`
	// First is the first offset, and Next the one after the last.
	First int64 `json:"first_offset"`
	Next  int64 `json:"next_offset"`
	// Bytes are those of the record batches.
	Bytes   int64         `json:"bytes"`
	Missing []catalog.Gap `json:"missing"`
	// OpenTransactions are the first offsets of transactions whose end is not in the log.
	OpenTransactions []int64 `json:"open_transactions,omitempty"`
	// highWatermark is the offset after the last one that a quorum of zones has: others were never acknowledged.
	highWatermark int64
}

// wanted returns the parts of a log that are wanted, from the offset next on.
func (l *Log) wanted(all []storedlog.Part, next int64) (parts []storedlog.Part) {
	for _, p := range all {
		p.First, p.Last = max(p.First, l.Offsets.First, next), min(p.Last, l.Offsets.Last)
		if p.First <= p.Last {
			parts = append(parts, p)
		}
	}
	return parts
}

// Plan says what Write would do, if all sections can be read.
func (l *Log) Plan() Result {
	w := l.result(l.Stored(), nil)
	for _, p := range l.wanted(l.Parts, 0) {
		w.Bytes += int64(float64(p.Section.Length) * float64(p.Last-p.First+1) / float64(p.Section.Last-p.Section.First+1))
	}
	return w
}

// result compares the offsets that there are with those that there should be.
func (l *Log) result(have storedlog.Ranges, lost []catalog.Gap) Result {
	w := Result{
		Topic: l.Topic, TopicID: l.TopicID.String(), Partition: l.ID, Dir: l.Path(), LogStart: l.Start,
		First: l.Offsets.First, Next: l.Offsets.First, Missing: []catalog.Gap{},
	}
	if len(have) > 0 {
		w.First = max(w.First, have[0].First)
	}
	parts := l.wanted(l.Parts, 0)
	if len(parts) == 0 {
		return w
	}
	w.Next = parts[len(parts)-1].Last + 1
	for _, s := range l.Conflicting {
		lost = append(lost, catalog.Gap{
			Range: storedlog.Range{First: s.First, Last: s.Last}, Reason: s.Object + ": stored twice with different bytes",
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

// Writer writes partitions' directories as Kafka has them.
type Writer struct {
	// resume has it go on with what an interrupted Writer has left.
	resume bool

	store  catalog.Store
	reader *catalog.SectionReader
	bytes  atomic.Int64
	// looking and syncing have a place for each partition that looks for sections which have moved, and that the disk syncs.
	looking, syncing chan struct{}
}

// memory bounds what a Writer has read and not written yet.
const memory = 256 << 20

// parallel limits concurrent directory opens and window rescans.
const parallel = 8

// NewWriter returns a Writer that reads from the zones.
func NewWriter(zones catalog.Store) *Writer {
	return &Writer{
		store: zones, reader: catalog.NewSectionReader(zones, memory),
		looking: make(chan struct{}, parallel), syncing: make(chan struct{}, 32),
	}
}

// Bytes is how much was written. It may be called meanwhile.
func (w *Writer) Bytes() int64 { return w.bytes.Load() }

// together is how many partitions are read and written at once. The more there are, the fewer requests it takes.
const together = 256

// Write writes the partitions. Sections that are lost are missing in the results, and no error.
func (w *Writer) Write(ctx context.Context, logs []Log) ([]Result, error) {
	written := make([]Result, len(logs))
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		for first := 0; first < len(logs); first += together {
			last := min(first+together, len(logs))
			if err := w.some(ctx, group, logs[first:last], written[first:last]); err != nil {
				return err
			}
		}
		return nil
	})
	return written, group.Wait()
}

// some writes partitions that are read together. It returns when they are read, so that the next ones are read while the disk syncs these.
func (w *Writer) some(ctx context.Context, writing *errgroup.Group, logs []Log, written []Result) error {
	dirs, outs, parts := make([]string, len(logs)), make([]*segments, len(logs)), make([][]storedlog.Part, len(logs))
	opening := errgroup.Group{}
	opening.SetLimit(parallel)
	for i := range logs {
		opening.Go(func() (err error) {
			if dirs[i], outs[i], err = w.open(&logs[i]); err != nil {
				return fmt.Errorf("%s: %w", logs[i], err)
			}
			if dirs[i] != logs[i].Path() {
				parts[i] = logs[i].wanted(logs[i].Parts, outs[i].next)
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
			defer outs[i].abandon()
			lost, err := w.copy(ctx, &logs[i], outs[i], read)
			w.syncing <- struct{}{}
			defer func() { <-w.syncing }()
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

// open returns the partition's directory, and what it has already. Until it is whole, the directory has another name.
func (w *Writer) open(l *Log) (string, *segments, error) {
	whole, size := l.Path(), int64(l.Newest.Leader.SegmentBytes)
	dir := whole + partial
	if w.resume && l.Exists() {
		dir = whole
	}
	if w.resume && exists(dir) {
		out, err := openSegments(dir, size)
		if err != nil {
			return "", nil, err
		}
		next := out.next
		if dir == whole {
			next = l.Plan().Next
		}
		if !l.lacks(out.written, next) && !l.Truncated(out.epochs, out.next) {
			return dir, out, nil
		}
	}
	// What was lost the last time may be back, and only a new copy knows why it is missing. Or the lost host came back for a while, and led
	// again.
	if err := os.RemoveAll(dir); err != nil {
		return "", nil, err
	}
	out, err := openSegments(whole+partial, size)
	return whole + partial, out, err
}

// finish has the disk keep the partition, and gives the directory its name.
func (l *Log) finish(dir string, out *segments, lost []catalog.Gap) (Result, error) {
	if whole := l.Path(); dir != whole {
		err := out.finish()
		if err == nil {
			err = l.complete(dir, out)
		}
		if err == nil {
			err = os.Rename(dir, whole)
		}
		if err != nil {
			return Result{}, err
		}
	}
	result := l.result(out.written, lost)
	result.Next, result.Bytes = max(out.next, l.Offsets.First), out.bytes
	result.OpenTransactions = slices.Sorted(maps.Values(out.open))
	for _, s := range l.Sections {
		if s.Durable && s.Last < result.Next {
			result.highWatermark = max(result.highWatermark, s.Last+1)
		}
	}
	return result, nil
}

// lacks reports whether wanted offsets before next are missing.
func (l *Log) lacks(have storedlog.Ranges, next int64) bool {
	return slices.ContainsFunc(l.wanted(l.Parts, 0), func(p storedlog.Part) bool {
		return len(have.Gaps(storedlog.Range{First: p.First, Last: min(p.Last, next-1)})) > 0
	})
}

// copy writes the record batches of a log's parts. If one is lost, others may have the same batches.
func (w *Writer) copy(ctx context.Context, l *Log, out *segments, parts iter.Seq[catalog.PartData]) (lost []catalog.Gap, err error) {
	log, sections := l.Log.Log, l.Sections
	again := map[string]bool{} // The minutes that were looked at again.
	for ; ; parts = w.reader.ReadParts(ctx, l.wanted(log.Parts, out.next))[0] {
		bad, err := w.parts(ctx, parts, out)
		if bad == nil {
			return lost, err
		}
		s := *bad
		minute := path.Dir(s.Object)
		if errors.Is(err, backends.ErrNotFound) && !again[minute] { // It may have gone to the archive since the catalog was read.
			again[minute] = true
			w.looking <- struct{}{}
			now, err := catalog.Rescan(ctx, w.store, s.Object, func(e *framev1.Entry) bool {
				return l.Partition == catalog.PartitionOf(e)
			})
			<-w.looking
			if err != nil {
				return nil, err
			}
			sections = slices.DeleteFunc(slices.Clone(sections), func(o storedlog.Section) bool { return path.Dir(o.Object) == minute })
			sections = append(sections, now...)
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

// parts writes parts until a section is lost, which it returns.
func (w *Writer) parts(ctx context.Context, parts iter.Seq[catalog.PartData], out *segments) (bad *storedlog.Section, err error) {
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
		out.written = out.written.Add(storedlog.Range{First: f.First, Last: f.Last}) // Kafka may have left out offsets.
	}
	return nil, ctx.Err()
}

// complete adds what Kafka wants beside the segments. It makes indexes and snapshots itself.
func (l *Log) complete(dir string, out *segments) error {
	if len(out.written) == 0 { // All records were deleted or lost, and the next one must not get an offset that was used.
		if err := out.begin(l.Plan().Next); err != nil {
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
