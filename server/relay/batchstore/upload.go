package batchstore

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/cost/costmodel"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/relay/buffer"
	"github.com/walbridge/walbridge/server/relay/health"
	"github.com/walbridge/walbridge/server/relay/hedge"
	"github.com/walbridge/walbridge/server/relay/pointer"
)

const (
	// InlineDelay is how long all uploads may be too small to store before followers stop waiting for them.
	InlineDelay = 2 * time.Second
	// never is a delay that does not end.
	never = time.Duration(math.MaxInt64)
)

// Section is whole record batches of one partition.
type Section struct {
	frame.Section
	// Readers identifies the replica fetchers in other racks that will read the section.
	Readers []int32
}

// Write stores the sections as one encrypted frame, if that is cheaper than sending them inline. It returns a pointer
// for each section, or else the reason for sending them inline. It returns within the policy's Timeout, and the caller
// may then reuse the sections' bytes.
func (w *Writer) Write(sections []Section) ([]pointer.Pointer, health.Reason) {
	start := time.Now()
	upload := w.describeUpload(sections)
	admitted, inlineReason := w.admit(start, upload)
	if inlineReason != "" {
		return nil, inlineReason
	}
	f, key, err := w.encode(sections, admitted.bytes)
	if err != nil {
		w.release(admitted)
		w.opts.Logger.Warn("relay: cannot encode an upload; sending its records inline", "err", err)
		return nil, health.StoreUnavailable
	}

	stored, err := w.writeHedged(admitted, f)
	if err != nil { // The zones have recorded their errors.
		return nil, health.StoreUnavailable
	}
	w.recordStored(start, upload)
	return stored.pointers(f.Index.Entries, key), ""
}

// describeUpload returns the input of the cost model: the bytes of the sections, and the requests that it takes to write
// them and for the followers to read them.
func (w *Writer) describeUpload(sections []Section) costmodel.Upload {
	upload := costmodel.Upload{Writes: 1, Sections: float64(len(sections))}
	pointersByReader := map[int32][]pointer.Pointer{}
	position := 0
	for _, section := range sections {
		length := int(section.Entry.GetLength())
		for _, reader := range section.Readers {
			pointersByReader[reader] = append(pointersByReader[reader], pointer.Pointer{Position: position, Length: length})
			upload.Fetched += float64(length)
		}
		position += length
	}
	upload.Bytes = float64(position)

	coalescing := w.opts.Policy.Coalescing()
	for _, pointers := range pointersByReader {
		upload.Reads += float64(len(coalescing.Reads(pointers)))
		upload.Pointers += float64(len(pointers))
	}
	return upload
}

// admission is the permission to write one frame. It holds memory and a write slot until it is released.
type admission struct {
	// zone gets the first request.
	zone *zone
	// bytes is the size of the frame's record batches.
	bytes int
	// hedgeDelay is how long the first request may take before a second request starts. A failure ends the delay.
	hedgeDelay time.Duration
}

// admit decides whether to store an upload. It returns either the reason for sending the upload inline, or an admission
// that the caller must release.
func (w *Writer) admit(now time.Time, upload costmodel.Upload) (admission, health.Reason) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.uploadedBytes = w.uploadedBytes.Add(now, upload.Bytes)
	w.fetchedBytes = w.fetchedBytes.Add(now, upload.Fetched)
	isWorthwhile := w.isWorthwhile(now, upload)
	if isWorthwhile {
		w.lastWorthwhile = now
	}
	// While all records are sent inline, the followers have already received this upload's records.
	wasAllInline := w.isAllInline
	w.isAllInline = now.Sub(w.lastWorthwhile) > InlineDelay

	admitted := admission{zone: w.chooseZone(nil), bytes: int(upload.Bytes), hedgeDelay: never}
	switch {
	case admitted.zone == nil || w.isStopped:
		return admission{}, health.StoreUnavailable
	case !isWorthwhile || wasAllInline:
		return admission{}, health.BelowMinSize
	case w.writesInProgress >= maxParallelWrites:
		return admission{}, health.BufferFull
	}
	if !w.opts.Memory.TryAcquire(int64(admitted.bytes)) {
		return admission{}, health.BufferFull
	}
	w.writesInProgress++
	w.writesDone.Add(1)
	w.hedges = w.hedges.Earn()
	if w.opts.Policy.CanAffordHedge(upload) {
		admitted.hedgeDelay = w.opts.Policy.HedgeDelay(time.Duration(w.writeLatency), admitted.bytes)
	}
	return admitted, ""
}

// isWorthwhile reports whether storing an upload is expected to save money. The caller holds mu.
func (w *Writer) isWorthwhile(now time.Time, upload costmodel.Upload) bool {
	// Failed and hedged writes are billed too, so price the upload with the measured requests per stored frame. The
	// added request per second pulls that ratio towards 1 when there are few writes.
	expected := upload
	expected.Attempts = (w.writeRequests.Rate(now) + 1) / (w.storedFrames.Rate(now) + 1)
	expected.Writes = max(expected.Attempts, 1)
	if !w.opts.Policy.IsWorthStoring(expected) {
		return false
	}
	// Near the break-even rate, only occasional uploads are large enough, and one hedge can cost more than they all save.
	// So the upload must either pay for its own hedge, or be typical of the recent traffic.
	return w.opts.Policy.CanAffordHedge(expected) || w.opts.Policy.IsWorthStoring(w.meanUpload(now))
}

