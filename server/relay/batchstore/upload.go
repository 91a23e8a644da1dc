package batchstore

import (
	"bytes"
	"context"
	"math"
	"sync"
	"time"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/relay/health"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
	"github.com/walbridge/walbridge/server/relay/pointer"
	"github.com/walbridge/walbridge/server/write/combine"
)

// bypassDelay is how long uploads may be too small before followers stop waiting for them.
const bypassDelay = 2 * time.Second

// Section is whole record batches of one partition.
type Section struct {
	frame.Section
	// Readers identifies the replica fetchers in other racks that will read it.
	Readers []int32
}

// Write stores the sections as one encrypted frame, if that is cheaper than sending them inline. It returns a pointer
// for each section, or else the reason for sending them inline. It returns within the policy's Timeout, and the caller
// may then reuse the sections' bytes.
func (s *Store) Write(sections []Section) ([]pointer.Pointer, health.Reason) {
	start, u := time.Now(), s.demand(sections)
	size := int(u.Bytes)
	first, hedgeDelay, reason := s.admit(start, u)
	if reason != "" {
		return nil, reason
	}
	f, key, err := frame.EncodeEncrypted(s.opts.Identity, relayed(sections))
	if err != nil {
		s.release(size)
		s.opts.Logger.Warn("relay: cannot encode an upload; sending its records inline", "err", err)
		return nil, health.StoreUnavailable
	}
	written := make(chan stored, 2)
	go func() {
		defer s.release(size)
		defer close(written)
		s.writeHedged(first, f, size, hedgeDelay, written)
	}()
	var w stored
	select {
	case w = <-written:
	case <-time.After(s.opts.Policy.Timeout(size)):
	}
	if w.zone == nil {
		return nil, health.StoreUnavailable
	}
	s.mu.Lock()
	now := time.Now()
	s.writeLatency = s.writeLatency.Observe(now.Sub(start))
	s.objects, s.reads = s.objects.Add(now, 1), s.reads.Add(now, u.Reads)
	s.mu.Unlock()
	data := w.Entries[0].Position
	object := &pointer.Object{Zone: w.zone.name, ID: w.Extent.Object, DataPosition: w.Extent.Position + int64(data), Key: key}
	pointers := make([]pointer.Pointer, len(w.Entries))
	for i, e := range w.Entries {
		pointers[i] = pointer.Pointer{Object: object, Position: int(e.Position - data), Length: int(e.Length)}
	}
	return pointers, ""
}

// demand returns the bytes of the sections, and the requests that writing and reading them takes.
func (s *Store) demand(sections []Section) inlinepolicy.Upload {
	u, byReader := inlinepolicy.Upload{Writes: 1, Sections: float64(len(sections))}, map[int32][]pointer.Pointer{}
	for _, section := range sections {
		p := pointer.Pointer{Position: int(u.Bytes), Length: int(section.Entry.GetLength())}
		for _, id := range section.Readers {
			byReader[id] = append(byReader[id], p)
		}
		u.Bytes, u.Fetched = u.Bytes+float64(p.Length), u.Fetched+float64(p.Length*len(section.Readers))
	}
	coalescing := s.opts.Policy.Coalescing()
	for _, pointers := range byReader {
		u.Reads, u.Pointers = u.Reads+float64(len(coalescing.Reads(pointers))), u.Pointers+float64(len(pointers))
	}
	return u
}

// admit applies the cost policy and the limits. Unless it returns a reason, the caller must call release.
func (s *Store) admit(now time.Time, u inlinepolicy.Upload) (first *zone, hedgeDelay time.Duration, _ health.Reason) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.uploaded, s.demanded = s.uploaded.Add(now, u.Bytes), s.demanded.Add(now, u.Fetched)
	expected := u // With the measured rate of failed and hedged writes.
	expected.Attempts = (s.attempts.Rate(now) + 1) / (s.objects.Rate(now) + 1)
	expected.Writes = max(expected.Attempts, 1)
	// Near the break-even rate, only occasional uploads are stored, and one hedge can outweigh them all.
	isWorthwhile := s.opts.Policy.IsWorthStoring(expected) &&
		(s.opts.Policy.CanAffordHedge(expected) || s.opts.Policy.IsWorthStoring(s.meanUpload(now)))
	if isWorthwhile {
		s.lastWorthwhile = now
	}
	wasSent := s.bypass // The followers have not waited for this upload.
	s.bypass = now.Sub(s.lastWorthwhile) > bypassDelay
	switch first = s.chooseZone(now, nil); {
	case first == nil || s.stopped:
		return nil, 0, health.StoreUnavailable
	case !isWorthwhile || wasSent:
		return nil, 0, health.BelowMinSize
	case s.writing >= maxParallelWrites || !s.opts.Memory.TryAcquire(int64(u.Bytes)):
		return nil, 0, health.BufferFull
	}
	s.writing++
	s.writes.Add(1)
	s.hedges = s.hedges.Earn()
	if !s.opts.Policy.CanAffordHedge(u) {
		return first, math.MaxInt64, "" // Only a failed write is repeated.
	}
	return first, s.opts.Policy.HedgeDelay(time.Duration(s.writeLatency), int(u.Bytes)), ""
}

func (s *Store) release(size int) {
	s.opts.Memory.Release(int64(size))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writing--
	s.writes.Done()
}

// stored is the result of a successful write.
type stored struct {
	combine.Result
	zone *zone
}

// writeHedged writes the frame to the first zone, and to a second one if that is slow or fails. It sends each success to
// written. The slower request is not canceled, because its outcome determines its bucket's health.
func (s *Store) writeHedged(first *zone, f *frame.Frame, size int, hedgeDelay time.Duration, written chan<- stored) {
	attempt := func(z *zone) error {
		ctx, cancel := withHiddenTimeout(s.opts.Policy.Timeout(size))
		defer cancel()
		result, err := z.write(ctx, f)
		s.mu.Lock()
		s.attempts = s.attempts.Add(time.Now(), 1)
		s.mu.Unlock()
		if err == nil {
			written <- stored{result, z}
		}
		return err
	}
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
}

// withHiddenTimeout returns a context that is canceled after d, with the cause context.DeadlineExceeded, but has no
// deadline. The combiner would abort an append after half of a deadline in order to retry.
func withHiddenTimeout(d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(context.Background())
	timer := time.AfterFunc(d, func() { cancel(context.DeadlineExceeded) })
	return ctx, func() {
		timer.Stop()
		cancel(nil)
	}
}

func (s *Store) spendHedge() (ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hedges, ok = s.hedges.Spend()
	return ok
}

// relayed returns the sections with only the metadata that the relay's frames have, and each in one chunk.
func relayed(sections []Section) []frame.Section {
	out := make([]frame.Section, len(sections))
	for i, s := range sections {
		e := s.Entry
		out[i] = frame.Section{Chunks: s.Chunks, Entry: &framev1.Entry{
			TopicId: e.GetTopicId(), Partition: e.GetPartition(), Relayed: true, LeaderEpoch: e.GetLeaderEpoch(),
			BaseOffset: e.GetBaseOffset(), LastOffset: e.GetLastOffset(),
		}}
		if len(s.Chunks) > 1 {
			out[i].Chunks = [][]byte{bytes.Join(s.Chunks, nil)}
		}
	}
	return out
}
