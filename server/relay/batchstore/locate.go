package batchstore

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/walbridge/walbridge/server/recordbatch"
	"github.com/walbridge/walbridge/server/relay/kafkaproto"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// Response is the leader's Fetch response for a follower.
type Response struct {
	Follower   int32
	Bytes      []byte
	Partitions []kafkaproto.Partition
	// Whole waits for all batches instead of trimming those that are not stored yet.
	Whole bool
}

// Result is a Fetch response that contains, for each partition, a prefix of the leader's record batches.
type Result struct {
	// Bytes is the response, in the memory of Response.Bytes.
	Bytes    []byte
	Pointers []wire.Pointer
	// Partitions describes each partition of the original response.
	Partitions []Served
	// Inline holds the record bytes that no pointer covers.
	Inline map[Reason]int
	// CatchesUp reports whether the response reaches the leader's log end: nothing was trimmed, and no size limit or
	// segment boundary is known to have shortened it.
	CatchesUp bool
}

// Served holds the record bytes of a partition in a Result, and how many of them pointers cover.
type Served struct {
	TopicID       [16]byte
	Bytes, Stored int
}

// cursor is the progress through one partition of a response.
type cursor struct {
	kafkaproto.Partition
	state *partition
	// uploadEnd is the upload position when the response arrived, and next the offset after the batch before end.
	uploadEnd, next int64
	// end is the position up to which each batch has a pointer or is inline.
	end      int
	pointers []wire.Pointer
	// blocked is set if the batch at end is not available yet. write is then its write, or nil before its upload.
	blocked bool
	write   *write
}

// lookup is the state of one call to Locate.
type lookup struct {
	*Store
	response []byte
	cursors  []cursor
	inline   map[Reason]int
}

// Locate waits until batches of the response are stored or known to be inline, trims the others, and returns pointers.
// It also removes a partial last batch, which the follower would discard. It waits at most for the policy's
// UploadTimeout plus the Timeout of a write, and fails only if ctx is done. It modifies r.Bytes.
func (s *Store) Locate(ctx context.Context, r Response) (Result, error) {
	l := &lookup{Store: s, response: r.Bytes, cursors: make([]cursor, len(r.Partitions)), inline: map[Reason]int{}}
	if err := l.wait(ctx, r); err != nil {
		return Result{}, err
	}
	result := l.trim()
	reads := len(s.opts.Policy.Coalescing().Reads(result.Pointers))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reads = s.reads.Add(time.Now(), float64(reads))
	return result, nil
}

// wait advances the cursors until the response should be sent. It holds mu, except while it blocks.
func (l *lookup) wait(ctx context.Context, r Response) error {
	start := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.index.rotate(start)
	for i, p := range r.Partitions {
		l.cursors[i] = cursor{Partition: p, end: p.From, blocked: true}
		if l.opts.IsRelayed(p.TopicID) {
			state := l.index.partition(p.PartitionID)
			state.observeFetch(start, r.Follower)
			l.cursors[i].state, l.cursors[i].uploadEnd = state, state.end
		}
	}
	uploadDeadline, writtenBefore := start.Add(l.opts.Policy.UploadTimeout()), l.writtenFor[r.Follower]
	var sendBy time.Time // set once some batches are available
	for now := start; ; now = time.Now() {
		ready, blocked := l.advance(now, !now.Before(uploadDeadline))
		until := uploadDeadline
		switch {
		case blocked == 0:
			return nil
		case r.Whole:
		case ready > 0:
			if sendBy.IsZero() {
				sendBy = now.Add(time.Duration(l.round) / 2)
			}
			if until = sendBy; !now.Before(sendBy) || !l.isWriteDue(now) {
				return nil
			}
		case l.writtenFor[r.Follower]-writtenBefore > blocked:
			// An upload has more batches than this response. If the follower fetches again during the write, it
			// receives all of them in one round instead of two.
			return nil
		}
		var timeout <-chan time.Time // Without it, only writes are pending, and they have their own deadline.
		if now.Before(until) {
			timeout = time.After(until.Sub(now))
		}
		changed := l.changed
		l.mu.Unlock()
		select {
		case <-changed:
		case <-timeout:
		case <-ctx.Done():
		}
		l.mu.Lock()
		if err := ctx.Err(); err != nil {
			return err
		}
	}
}

