package catalog

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"path"
	"slices"
	"strconv"

	"github.com/oklog/ulid/v2"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/wal/catalog/storedlog"
)

const (
	summaryPrefix = "summary-"
	// maxMessageBytes bounds a summary or pins object.
	maxMessageBytes = 64 << 20
)

// Summary describes the sections of a window.
type Summary struct {
	Groups []*framev1.SectionGroup
	// Problems lists the objects that Groups describes only partly.
	Problems []Problem
	// IsStored reports whether the summary was read from a summary object.
	IsStored bool
	// IsExact reports whether Groups describes all listed objects and no others.
	IsExact bool
}

// SummaryName returns the name of the summary of exactly these objects. It contains a hash of their names and sizes, so
// any change to the window makes readers ignore the earlier summaries.
func (w *Window) SummaryName() string {
	hash := sha256.New()
	var line []byte
	for _, o := range w.Objects {
		line = append(append(line[:0], path.Base(o.Name)...), ' ')
		line = append(strconv.AppendInt(line, o.Size, 10), '\n')
		hash.Write(line)
	}
	return fmt.Sprintf("%s/%s%x", w.Dir, summaryPrefix, hash.Sum(nil)[:16])
}

// Summarize returns the stored summary of the window. If that is missing, stale or unreadable, it reads the index of
// every frame instead.
func (w *Window) Summarize(ctx context.Context, store Store) (*Summary, error) {
	return w.summarize(ctx, store, func(*framev1.Entry) error { return nil })
}

// summarize aborts a scan if check rejects the first entry of a frame.
func (w *Window) summarize(ctx context.Context, store Store, check func(*framev1.Entry) error) (*Summary, error) {
	name := w.SummaryName()
	for _, o := range w.Summaries {
		var stored framev1.WindowSummary
		if o.Name == name && readMessage(ctx, store, o, &stored) == nil &&
			!slices.ContainsFunc(stored.GetGroups(), isInvalidGroup) {
			return &Summary{Groups: stored.GetGroups(), IsStored: true, IsExact: true}, nil
		}
	}
	summary := &Summary{}
	groups, offsets := map[groupKey]*framev1.SectionGroup{}, map[*framev1.SectionGroup]storedlog.Ranges{}
	problems, unchanged, err := w.scan(ctx, store, func(o backends.Object, f frame.Scanned) error {
		durable, object := f.Position+f.Size() <= o.DurableSize, ulid.MustParse(path.Base(o.Name))
		for _, e := range f.Index.GetEntries() {
			key := keyOf(e, durable)
			g := groups[key]
			if g == nil {
				g = &framev1.SectionGroup{Durable: durable}
				groups[key], summary.Groups = g, append(summary.Groups, g)
			}
			logStart := max(e.GetLogStartOffset(), g.GetLastEntry().GetLogStartOffset())
			if g.LastEntry == nil || e.GetLastOffset() > g.LastEntry.GetLastOffset() {
				g.LastEntry, g.LastObject = e, object[:]
			}
			g.LastEntry.LogStartOffset, g.Sections, g.Bytes = logStart, g.Sections+1, g.Bytes+int64(e.GetLength())
			if e.GetRestorable() {
				offsets[g] = offsets[g].Add(storedlog.Range{First: e.GetBaseOffset(), Last: e.GetLastOffset()})
			}
		}
		return check(f.Index.GetEntries()[0])
	})
	for g, ranges := range offsets {
		next := int64(0)
		for _, r := range ranges {
			g.OffsetRuns, next = append(g.OffsetRuns, r.First-next, r.Last-r.First+1), r.Last+1
		}
	}
	summary.Problems, summary.IsExact = problems, unchanged && len(problems) == 0
	return summary, err
}

// offsetsOf decodes a valid group's offsets.
func offsetsOf(g *framev1.SectionGroup) (offsets storedlog.Ranges) {
	next := int64(0)
	for run := range slices.Chunk(g.GetOffsetRuns(), 2) {
		offsets = append(offsets, storedlog.Range{First: next + run[0], Last: next + run[0] + run[1] - 1})
		next += run[0] + run[1]
	}
	return offsets
}

func isInvalidGroup(g *framev1.SectionGroup) bool {
	e, end := g.GetLastEntry(), int64(0)
	for i, n := range g.GetOffsetRuns() {
		if end += n; n < int64(i%2) || end < 0 {
			return true
		}
	}
	return frame.Validate(e) != nil || len(g.GetLastObject()) != len(ulid.ULID{}) || len(g.GetOffsetRuns())%2 != 0 ||
		g.GetBytes() <= 0 || e.GetRestorable() && end != e.GetLastOffset()+1
}

// groupKey has the fields that the sections of a group share.
type groupKey struct {
	Partition
	restorable, replicated, durable       bool
	leaderEpoch, batchEpoch, segmentBytes int32
	lineage                               string
}

func keyOf(e *framev1.Entry, durable bool) groupKey {
	var lineage []byte
	for _, l := range e.GetLineage() {
		lineage = binary.AppendVarint(binary.AppendVarint(lineage, int64(l.GetEpoch())), l.GetStartOffset())
	}
	return groupKey{
		Partition: PartitionOf(e), restorable: e.GetRestorable(), replicated: e.GetReplicated(), durable: durable,
		leaderEpoch: e.GetLeaderEpoch(), batchEpoch: frame.BatchEpoch(e), segmentBytes: e.GetSegmentBytes(),
		lineage: string(lineage),
	}
}

// Seal returns the content of a summary or pins object: the message, followed by its CRC-32C.
func Seal(m proto.Message) []byte {
	b, _ := proto.MarshalOptions{Deterministic: true}.Marshal(m) // Topic names are valid UTF-8.
	return binary.BigEndian.AppendUint32(b, backends.Checksum(b))
}

// readMessage reads an object whose content is from Seal. It fails with backends.ErrChecksum if it is corrupt.
func readMessage(ctx context.Context, store Store, o backends.Object, m proto.Message) error {
	n := o.Size - 4
	if n < 0 || n > maxMessageBytes {
		return fmt.Errorf("%w: %s has %d bytes", backends.ErrChecksum, o.Name, o.Size)
	}
	b, err := store.ReadValid(ctx, o.Name, int(o.Size), 0, func(b []byte) error {
		if backends.Checksum(b[:n]) != binary.BigEndian.Uint32(b[n:]) {
			return backends.ErrChecksum
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := proto.Unmarshal(b[:n], m); err != nil {
		return fmt.Errorf("%w: %s: %w", backends.ErrChecksum, o.Name, err)
	}
	return nil
}
