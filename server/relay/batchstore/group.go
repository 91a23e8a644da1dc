package batchstore

import (
	"context"
	"time"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/combine"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/recordbatch"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
)

// gatherTime is how long a group waits for the remaining fetchers. A follower that just misses a write has to wait for
// the next one, and an acks=all producer waits for the slowest follower.
const gatherTime = 2 * time.Millisecond

// maxGroupBytes is the size at which a group stops accepting responses.
const maxGroupBytes = 4 << 20

// writeGroup collects the batches of concurrent responses for one frame. Store.mu guards it until it is sealed.
type writeGroup struct {
	zone     *zone
	sections []frame.Section
	bytes    int
	end      int // end of the last section in the current response
	// The write starts between earliest and latest, once complete is signaled, or immediately if behind is signaled.
	earliest, latest time.Time
	complete, behind chan struct{}
	// done is closed once result and err are set.
	done   chan struct{}
	result combine.Result
	err    error
}

// newWriteGroup returns an empty group, scheduled relative to the previous write.
func newWriteGroup(z *zone, now, lastWrite time.Time, cadence inlinepolicy.Cadence) *writeGroup {
	g := &writeGroup{
		zone: z, earliest: lastWrite.Add(cadence.Min), latest: lastWrite.Add(cadence.Max),
		complete: make(chan struct{}, 1), behind: make(chan struct{}, 1), done: make(chan struct{}),
	}
	if gathered := now.Add(gatherTime); g.latest.Before(gathered) {
		g.latest = gathered
	}
	return g
}

// markComplete signals that no more responses can join the group.
func (g *writeGroup) markComplete() { signal(g.complete) }

// flush makes the group due immediately.
func (g *writeGroup) flush() { signal(g.behind) }

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default: // Already signaled.
	}
}

func (g *writeGroup) waitUntilDue(ctx context.Context) {
	select {
	case <-g.complete:
	case <-g.behind:
		return
	case <-time.After(time.Until(g.latest)):
	case <-ctx.Done():
	}
	if left := time.Until(g.earliest); left > 0 {
		select {
		case <-g.behind:
		case <-time.After(left):
		case <-ctx.Done():
		}
	}
}

// add appends a batch, extending the last section if possible.
func (g *writeGroup) add(batch batchRef, h recordbatch.Header, response []byte) location {
	begin, end := batch.at, batch.at+batch.length
	g.bytes += batch.length
	if l := len(g.sections) - 1; l >= 0 && g.end == begin { // Adjacent batches belong to the same partition.
		if last := &g.sections[l]; last.Entry.LeaderEpoch == h.LeaderEpoch && last.Entry.LastOffset < h.BaseOffset {
			offset := int(last.Entry.Length)
			last.Chunks[0] = response[begin-offset : end]
			last.Entry.LastOffset, last.Entry.Length = h.LastOffset, uint32(offset+batch.length)
			g.end = end
			return location{group: g, section: l, offset: offset}
		}
	}
	g.sections = append(g.sections, frame.Section{
		Entry: &framev1.Entry{
			TopicId: batch.partition.TopicID[:], Partition: batch.partition.Partition,
			Relayed: true, LeaderEpoch: h.LeaderEpoch,
			BaseOffset: h.BaseOffset, LastOffset: h.LastOffset, Length: uint32(batch.length),
		},
		Chunks: [][]byte{response[begin:end]},
	})
	g.end = end
	return location{group: g, section: len(g.sections) - 1}
}

// finish publishes the result. It releases the record bytes, because the index retains the group for seconds.
func (g *writeGroup) finish(result combine.Result, err error) {
	g.result, g.err, g.sections = result, err, nil
	close(g.done)
}

// await returns the write's error, or context.DeadlineExceeded if it is overdue by more than timeout.
func (g *writeGroup) await(ctx context.Context, timeout time.Duration) error {
	select {
	case <-g.done:
		return g.err
	default:
	}
	select {
	case <-g.done:
		return g.err
	case <-time.After(time.Until(g.latest) + timeout):
		return context.DeadlineExceeded
	case <-ctx.Done():
		return ctx.Err()
	}
}

// usable reports whether the batch is stored, or being written, in a healthy bucket.
func (l location) usable() bool {
	if l.group == nil || l.group.zone.state().IsOpen() {
		return false
	}
	select {
	case <-l.group.done:
		return l.group.err == nil
	default:
		return true
	}
}
