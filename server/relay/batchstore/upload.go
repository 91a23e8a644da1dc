package batchstore

import (
	"context"
	"time"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/combine"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/recordbatch"
	"github.com/walbridge/walbridge/server/relay/breakeven"
)

// gatherTime is how long a group waits for the remaining fetchers. A follower that just misses a write has to wait for
// the next one, and an acks=all producer waits for the slowest follower.
const gatherTime = 2 * time.Millisecond

// maxGroupBytes is the size at which a group stops accepting responses.
const maxUpload = 4 << 20

// writeGroup collects the batches of concurrent responses for one frame. Store.mu guards it until it is sealed.
type upload struct {
	zone     *zone
	sections []frame.Section
	bytes    int
	end      int // where in the present response the last section ends
	// The write starts between earliest and latest, once complete is signaled, or immediately if behind is signaled.
	earliest, latest time.Time
	complete, behind chan struct{}
	// done is closed once result and err are set.
	done   chan struct{}
	result combine.Result
	err    error
}

// newWriteGroup returns an empty group, scheduled relative to the previous write.
func newUpload(z *zone, now, last time.Time, cadence breakeven.Cadence) *upload {
	u := &upload{
		zone: z, earliest: last.Add(cadence.Least), latest: last.Add(cadence.Most),
		complete: make(chan struct{}, 1), behind: make(chan struct{}, 1), done: make(chan struct{}),
	}
	if gathered := now.Add(gatherTime); u.latest.Before(gathered) {
		u.latest = gathered
	}
	return u
}

// markComplete signals that no more responses can join the group.
func (u *upload) hurry() { signal(u.complete) }

// flush makes the group due immediately.
func (u *upload) overdue() { signal(u.behind) }

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default: // It is known.
	}
}

func (u *upload) due(ctx context.Context) {
	select {
	case <-u.complete:
	case <-u.behind:
		return
	case <-time.After(time.Until(u.latest)):
	case <-ctx.Done():
	}
	if left := time.Until(u.earliest); left > 0 {
		select {
		case <-u.behind:
		case <-time.After(left):
		case <-ctx.Done():
		}
	}
}

// add appends a batch, extending the last section if possible.
func (u *upload) add(f found, h recordbatch.Header, response []byte) place {
	begin, end := f.at, f.at+f.length
	u.bytes += f.length
	if l := len(u.sections) - 1; l >= 0 && u.end == begin { // Nothing lies between batches of one partition.
		if last := &u.sections[l]; last.Entry.LeaderEpoch == h.LeaderEpoch && last.Entry.LastOffset < h.BaseOffset {
			offset := int(last.Entry.Length)
			last.Chunks[0] = response[begin-offset : end]
			last.Entry.LastOffset, last.Entry.Length = h.LastOffset, uint32(offset+f.length)
			u.end = end
			return place{upload: u, section: l, offset: offset}
		}
	}
	u.sections = append(u.sections, frame.Section{
		Entry: &framev1.Entry{
			TopicId: f.of.TopicID[:], Partition: f.of.Partition, Relayed: true, LeaderEpoch: h.LeaderEpoch,
			BaseOffset: h.BaseOffset, LastOffset: h.LastOffset, Length: uint32(f.length),
		},
		Chunks: [][]byte{response[begin:end]},
	})
	u.end = end
	return place{upload: u, section: len(u.sections) - 1}
}

// finish publishes the result. It releases the record bytes, because the index retains the group for seconds.
func (u *upload) finish(result combine.Result, err error) {
	u.result, u.err, u.sections = result, err, nil
	close(u.done)
}

// await returns the write's error, or context.DeadlineExceeded if it is overdue by more than timeout.
func (u *upload) await(ctx context.Context, late time.Duration) error {
	select {
	case <-u.done:
		return u.err
	default:
	}
	select {
	case <-u.done:
		return u.err
	case <-time.After(time.Until(u.latest) + late):
		return context.DeadlineExceeded
	case <-ctx.Done():
		return ctx.Err()
	}
}

// usable reports whether the batch is stored, or being written, in a healthy bucket.
func (p place) usable() bool {
	if p.upload == nil || p.upload.zone.state().Bad() {
		return false
	}
	select {
	case <-p.upload.done:
		return p.upload.err == nil
	default:
		return true
	}
}
