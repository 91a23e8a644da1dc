// Package compact rewrites objects: it drops the expired record batches, and joins the others into large frames. The copy is in
// the sources' own window, or in the window into which they are merged.
//
// It never deletes. Package gc selects the windows, and deletes the source objects afterwards. Because the copy does
// not rely on any existing object, an interrupted or concurrent rewrite can only leave duplicates.
package compact

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/archive"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/recordbatch"
)

const (
	// Timeout is the longest time that a caller may allow for Compact. An erasure waits that long for a copy of an object that it has deleted.
	Timeout = 10 * time.Minute
	// frameBytes is the target size of new frames, and the limit of the objects that are read concurrently.
	frameBytes = 32 << 20
	// waitingShare divides frameBytes to give the memory of the small partitions that wait for a later frame.
	waitingShare = 4
	// Memory is a Compactor's memory use in bytes, for source data, the sections to keep, and a frame and its
	// verification.
	Memory = 4 * frameBytes
	// readConcurrency limits parallel reads of objects.
	readConcurrency = 8
	// catchUpFactor limits the read rate to a multiple of the rate at which the window was written. This clears a backlog
	// while leaving most of the network to the broker.
	catchUpFactor = 3
	// minBytesPerSecond is the lowest limit of the read rate.
	minBytesPerSecond = 16 << 20
	// maxIndexMemory bounds the decoded index of a new frame, because a later rewrite decodes readConcurrency indexes at once.
	maxIndexMemory = frameBytes / readConcurrency
	// entryBytes is the approximate memory use of a decoded entry, without its leader epoch history. epochBytes is that of each
	// epoch in the history.
	entryBytes, epochBytes = 512, 72
)

// Compactor rewrites windows.
type Compactor struct {
	source catalog.Store
	// targets are the buckets that each receive every new object.
	targets    []backends.Zone
	frameBytes int64
}

// New returns a Compactor that prefers the bucket of the zone localZone for reads. It writes to archiveZone or, if that
// is nil, to every zonal bucket.
func New(zones []backends.Zone, localZone string, archiveZone *backends.Zone) (*Compactor, error) {
	opts := quorum.Patient
	// The sources are deleted from every bucket, and any bucket may hold the last replica. With a write quorum of 1, an
	// object ends only where it ends in all buckets.
	opts.Quorum = 1
	opts.ReadOnly = true
	opts.Local = localZone
	zonal, err := quorum.New(zones, opts)
	if err != nil {
		return nil, err
	}
	if archiveZone == nil {
		return &Compactor{source: zonal, targets: zones, frameBytes: frameBytes}, nil
	}
	targets := []backends.Zone{*archiveZone}
	regional, err := quorum.New(targets, quorum.Patient)
	if err != nil {
		return nil, err
	}
	source := &archive.TieredBucket{Bucket: zonal, Archive: regional}
	return &Compactor{source: source, targets: targets, frameBytes: frameBytes}, nil
}

// Source returns the store from which the Compactor reads. Its listings fail unless every bucket responds.
func (c *Compactor) Source() catalog.Store { return c.source }

// Targets returns the buckets that each receive every new object.
func (c *Compactor) Targets() []backends.Zone { return c.targets }

// Sources are the objects of one rewrite.
type Sources struct {
	Objects []backends.Object
	// Sections is the number of sections that an earlier read has found in the objects. A zonal object has no recorded end, so a read
	// that stops early looks complete without this count.
	Sections int64
}

// Compact copies the record batches that keep accepts from the sources into new objects in the window dir, and verifies them. The
// window must contain the sources' windows, which must be closed to writes. If Compact succeeds, the sources may be deleted. If it
// fails, the created objects may be deleted. It fails with backends.ErrChecksum if it reads fewer sections than the sources have.
//
// keep receives an entry that ends with the batch in question. If it accepts a batch, it must accept the section's later batches.
func (c *Compactor) Compact(
	ctx context.Context, sources Sources, dir string, keep func(*framev1.Entry) bool,
) (created []string, err error) {
	out, err := c.newOutput(dir, keep)
	if err != nil {
		return nil, err
	}
	if err := out.addObjects(ctx, sources.Objects); err != nil {
		return out.created, err
	}
	if out.sectionsRead < sources.Sections {
		return out.created, fmt.Errorf("%w: only %d of %d sections could be read", backends.ErrChecksum, out.sectionsRead, sources.Sections)
	}
	err = out.finish(ctx)
	return out.created, err
}

func (c *Compactor) newOutput(dir string, keep func(*framev1.Entry) bool) (*output, error) {
	cluster, target, err := frame.ParseWindow(dir)
	if err != nil {
		return nil, err
	}
	return &output{
		Compactor: c, cluster: cluster, target: target, keep: keep, turn: semaphore.NewWeighted(1),
		written: inventory{}, unwritten: inventory{}, lineages: map[catalog.LineageKey][]*framev1.EpochStart{},
	}, nil
}

