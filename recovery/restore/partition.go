// Package restore turns stored logs back into the files that a Kafka broker reads. It runs offline, without a broker.
//
// A [Writer] writes each log of a catalog as a partition directory. A [Broker] builds on the Writer to recreate all log
// directories of a broker that has lost its disks. Only the files that Kafka cannot rebuild are written (ADR 8). Offsets
// that cannot be restored are reported in a [Result], and are not an error.
package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/internal/inputfile"
	"github.com/walbridge/walbridge/recovery/logreader"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/format/recordbatch"
)

// Log is a stored log with its destination.
type Log struct {
	catalog.Log
	// Dir is the parent of the partition directory.
	Dir string
}

// Path returns the partition directory.
func (l *Log) Path() string { return filepath.Join(l.Dir, l.String()) }

// partialName returns the name of the partition directory until it is complete. It does not contain the topic's name,
// which can leave no room for a suffix.
func (l *Log) partialName() string { return fmt.Sprintf("%s-%d%s", l.TopicID, l.ID, partialSuffix) }

// metadata returns the content of the partition's metadataFile.
func (l *Log) metadata() string { return fmt.Sprintf("version: 0\ntopic_id: %s", l.TopicID) }

// metadataFile has the topic ID of a partition directory.
const metadataFile = "partition.metadata"

// Exists reports whether the partition's directory exists.
func (l *Log) Exists() bool { return exists(l.Path()) }

// Result describes a written partition. Its JSON form is CLI output and must stay backward compatible.
type Result struct {
	catalog.Verdict
	// Dir is the partition directory.
	Dir string `json:"dir,omitempty"`
	// OpenTransactions lists the first offsets of transactions without a commit or abort marker.
	OpenTransactions []int64 `json:"open_transactions,omitempty"`
	// highWatermark ends the records that need no upload before a synchronous partition may serve them.
	highWatermark int64
}

// Writer writes partition directories in Kafka's on-disk format.
type Writer struct {
	// Private lets only their owner access the partition directories and their files. Set it before Write.
	Private bool
	// resume reuses the files of an interrupted run.
	resume bool

	// roots and files are valid during Write.
	roots logRoots
	files activeFiles
	store catalog.Store
	bytes atomic.Int64
}

// concurrency limits concurrent directory opens and fsyncs.
const concurrency = 32

// NewWriter returns a Writer that reads from store.
func NewWriter(store catalog.Store) *Writer { return &Writer{store: store} }

// Bytes returns the number of bytes written so far. It may be called concurrently with Write.
func (w *Writer) Bytes() int64 { return w.bytes.Load() }

// Write writes the logs, and returns a Result for each. Lost sections are reported in Result.Missing, not as an error.
// It reads the records of all logs together, because they share their objects.
func (w *Writer) Write(ctx context.Context, logs []Log) ([]Result, error) {
	roots, err := openRoots(logs)
	defer roots.close()
	if err != nil {
		return nil, err
	}
	w.roots, w.files = roots, newActiveFiles(len(logs))
	results := make([]Result, len(logs))
	partitions, err := w.openPartitions(logs)
	if err != nil {
		return results, err
	}
	defer func() {
		for _, p := range partitions {
			p.segments.abort()
		}
	}()
	if err := w.writeRecords(ctx, partitions); err != nil {
		return results, err
	}
	var finishing errgroup.Group
	finishing.SetLimit(concurrency)
	for i, p := range partitions {
		finishing.Go(func() error {
			if err := p.finish(w.Private); err != nil {
				return fmt.Errorf("%s: %w", p.log, err)
			}
			results[i] = p.result()
			return nil
		})
	}
	return results, finishing.Wait()
}

// logRoots maps each Log.Dir to the open directory.
type logRoots map[string]*os.Root

// openRoots opens the directories of the logs. The caller must close the result, even after an error.
func openRoots(logs []Log) (logRoots, error) {
	roots := logRoots{}
	for _, l := range logs {
		if roots[l.Dir] != nil {
			continue
		}
		root, err := os.OpenRoot(l.Dir)
		if err != nil {
			return roots, err
		}
		roots[l.Dir] = root
	}
	return roots, nil
}

func (r logRoots) close() {
	for _, root := range r {
		_ = root.Close()
	}
}

// partitionWriter is the state of writing one log.
type partitionWriter struct {
	log      *Log
	segments *segmentWriter
	// unreadable lists the stored offsets that could not be read.
	unreadable []catalog.Gap
}

// isComplete reports whether an earlier run has finished the partition. Until then, the name of the partition directory
// ends in partialSuffix.
func (p *partitionWriter) isComplete() bool { return p.segments.dir == p.log.String() }

// unwritten selects the records that remain to be written.
func (p *partitionWriter) unwritten() logreader.Selection {
	selection := logreader.Selection{Log: &p.log.Log, Range: p.log.Known()}
	selection.First = max(selection.First, p.segments.next)
	if p.isComplete() {
		selection.Last = -1 // The selection is empty.
	}
	return selection
}

// writeRecords appends the unwritten records of the partitions to their segments.
func (w *Writer) writeRecords(ctx context.Context, partitions []*partitionWriter) error {
	selections := make([]logreader.Selection, len(partitions))
	for i, p := range partitions {
		selections[i] = p.unwritten()
	}
	return logreader.Read(ctx, w.store, selections, func(i int, c logreader.Chunk) error {
		p := partitions[i]
		if c.Lost != nil {
			p.unreadable = append(p.unreadable, catalog.Gap{Range: c.Range, Reason: c.Lost.Error()})
			return nil //nolint:nilerr // The result reports the gap, and the other records are still written.
		}
		if err := w.writeChunk(c, p.segments); err != nil {
			return fmt.Errorf("%s: %w", p.log, err)
		}
		return nil
	})
}