// isWriteDue reports whether a write will probably complete so soon that waiting for it delays the available batches
// less than another round would delay its own.
func (l *lookup) isWriteDue(now time.Time) bool {
	threshold := now.Add(time.Duration(l.round)/3 - time.Duration(l.writeLatency))
	return slices.ContainsFunc(l.cursors, func(c cursor) bool {
		return c.blocked && c.write != nil && c.write.started.Before(threshold)
	})
}

// advance moves all cursors, and returns the bytes before and after them.
func (l *lookup) advance(now time.Time, timedOut bool) (ready, blocked int) {
	var giveUp Reason
	switch {
	case timedOut:
		giveUp = UploadTimeout
	case l.chooseZone(now, nil) == nil:
		giveUp = StoreUnavailable
	case l.bypass:
		giveUp = BelowMinSize
	}
	for i := range l.cursors {
		c := &l.cursors[i]
		if c.blocked && (c.write == nil || c.write.done) {
			l.advanceCursor(c, giveUp)
		}
		if ready += c.end - c.From; c.blocked {
			blocked += c.To - c.end
		}
	}
	return ready, blocked
}

// advanceCursor moves c to the first batch that is not available. If giveUp is set, it does not wait for uploads.
func (l *lookup) advanceCursor(c *cursor, giveUp Reason) {
	c.blocked, c.write = false, nil
	if c.state == nil {
		l.inline[Excluded], c.end = l.inline[Excluded]+c.To-c.end, c.To
		return
	}
	for _, h := range recordbatch.All(l.response[c.end:c.To]) {
		k := key{c.PartitionID, h}
		at, known := l.index.find(k)
		switch w := at.write; {
		case !known && (!c.state.expects(h) || h.LastOffset < c.HighWatermark):
			at.reason = CatchUp
		case !known && (giveUp != "" || c.state.stalled):
			at.reason = cmp.Or(giveUp, UploadTimeout)
			c.state.stalled = at.reason == UploadTimeout
			l.index.put(k, at) // Other followers do not wait for it, and a late upload does not write it.
		case !known || w != nil && !w.done:
			c.blocked, c.write = true, w
			return
		case w != nil && w.zone != nil && w.zone.state().IsOpen():
			at.reason = StoreUnavailable
		case w != nil:
			at.reason = w.reason
		}
		if at.reason == "" {
			c.addPointer(at, h.Size)
		} else {
			l.inline[at.reason] += h.Size
		}
		c.end, c.next = c.end+h.Size, h.LastOffset+1
	}
	if rest := l.response[c.end:c.To]; len(rest) > 0 && !recordbatch.IsPartial(rest) {
		l.inline[ParseError], c.end = l.inline[ParseError]+len(rest), c.To
	}
}

// addPointer adds a pointer for the batch at c.end, or extends the last one if it is contiguous.
func (c *cursor) addPointer(at location, length int) {
	x := at.write.result.Extent
	p := wire.Pointer{
		At: c.end, Length: length, Object: wire.Object{Zone: at.write.zone.name, ID: x.Object},
		Position: x.Position + int64(at.write.result.Entries[at.section].Position) + int64(at.offset),
	}
	if p.Encryption = at.write.encryption; p.Encryption != nil {
		p.Batches = 1
	}
	if n := len(c.pointers); n > 0 {
		last := &c.pointers[n-1]
		if last.Object == p.Object && last.Encryption == p.Encryption && last.At+last.Length == p.At &&
			last.End() == p.Position {
			last.Length, last.Batches = last.Length+p.Length, last.Batches+p.Batches
			return
		}
	}
	c.pointers = append(c.pointers, p)
}

// trim removes the bytes after the cursors.
func (l *lookup) trim() Result {
	result := Result{Inline: l.inline, CatchesUp: true}
	prefixes := make([]kafkaproto.Prefix, len(l.cursors))
	for i, c := range l.cursors {
		prefixes[i] = kafkaproto.Prefix{Partition: c.Partition, Length: c.end - c.From}
	}
	result.Bytes = kafkaproto.Trim(l.response, prefixes)
	for i, c := range l.cursors {
		served := Served{TopicID: c.TopicID, Bytes: c.end - c.From}
		for _, p := range c.pointers {
			p.At += prefixes[i].From - c.From
			result.Pointers, served.Stored = append(result.Pointers, p), served.Stored+p.Length
		}
		result.Partitions = append(result.Partitions, served)
		result.CatchesUp = result.CatchesUp && c.end == c.To && c.next >= c.uploadEnd
	}
	return result
}