// addObjects adds the sections of objects, which it reads concurrently.
func (o *output) addObjects(ctx context.Context, objects []backends.Object) error {
	var totalBytes int64
	for _, object := range objects {
		totalBytes += object.Size
	}
	catchUpBytesPerSecond := float64(totalBytes*catchUpFactor) / o.target.Period.Duration().Seconds()
	limiter := rate.NewLimiter(rate.Limit(max(minBytesPerSecond, catchUpBytesPerSecond)), frameBytes)
	memory := semaphore.NewWeighted(frameBytes)
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(readConcurrency)
	var acquireErr error
	for _, object := range objects {
		weight := min(object.Size, frameBytes)
		acquireErr = memory.Acquire(groupCtx, weight)
		if acquireErr != nil {
			break
		}
		group.Go(func() error {
			defer memory.Release(weight)
			return o.addObject(groupCtx, object, limiter)
		})
	}
	if err := group.Wait(); err != nil {
		return err // This error is the cause of any acquireErr.
	}
	return acquireErr
}

// addObject adds the sections of all frames in an object.
func (o *output) addObject(ctx context.Context, object backends.Object, limiter *rate.Limiter) error {
	_, id, err := frame.ParseName(object.Name)
	if err != nil {
		return err
	}
	for f, err := range catalog.Frames(ctx, o.source, object, frame.Whole) {
		if err != nil {
			return err
		}
		if err := limiter.WaitN(ctx, int(min(f.Size(), frameBytes))); err != nil {
			return err
		}
		if err := o.addFrame(ctx, id, f.Frame); err != nil {
			return err
		}
	}
	return nil
}

// output is the state of one call to Compact. It collects the sections to keep, and writes them as objects of one frame each.
type output struct {
	*Compactor
	cluster string
	target  frame.Window
	keep    func(*framev1.Entry) bool

	// turn guards the fields below. It is held during writes, so a reader must be able to stop waiting for it.
	turn *semaphore.Weighted
	// sectionsRead counts the sections of the sources, whether or not they are kept.
	sectionsRead int64
	// pending holds the sections that have not been written yet, and pendingBytes is their memory use.
	pending      []frame.Section
	pendingBytes int64
	// lineages has the leader epoch histories of the pending sections, which share them.
	lineages map[catalog.LineageKey][]*framev1.EpochStart
	// newestMs is the time of the newest source object so far, in Unix milliseconds. New objects take that time.
	newestMs uint64
	// written has the sections of the new objects that have been verified. Only those make another section a duplicate.
	written inventory
	// unwritten has the kept sections until written contains them. It does not depend on what happens to the pending sections.
	unwritten inventory
	// created lists the new objects, including any whose write has failed.
	created []string
}

// addFrame adds the batches of a frame that o.keep accepts. It flushes first if the pending sections would get too large.
func (o *output) addFrame(ctx context.Context, source frame.ObjectID, f *frame.Frame) error {
	if err := o.turn.Acquire(ctx, 1); err != nil {
		return err
	}
	defer o.turn.Release(1)
	o.newestMs = max(o.newestMs, source.ULID.Time())
	o.sectionsRead += int64(len(f.Index.GetEntries()))
	for i, e := range f.Index.GetEntries() {
		if !o.keep(e) {
			continue
		}
		data := dropLeadingBatches(e, f.Entry(i), o.keep)
		if o.pendingBytes+int64(len(data)) > o.frameBytes {
			// The sections that wait must leave room for this one.
			if err := o.flush(ctx, min(o.frameBytes/waitingShare, o.frameBytes-int64(len(data)))); err != nil {
				return err
			}
		}
		key := leaderKeyOf(e)
		o.unwritten.add(key, e)
		// The copy lets the rest of the frame be freed.
		o.addPending(frame.Section{Entry: e, Chunks: [][]byte{bytes.Clone(data)}}, key.lineage)
	}
	return nil
}

// addPending adds a section. If a pending section has an equal leader epoch history, they share it.
func (o *output) addPending(s frame.Section, lineage catalog.LineageKey) {
	o.pending = append(o.pending, s)
	o.pendingBytes += int64(s.Entry.GetLength()) + entryBytes
	if shared, isKnown := o.lineages[lineage]; isKnown {
		s.Entry.Lineage = shared
		return
	}
	o.lineages[lineage] = s.Entry.GetLineage()
	o.pendingBytes += int64(len(s.Entry.GetLineage())) * epochBytes
}

// dropLeadingBatches returns a verified section without the first batches that keep rejects, and updates its entry. A joined
// section can have the records of a day, so an erasure cannot wait until its last record has expired.
func dropLeadingBatches(e *framev1.Entry, section []byte, keep func(*framev1.Entry) bool) []byte {
	lastOffset := e.GetLastOffset()
	defer func() { e.LastOffset = lastOffset }()
	position := 0
	for batch, header := range recordbatch.All(section) {
		e.LastOffset = header.LastOffset
		if !keep(e) {
			position += len(batch)
			continue
		}
		if position > 0 {
			section = section[position:]
			describeBatches(e, header.BaseOffset, section)
		}
		break
	}
	return section
}

