package relay

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/cost/costmodel"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/relay/buffer"
	"github.com/walbridge/walbridge/server/relay/hedge"
	"github.com/walbridge/walbridge/server/relay/pointer"
)

const (
	// maxParallelReads bounds the bucket requests of one fetch, excluding hedged requests.
	maxParallelReads = 32
	// requestLifetimeFactor is the lifetime of a request, in multiples of its timeout. A request that is no longer needed
	// runs to its end, because canceling it closes its connection. On a busy host, the handshakes of new connections would
	// cause more timeouts.
	requestLifetimeFactor = 5
	// typicalFollowers is the number of cross-AZ followers with RF=3. The size of a part is the policy's preferred object
	// size, which depends on the number of followers, and a follower does not know the leader's actual number.
	typicalFollowers = 2
)

// Read returns the record batches of the pointers, concatenated. There must be at least one pointer, and all must be from
// one leader. Read returns within the policy's Timeout. It fails with [buffer.ErrExhausted], [frame.ErrAuthentication] or
// a bucket's error. The caller must free the buffer.
func (r *Relay) Read(ctx context.Context, pointers []pointer.Pointer) (*buffer.Buffer, error) {
	suspension := r.suspension()
	if suspension.Reason != "" {
		return nil, fmt.Errorf("the relay is suspended: %s", suspension.Detail)
	}
	start := time.Now()
	r.markActive(start)
	leader := pointers[0].Object.ID.Broker
	reads := r.opts.Policy.Coalescing().Reads(pointers)
	records, err := r.reader.fetch(ctx, pointers, reads)
	if err != nil {
		r.recordReadFailure(leader, err)
		return nil, err
	}
	took := time.Since(start)
	r.stats.addFetch(leader, reads, took)
	r.storeSeconds.WithLabelValues("read").Observe(took.Seconds())
	return records, nil
}

func (r *Relay) recordReadFailure(leader int32, err error) {
	r.stats.addFailedFetch(leader)
	if errors.Is(err, frame.ErrAuthentication) {
		r.authFailures.Inc()
		r.opts.Logger.Warn("relay: stored records failed authentication; requesting them inline", "leader", leader, "err", err)
	} else {
		r.opts.Logger.Warn("relay: bucket read failed; requesting the records inline", "leader", leader, "err", err)
	}
}

// reader reads the batches of other leaders from the buckets. It is safe for concurrent use.
//
// The pointers of one fetch are grouped into ranged reads. A large ranged read is split into parts, which are read in
// parallel. Each part takes one request, and a second, hedged request if the first is slow or fails.
type reader struct {
	cluster       string
	bucketsByZone map[string]backends.Bucket
	policy        costmodel.Policy
	stats         *stats
	memory        *buffer.Budget
	// partSize is the minimum size of a part of a ranged read that is split, in bytes.
	partSize int
	// running is the parent context of all requests, which outlive their fetches.
	running context.Context
	// stop cancels running.
	stop context.CancelFunc

	mu sync.Mutex
	// latency is the time to read one part.
	latency costmodel.Median
	hedges  costmodel.HedgeBudget
}

func newReader(opts Options, stats *stats, memory *buffer.Budget) *reader {
	r := &reader{
		cluster:       opts.ClusterID,
		bucketsByZone: map[string]backends.Bucket{},
		policy:        opts.Policy,
		stats:         stats,
		memory:        memory,
		partSize:      opts.Policy.ObjectSize(typicalFollowers),
	}
	// The hedged request replaces the backends' own retries.
	r.running, r.stop = context.WithCancel(backends.WithoutRetries(context.Background()))
	for _, zone := range opts.Zones {
		r.bucketsByZone[zone.Name] = zone.Bucket
	}
	return r
}

// fetch performs the reads, which cover the pointers. It returns the decrypted batches in the order of the pointers.
func (r *reader) fetch(ctx context.Context, pointers []pointer.Pointer, reads []pointer.RangedRead) (*buffer.Buffer, error) {
	size := 0
	for _, p := range pointers {
		if r.bucketsByZone[p.Object.Zone] == nil {
			return nil, fmt.Errorf("zone %q is not configured on this daemon; configure the same zones on every daemon", p.Object.Zone)
		}
		size += p.Length
	}
	// One buffer first holds the encrypted batches. They are then decrypted in place, which makes them shorter.
	records, err := r.memory.Get(size)
	if err != nil {
		return nil, err
	}
	targets := divideBuffer(records.Bytes, pointers)

	ctx, cancel := context.WithTimeout(ctx, r.policy.Timeout(size))
	defer cancel()
	if err := r.readAll(ctx, reads, targets); err != nil {
		records.Free()
		return nil, err
	}
	plain, err := r.decrypt(records.Bytes[:0], targets)
	if err != nil {
		records.Free()
		return nil, err
	}
	records.Bytes = plain
	return records, nil
}

// target is a pointer, with the memory that receives its encrypted bytes.
type target struct {
	pointer.Pointer
	encrypted []byte
}

// divideBuffer gives each pointer the next bytes of the memory.
func divideBuffer(memory []byte, pointers []pointer.Pointer) []target {
	targets := make([]target, len(pointers))
	for i, p := range pointers {
		targets[i] = target{Pointer: p, encrypted: memory[:p.Length]}
		memory = memory[p.Length:]
	}
	return targets
}

// fill copies the bytes that the target has in common with a part of the same frame. content holds the part's bytes.
func (t target) fill(part pointer.Pointer, content []byte) {
	start := max(t.Position, part.Position)
	end := min(t.End(), part.End())
	if start < end {
		copy(t.encrypted[start-t.Position:], content[start-part.Position:end-part.Position])
	}
}