// meanUpload returns the upload that the recent traffic would yield in the longest upload interval, which is the latency
// target. The caller holds mu.
func (w *Writer) meanUpload(now time.Time) costmodel.Upload {
	// extraFramesPerSecond makes the measured reads per frame decay while nothing is stored. Otherwise an old, high ratio
	// could prevent writes indefinitely.
	const extraFramesPerSecond = 0.1
	intervalSeconds := w.opts.Policy.Target.Seconds()
	return costmodel.Upload{
		Bytes:   w.uploadedBytes.Rate(now) * intervalSeconds,
		Fetched: w.fetchedBytes.Rate(now) * intervalSeconds,
		Writes:  1,
		Reads:   w.readRequests.Rate(now) / (w.storedFrames.Rate(now) + extraFramesPerSecond),
	}
}

// release returns the memory and the write slot of an admission.
func (w *Writer) release(admitted admission) {
	w.opts.Memory.Release(int64(admitted.bytes))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.writesInProgress--
	w.writesDone.Done()
}

// recordStored updates the measurements after a write that succeeded in time.
func (w *Writer) recordStored(start time.Time, upload costmodel.Upload) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	w.writeLatency = w.writeLatency.Observe(now.Sub(start))
	w.storedFrames = w.storedFrames.Add(now, 1)
	w.readRequests = w.readRequests.Add(now, upload.Reads)
}

// storedFrame is the result of a successful write.
type storedFrame struct {
	extent   frame.Extent
	zoneName string
}

// pointers returns a pointer to each section of the frame.
func (f storedFrame) pointers(entries []*framev1.Entry, key frame.Key) []pointer.Pointer {
	// The frame's data starts with its first section, after the header and the index.
	dataStart := entries[0].Position
	object := &pointer.Object{
		Zone:         f.zoneName,
		ID:           f.extent.Object,
		DataPosition: f.extent.Position + int64(dataStart),
		Key:          key,
	}
	pointers := make([]pointer.Pointer, len(entries))
	for i, section := range entries {
		pointers[i] = pointer.Pointer{Object: object, Position: int(section.Position - dataStart), Length: int(section.Length)}
	}
	return pointers
}

// writeHedged writes the frame to the admitted zone. If that request is slow or fails, it sends a second request, if
// possible to another zone. It releases the admission when both requests have ended, which can be after it has returned.
// The outcome of the slower request still determines its bucket's health.
func (w *Writer) writeHedged(admitted admission, f *frame.Frame) (storedFrame, error) {
	timeout := w.opts.Policy.Timeout(admitted.bytes)
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var requests sync.WaitGroup
	writeTo := func(z *zone) hedge.Request[storedFrame] {
		requests.Add(1)
		return func() (storedFrame, error) {
			defer requests.Done()
			requestCtx, cancelRequest := context.WithTimeout(context.Background(), timeout)
			defer cancelRequest()
			extent, err := z.write(backends.WithoutRetries(requestCtx), f) // The hedge replaces the retry of a slow request.
			w.countWriteRequest()
			return storedFrame{extent: extent, zoneName: z.name}, err
		}
	}
	stored, err := hedge.Call[storedFrame]{
		First: writeTo(admitted.zone),
		Delay: admitted.hedgeDelay,
		Second: func() hedge.Request[storedFrame] {
			if second := w.chooseZone(admitted.zone); second != nil && w.spendHedge() {
				return writeTo(second)
			}
			return nil
		},
	}.Do(ctx)
	go func() {
		requests.Wait()
		w.release(admitted)
	}()
	return stored, err
}

func (w *Writer) countWriteRequest() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.writeRequests = w.writeRequests.Add(time.Now(), 1)
}

// spendHedge takes one request from the hedge budget. It reports false if the budget is used up.
func (w *Writer) spendHedge() (isAllowed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hedges, isAllowed = w.hedges.Spend()
	return isAllowed
}

// encode encrypts the sections, which have size bytes in total, into a new frame. The frame's own memory is never reused,
// because a bucket may still read it after the write has returned.
func (w *Writer) encode(sections []Section, size int) (*frame.Frame, frame.Key, error) {
	scratch := buffer.Get(size)
	defer scratch.Free()
	return frame.EncodeEncrypted(w.opts.Identity, relayedSections(sections, scratch.Bytes[:0]))
}

// relayedSections prepares the sections for encryption. It keeps only the metadata that the relay's frames have, and joins
// each section's chunks by appending them to scratch.
func relayedSections(sections []Section, scratch []byte) []frame.Section {
	prepared := make([]frame.Section, len(sections))
	for i, section := range sections {
		entry := &framev1.Entry{
			Relayed:     true,
			TopicId:     section.Entry.GetTopicId(),
			Partition:   section.Entry.GetPartition(),
			LeaderEpoch: section.Entry.GetLeaderEpoch(),
			BaseOffset:  section.Entry.GetBaseOffset(),
			LastOffset:  section.Entry.GetLastOffset(),
		}
		chunks := section.Chunks
		if len(chunks) > 1 {
			start := len(scratch)
			for _, chunk := range chunks {
				scratch = append(scratch, chunk...)
			}
			chunks = [][]byte{scratch[start:]}
		}
		prepared[i] = frame.Section{Entry: entry, Chunks: chunks}
	}
	return prepared
}
