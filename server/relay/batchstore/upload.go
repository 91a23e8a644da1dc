package batchstore

import (
	"bytes"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/combine"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/recordbatch"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
	"github.com/walbridge/walbridge/server/relay/kafkaproto"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// bypassDelay is how long uploads may be too small before responses stop waiting for them.
const bypassDelay = 2 * time.Second

// run is consecutive batches of one partition and leader epoch.
type run struct {
	id        kafkaproto.PartitionID
	bytes     []byte
	followers []int32
}

// write is one frame. Store.mu guards it.
type write struct {
	started time.Time
	bytes   int
	// encryption is nil for an unencrypted frame. Its fields are valid once the write has succeeded.
	encryption *wire.Encryption
	done       bool
	// Once done, either reason is set, or result and zone.
	reason Reason
	result combine.Result
	zone   *zone
}

// Upload writes the sections in the background, if that is cheaper than sending them inline. The caller may reuse
// their bytes when Upload returns.
func (s *Store) Upload(sections []frame.Section) {
	now, runs := time.Now(), s.relayedRuns(sections)
	var encoding sync.WaitGroup
	defer encoding.Wait() // After mu is released.
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.notify()
	if runs = s.receive(now, runs); len(runs) == 0 {
		return
	}
	// Each follower of a large cluster can then read a few ranges instead of the whole object.
	slices.SortStableFunc(runs, func(a, b run) int { return slices.Compare(a.followers, b.followers) })
	load := s.load(now)
	objectSize := s.opts.Policy.ObjectSize(load)
	worthwhile := s.isWorthStoring(now, runs, objectSize, load)
	if worthwhile {
		s.lastWorthwhile = now
	}
	s.bypass = now.Sub(s.lastWorthwhile) > bypassDelay
	runs, total, skipped := s.dropKnown(runs)
	zone := s.chooseZone(now, nil)
	switch {
	case total == 0:
	case !worthwhile || skipped && !s.isWorthStoring(now, runs, objectSize, load):
		s.markInline(runs, BelowMinSize)
	case zone == nil || s.stopped:
		s.markInline(runs, StoreUnavailable)
	case s.writing+objectCount(total, objectSize) > maxParallelWrites || !s.opts.Memory.TryAcquire(int64(total)):
		s.markInline(runs, BufferFull)
	default:
		for _, object := range split(runs, total, objectSize) {
			s.startWrite(now, zone, object, &encoding)
		}
	}
}

// relayedRuns returns the sections of relayed topics.
func (s *Store) relayedRuns(sections []frame.Section) (runs []run) {
	for _, section := range sections {
		e := section.Entry
		id := kafkaproto.PartitionID{TopicID: [16]byte(e.GetTopicId()), Partition: e.GetPartition()}
		if !s.opts.IsRelayed(id.TopicID) {
			continue
		}
		r := run{id: id, bytes: section.Chunks[0]}
		if len(section.Chunks) > 1 {
			r.bytes = bytes.Join(section.Chunks, nil)
		}
		runs = append(runs, r)
	}
	return runs
}

// receive advances the upload positions, and returns the runs that a follower needs. It drops those behind the position.
// The caller holds mu.
func (s *Store) receive(now time.Time, runs []run) (needed []run) {
	s.index.rotate(now)
	for _, r := range runs {
		p, whole, isNew := s.index.partition(r.id), 0, false
		for _, h := range recordbatch.All(r.bytes) {
			whole, isNew = whole+h.Size, p.advance(h)
		}
		if !isNew {
			continue
		}
		r.bytes, r.followers = r.bytes[:whole], p.observeUpload(now)
		s.uploaded = s.uploaded.Add(now, float64(whole))
		s.demanded = s.demanded.Add(now, float64(whole*len(r.followers)))
		if len(r.followers) > 0 {
			needed = append(needed, r)
		}
	}
	return needed
}

// demand returns the bytes of the runs, and one read for each of their followers.
func demand(runs []run) (u inlinepolicy.Upload) {
	readers := map[int32]bool{}
	for _, r := range runs {
		u.Bytes += float64(len(r.bytes))
		u.Fetched += float64(len(r.bytes) * len(r.followers))
		for _, id := range r.followers {
			readers[id] = true
		}
	}
	u.Reads = float64(len(readers))
	return u
}

// isWorthStoring applies the cost policy, with the measured rates of reads and of failed and hedged writes. The caller
// holds mu.
func (s *Store) isWorthStoring(now time.Time, runs []run, objectSize int, load inlinepolicy.Load) bool {
	u := demand(runs)
	u.Attempts = (s.attempts.Rate(now) + 1) / (s.objects.Rate(now) + 1)
	objects := float64(objectCount(int(u.Bytes), objectSize))
	u.Writes, u.Reads = objects*max(u.Attempts, 1), max(u.Reads, objects*load.Reads)
	return s.opts.Policy.IsWorthStoring(u) && s.opts.Policy.CanAffordHedge(u, load)
}

// dropKnown removes the leading batches that are already stored or were sent inline. It returns the remaining bytes, and
// whether it removed any. The caller holds mu.
func (s *Store) dropKnown(runs []run) (_ []run, total int, dropped bool) {
	for i := range runs {
		r := &runs[i]
		for _, h := range recordbatch.All(r.bytes) {
			if _, known := s.index.find(key{r.id, h}); !known {
				break
			}
			r.bytes, dropped = r.bytes[h.Size:], true
		}
		total += len(r.bytes)
	}
	return slices.DeleteFunc(runs, func(r run) bool { return len(r.bytes) == 0 }), total, dropped
}

func (s *Store) markInline(runs []run, reason Reason) {
	for _, r := range runs {
		for _, h := range recordbatch.All(r.bytes) {
			s.index.put(key{r.id, h}, location{reason: reason})
		}
	}
}

// objectCount returns the number of objects for an upload. A very large upload gets larger objects, so that several
// uploads can be in progress.
func objectCount(bytes, objectSize int) int {
	return min(max(1, (bytes+objectSize/2)/objectSize), maxParallelWrites/4)
}

// split divides runs of total bytes into objects of similar size, at batch boundaries.
func split(runs []run, total, objectSize int) (objects [][]run) {
	target := total / objectCount(total, objectSize)
	var object []run
	size := 0
	for _, r := range runs {
		n := 0
		for _, h := range recordbatch.All(r.bytes) {
			n, size, total = n+h.Size, size+h.Size, total-h.Size
			if size >= target && total >= objectSize/2 {
				objects = append(objects, append(object, run{id: r.id, bytes: r.bytes[:n], followers: r.followers}))
				object, size, r.bytes, n = nil, 0, r.bytes[n:], 0
			}
		}
		if n > 0 {
			object = append(object, r)
		}
	}
	return append(objects, object)
}

// addRun indexes the unknown batches of a run, which is the given section of w. The caller holds mu.
func (s *Store) addRun(w *write, section int, r run) {
	offset, overhead := 0, 0
	if w.encryption != nil {
		overhead = frame.EncryptionOverhead
	}
	for _, h := range recordbatch.All(r.bytes) {
		if _, known := s.index.find(key{r.id, h}); !known {
			s.index.put(key{r.id, h}, location{write: w, section: section, offset: offset})
		}
		offset += h.Size + overhead
	}
	w.bytes += len(r.bytes)
	for _, id := range r.followers {
		s.writtenFor[id] += len(r.bytes)
	}
}

// startWrite indexes the runs and writes them as one frame. It reads their bytes until encoding is done. The caller
// holds mu.
func (s *Store) startWrite(now time.Time, first *zone, runs []run, encoding *sync.WaitGroup) {
	w := &write{started: now}
	if s.opts.IsEncrypted == nil || s.opts.IsEncrypted() {
		w.encryption = &wire.Encryption{}
	}
	for i, r := range runs {
		s.addRun(w, i, r)
	}
	s.hedges = s.hedges.Earn()
	s.writing++
	hedgeDelay := s.opts.Policy.HedgeDelay(time.Duration(s.writeLatency), w.bytes)
	u := demand(runs)
	if u.Writes = 1; !s.opts.Policy.CanAffordHedge(u, inlinepolicy.Load{}) {
		hedgeDelay = math.MaxInt64 // Only a failed write is repeated.
	}
	encoding.Add(1)
	s.writes.Go(func() {
		f, err := s.encode(w, toSections(runs))
		encoding.Done()
		if err != nil {
			s.finish(w, nil, combine.Result{}, err)
		} else {
			s.write(w, first, f, hedgeDelay)
		}
		s.opts.Memory.Release(int64(w.bytes))
		s.mu.Lock()
		defer s.mu.Unlock()
		s.writing--
	})
}

// encode returns the frame of w, and sets its key. Retries and hedged requests all write these bytes.
func (s *Store) encode(w *write, sections []frame.Section) (f *frame.Frame, err error) {
	if w.encryption != nil {
		f, w.encryption.Key, err = frame.EncodeEncrypted(s.opts.Identity, sections)
		return f, err
	}
	for _, section := range sections {
		section.Entry.Crc32C = backends.Checksum(section.Chunks[0])
	}
	return frame.Encode(s.opts.Identity, sections)
}

// write writes the frame to the first zone, and to a second one if that is slow or fails. The slower request is not
// canceled, because its outcome determines its bucket's health.
func (s *Store) write(w *write, first *zone, f *frame.Frame, hedgeDelay time.Duration) {
	attempt := func(z *zone) error {
		ctx, cancel := backends.WithHiddenTimeout(context.Background(), s.opts.Policy.Timeout(w.bytes))
		defer cancel()
		result, err := z.write(ctx, f)
		s.mu.Lock()
		s.attempts = s.attempts.Add(time.Now(), 1)
		s.mu.Unlock()
		if err == nil {
			s.finish(w, z, result, nil)
		}
		return err
	}
	defer s.expire(w).Stop()
	var hedged sync.WaitGroup
	hedged.Add(1)
	hedge := time.AfterFunc(hedgeDelay, func() {
		defer hedged.Done()
		if z := s.chooseZone(time.Now(), first); z != nil && s.spendHedge() {
			_ = attempt(z) // The zone records the error.
		}
	})
	err := attempt(first)
	if hedge.Stop() {
		if err == nil {
			return
		}
		hedge.Reset(0)
	}
	hedged.Wait()
	s.finish(w, nil, combine.Result{}, err) // Has no effect if an attempt succeeded.
}

// expire fails w after its timeout, unless the returned timer is stopped.
func (s *Store) expire(w *write) *time.Timer {
	return time.AfterFunc(s.opts.Policy.Timeout(w.bytes), func() {
		s.finish(w, nil, combine.Result{}, context.DeadlineExceeded)
	})
}

func (s *Store) spendHedge() (ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hedges, ok = s.hedges.Spend()
	return ok
}

// finish publishes the first outcome of a write.
func (s *Store) finish(w *write, z *zone, result combine.Result, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w.done {
		return
	}
	w.done, w.zone, w.result = true, z, result
	if err == nil && w.encryption != nil {
		w.encryption.DataPosition = result.Extent.Position + int64(result.Entries[0].Position)
	}
	now := time.Now()
	if err != nil {
		w.reason = StoreTimeout
	} else {
		s.writeLatency, s.objects = s.writeLatency.Observe(now.Sub(w.started)), s.objects.Add(now, 1)
	}
	s.notify()
}

// toSections returns the runs as sections without checksums.
func toSections(runs []run) []frame.Section {
	sections := make([]frame.Section, len(runs))
	for i, r := range runs {
		first, _ := recordbatch.Parse(r.bytes)
		entry := &framev1.Entry{
			TopicId: r.id.TopicID[:], Partition: r.id.Partition, Relayed: true, LeaderEpoch: first.LeaderEpoch,
			BaseOffset: first.BaseOffset, Length: uint32(len(r.bytes)),
		}
		for _, h := range recordbatch.All(r.bytes) {
			entry.LastOffset = h.LastOffset
		}
		sections[i] = frame.Section{Entry: entry, Chunks: [][]byte{r.bytes}}
	}
	return sections
}