// readAll performs the reads in parallel, and fills the targets.
func (r *reader) readAll(ctx context.Context, reads []pointer.RangedRead, targets []target) error {
	var parts []pointer.RangedRead
	for _, read := range reads {
		parts = r.appendParts(parts, read)
	}
	if len(parts) == 1 {
		return r.readPart(ctx, parts[0], targets) // The usual case needs no further goroutine.
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxParallelReads)
	for _, part := range parts {
		group.Go(func() error { return r.readPart(ctx, part, targets) })
	}
	return group.Wait()
}

// appendParts splits a read into parts of equal size. Each part lists all pointers of the whole read in Covers, even
// those that it does not overlap; target.fill copies nothing for those.
func (r *reader) appendParts(parts []pointer.RangedRead, read pointer.RangedRead) []pointer.RangedRead {
	count := max(1, read.Length/r.partSize)
	for i := range count {
		start := read.Length * i / count
		end := read.Length * (i + 1) / count
		part := read
		part.Position += start
		part.Length = end - start
		parts = append(parts, part)
	}
	return parts
}

// readPart reads one part, and copies its bytes to the targets that it overlaps.
func (r *reader) readPart(ctx context.Context, part pointer.RangedRead, targets []target) error {
	content, err := r.readHedged(ctx, part.Pointer)
	if err != nil {
		return fmt.Errorf("zone %s: %w", part.Object.Zone, err)
	}
	defer content.Free()
	for _, i := range part.Covers {
		targets[i].fill(part.Pointer, content.Bytes)
	}
	return nil
}

// decrypt authenticates the targets' batches, and appends the decrypted batches to plain. To decrypt in place, pass an
// empty slice that starts at the first target's memory.
func (r *reader) decrypt(plain []byte, targets []target) ([]byte, error) {
	decrypters := map[*pointer.Object]*frame.Decrypter{}
	for _, t := range targets {
		if decrypters[t.Object] == nil {
			decrypters[t.Object] = frame.NewDecrypter(&t.Object.Key)
		}
		var err error
		plain, err = decrypters[t.Object].Decrypt(plain, t.encrypted, int64(t.Position))
		if err != nil {
			return nil, fmt.Errorf("zone %s: object %s: %w", t.Object.Zone, t.Object.ID.Name(r.cluster), err)
		}
	}
	return plain, nil
}

// readHedged returns a range of a frame. If the request is slow or fails, it sends a second request, within the hedge
// budget. If no request succeeds, it returns the first error.
func (r *reader) readHedged(ctx context.Context, part pointer.Pointer) (*buffer.Buffer, error) {
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	start := time.Now()
	r.earnHedge()
	request := func() (*buffer.Buffer, error) { return r.request(part) }
	content, err := hedge.Call[*buffer.Buffer]{
		First: request,
		Delay: r.hedgeDelay(part.Length),
		Second: func() hedge.Request[*buffer.Buffer] {
			if r.spendHedge() {
				return request
			}
			return nil
		},
		OnFailure: reactToFailure,
		Discard:   (*buffer.Buffer).Free,
	}.Do(ctx)
	if err == nil {
		r.observeLatency(time.Since(start))
	}
	return content, err
}

// reactToFailure decides when a failed read is repeated.
func reactToFailure(err error) hedge.Reaction {
	switch {
	case errors.Is(err, backends.ErrThrottled):
		return hedge.AfterDelay
	case errors.Is(err, buffer.ErrExhausted), errors.Is(err, backends.ErrNotFound), errors.Is(err, backends.ErrRange),
		errors.Is(err, backends.ErrDenied):
		return hedge.Never
	default:
		return hedge.AtOnce
	}
}

// hedgeDelay returns how long a request for this many bytes may take before a second request starts.
func (r *reader) hedgeDelay(bytes int) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.policy.HedgeDelay(time.Duration(r.latency), bytes)
}

func (r *reader) observeLatency(latency time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.latency = r.latency.Observe(latency)
}

// earnHedge credits the hedge budget for one regular request.
func (r *reader) earnHedge() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hedges = r.hedges.Earn()
}

// spendHedge takes one request from the hedge budget. It reports false if the budget is used up.
func (r *reader) spendHedge() (isAllowed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hedges, isAllowed = r.hedges.Spend()
	return isAllowed
}

// request sends one request to the bucket. The response gets its own buffer, because the request can outlive its fetch.
func (r *reader) request(part pointer.Pointer) (_ *buffer.Buffer, err error) {
	content, err := r.memory.Get(part.Length)
	if err != nil {
		return nil, err
	}
	defer func() {
		cause := recover() // The gRPC server's recovery does not cover this goroutine.
		if cause != nil {
			err = fmt.Errorf("panic: %v", cause)
		}
		if err != nil {
			// A failed request may still write to the buffer. Detach releases its budget, but unlike Free does not recycle it.
			content.Detach()
		}
	}()
	ctx, cancel := context.WithTimeout(r.running, requestLifetimeFactor*r.policy.Timeout(part.Length))
	defer cancel()
	r.stats.addRequest(part.Object.Zone, part.Length)
	bucket := r.bucketsByZone[part.Object.Zone]
	name := part.Object.ID.Name(r.cluster)
	offset := part.Object.DataPosition + int64(part.Position)
	if err := bucket.ReadAt(ctx, name, content.Bytes, offset); err != nil {
		return nil, err
	}
	return content, nil
}