// openPartitions opens the directories of the logs concurrently.
func (w *Writer) openPartitions(logs []Log) ([]*partitionWriter, error) {
	partitions := make([]*partitionWriter, len(logs))
	var opening errgroup.Group
	opening.SetLimit(concurrency)
	for i := range logs {
		opening.Go(func() error {
			log := &logs[i]
			segments, err := w.open(log)
			if err != nil {
				return fmt.Errorf("%s: %w", log, err)
			}
			partitions[i] = &partitionWriter{log: log, segments: segments}
			return nil
		})
	}
	return partitions, opening.Wait()
}

// open returns a writer for a partition directory. It is positioned after the segments of an interrupted run, if they
// can be reused.
func (w *Writer) open(l *Log) (*segmentWriter, error) {
	segmentBytes := int64(l.Newest.Leader.SegmentBytes)
	root := w.roots[l.Dir]
	if w.resume {
		dir := l.partialName()
		metadata, _ := inputfile.ReadIn(root, filepath.Join(l.String(), metadataFile), inputfile.Settings)
		if string(metadata) == l.metadata() { // Otherwise the partition is unfinished, or its topic was recreated.
			dir = l.String()
		}
		segments, err := openSegments(root, dir, segmentBytes, w.files)
		if err != nil && !errors.Is(err, errDamaged) {
			return nil, err
		}
		if err == nil && l.canReuse(segments) {
			return segments, nil
		}
	}
	if err := errors.Join(root.RemoveAll(l.partialName()), root.RemoveAll(l.String())); err != nil {
		return nil, err
	}
	if w.Private {
		if err := root.Mkdir(l.partialName(), privateDirMode); err != nil {
			return nil, err
		}
	}
	return openSegments(root, l.partialName(), segmentBytes, w.files)
}

// canReuse reports whether the segments of an earlier run are still valid. They are not if they lack stored records:
// those may be readable now, and otherwise rereading them yields the reason. Nor are they valid if they contain records
// that were truncated since, because the old host has become the leader again.
func (l *Log) canReuse(segments *segmentWriter) bool {
	if len(segments.written) == 0 {
		return false
	}
	expectedEnd := segments.next
	if segments.dir == l.String() { // A finished directory must have all records.
		expectedEnd = l.Plan().Next
	}
	return !l.hasGaps(segments.written, expectedEnd) && !l.Truncated(segments.epochs, segments.next)
}

// finish syncs the partition, writes its metadata files and renames its directory to the final name.
func (p *partitionWriter) finish(isPrivate bool) error {
	if p.isComplete() {
		return nil
	}
	if err := p.segments.finish(); err != nil {
		return err
	}
	if err := p.log.writeMetadata(p.segments); err != nil {
		return err
	}
	if isPrivate {
		if err := makeFilesPrivate(p.segments.root, p.segments.dir); err != nil {
			return err
		}
	}
	return p.segments.root.Rename(p.segments.dir, p.log.String())
}

// result describes the finished partition.
func (p *partitionWriter) result() Result {
	result := Result{Verdict: p.log.Verdict(p.segments.written, p.unreadable), Dir: p.log.Path()}
	result.Next = max(p.segments.next, p.log.Offsets.First)
	result.Bytes = p.segments.bytes
	result.OpenTransactions = slices.Sorted(maps.Values(p.segments.openTransactions))
	result.highWatermark = min(p.log.durableEnd(), result.Next)
	return result
}

// durableEnd returns the first offset that is neither known to be committed nor in a quorum of buckets.
func (l *Log) durableEnd() int64 {
	uncommitted := storedlog.Range{First: max(l.Start, l.Released, l.Committed), Last: storedlog.MaxOffset}
	return l.Durable().Gaps(uncommitted)[0].First
}

// hasGaps reports whether any selected offset below end is stored but not written.
func (l *Log) hasGaps(written storedlog.Ranges, end int64) bool {
	for _, stored := range l.Available() {
		stored.Last = min(stored.Last, end-1)
		if len(written.Gaps(stored)) > 0 {
			return true
		}
	}
	return false
}

// writeChunk appends the batches of a chunk, except those that the segments already contain.
func (w *Writer) writeChunk(c logreader.Chunk, out *segmentWriter) error {
	for batch, h := range recordbatch.All(c.Batches) {
		if h.BaseOffset < out.next {
			continue
		}
		if err := out.append(batch, h); err != nil {
			return err
		}
		w.bytes.Add(int64(len(batch)))
	}
	out.written = out.written.Add(c.Range) // The range includes the offsets that log compaction has removed.
	return nil
}

// writeMetadata writes the partition's metadata files. Kafka rebuilds indexes and producer snapshots itself.
func (l *Log) writeMetadata(out *segmentWriter) error {
	if len(out.written) == 0 {
		// All records are deleted or lost. An empty segment prevents offset reuse.
		logEnd := max(l.Offsets.First, l.Known().Last+1)
		if err := out.roll(logEnd); err != nil {
			return err
		}
		if err := out.finish(); err != nil {
			return err
		}
	}
	var epochs []string
	for _, e := range l.Epochs {
		epochs = append(epochs, fmt.Sprintf("%d %d", e.Epoch, e.Start))
	}
	return errors.Join(
		writeCheckpoint(out.root, filepath.Join(out.dir, "leader-epoch-checkpoint"), epochs),
		writeFile(out.root, filepath.Join(out.dir, metadataFile), l.metadata()),
		syncDir(out.root, out.dir),
	)
}