// describeBatches updates the fields of an entry that depend on the first batch of its section.
func describeBatches(e *framev1.Entry, baseOffset int64, section []byte) {
	e.BaseOffset = baseOffset
	e.Length = uint32(len(section))
	e.Crc32C = backends.Checksum(section)
	e.MaxTimestampMs = -1
	for batch := range recordbatch.All(section) {
		e.MaxTimestampMs = max(e.GetMaxTimestampMs(), int64(binary.BigEndian.Uint64(batch[recordbatch.MaxTimestampAt:])))
	}
}

// flush writes the pending sections as new objects. The smallest partitions stay pending, up to waitingBytes in all, so that a small
// partition is in few objects however many the large ones fill (ADR 24). The caller must hold o.turn, unless all reads have ended.
func (o *output) flush(ctx context.Context, waitingBytes int64) error {
	merged, err := o.written.merge(o.pending)
	o.pending = nil
	o.pendingBytes = 0
	clear(o.lineages)
	if err != nil {
		return err
	}
	isWaiting := smallestPartitions(merged, waitingBytes)
	var sections []frame.Section
	for _, s := range merged {
		if isWaiting[catalog.PartitionOf(s.Entry)] {
			o.addPending(s, catalog.LineageKeyOf(s.Entry))
		} else {
			sections = append(sections, s)
		}
	}
	for len(sections) > 0 {
		count := sectionsPerFrame(sections)
		if err := o.write(ctx, sections[:count]); err != nil {
			return err
		}
		sections = sections[count:]
	}
	maps.DeleteFunc(o.unwritten, func(key leaderKey, kept coverage) bool { return o.written[key].contains(kept) })
	return nil
}

// finish writes all pending sections. It fails unless the new objects then have every kept offset and high watermark.
func (o *output) finish(ctx context.Context) error {
	if err := o.flush(ctx, 0); err != nil {
		return err
	}
	for key := range o.unwritten {
		return fmt.Errorf("the copy lacks records of %s because of a bug, so the sources must stay", key.partition)
	}
	return nil
}

// smallestPartitions returns the set of the smallest partitions whose sections together fit into some memory.
func smallestPartitions(sections []frame.Section, memory int64) map[catalog.Partition]bool {
	sizes := map[catalog.Partition]int64{}
	for _, s := range sections {
		sizes[catalog.PartitionOf(s.Entry)] += int64(s.Entry.GetLength()) + int64(entryMemory(s.Entry))
	}
	bySize := func(a, b catalog.Partition) int { return cmp.Or(cmp.Compare(sizes[a], sizes[b]), a.Compare(b)) }
	smallest := map[catalog.Partition]bool{}
	for _, p := range slices.SortedFunc(maps.Keys(sizes), bySize) {
		memory -= sizes[p]
		if memory < 0 {
			break
		}
		smallest[p] = true
	}
	return smallest
}

// entryMemory returns the approximate memory use of a decoded entry that has its own leader epoch history.
func entryMemory(e *framev1.Entry) int { return entryBytes + len(e.GetLineage())*epochBytes }

// sectionsPerFrame returns how many of the first sections fit into maxIndexMemory. It is at least 1.
func sectionsPerFrame(sections []frame.Section) int {
	memory := 0
	for i, s := range sections {
		memory += entryMemory(s.Entry)
		if memory > maxIndexMemory {
			return max(i, 1)
		}
	}
	return len(sections)
}

// write stores sections as a new object in every target bucket.
func (o *output) write(ctx context.Context, sections []frame.Section) error {
	id := frame.ObjectID{
		Broker: o.target.Broker, Incarnation: o.target.Incarnation, Period: o.target.Period,
		ULID: ulid.MustNew(o.newestMs, ulid.DefaultEntropy()),
	}
	writer := frame.Identity{ClusterID: o.cluster, BrokerID: id.Broker, Incarnation: id.Incarnation}
	f, err := frame.Encode(writer, sections)
	if err != nil {
		return err
	}
	name := id.Name(o.cluster)
	o.created = append(o.created, name)
	readBuffer := make([]byte, len(f.Bytes))
	for _, z := range o.targets {
		if err := writeAndVerify(ctx, z.Bucket, name, f.Bytes, readBuffer); err != nil {
			return fmt.Errorf("zone %s: %w", z.Name, err)
		}
	}
	for _, s := range sections {
		o.written.add(leaderKeyOf(s.Entry), s.Entry)
	}
	return nil
}

// writeAndVerify writes an object and reads it back into readBuffer, which must be as long as content.
func writeAndVerify(ctx context.Context, bucket backends.Bucket, name string, content, readBuffer []byte) error {
	if err := backends.Write(backends.WithAtomicWrite(ctx), bucket, name, content); err != nil {
		return err
	}
	if err := bucket.ReadAt(ctx, name, readBuffer, 0); err != nil {
		return err
	}
	if !bytes.Equal(readBuffer, content) {
		return fmt.Errorf("verify %s: %w", name, backends.ErrChecksum)
	}
	return nil
}
