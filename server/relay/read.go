package relay

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/relay/buffer"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// maxParallelReads bounds the bucket reads of one response, excluding hedged ones.
const maxParallelReads = 16

// reader reads the batches of other leaders from the buckets. It is safe for concurrent use.
type reader struct {
	cluster string
	buckets map[string]backends.Bucket // by zone name
	policy  inlinepolicy.Policy
	stats   *stats
	memory  *buffer.Budget // for hedged reads
	// partSize is the size of the requests into which a large read is split, in bytes.
	partSize int

	mu      sync.Mutex
	latency inlinepolicy.Median
	hedges  inlinepolicy.HedgeBudget
}

func newReader(opts Options, stats *stats, memory *buffer.Budget) *reader {
	r := &reader{
		cluster: opts.ClusterID, buckets: map[string]backends.Bucket{}, policy: opts.Policy,
		stats: stats, memory: memory, partSize: opts.Policy.ObjectSize(inlinepolicy.Load{Followers: 2}),
	}
	for _, z := range opts.Zones {
		r.buckets[z.Name] = z.Bucket
	}
	return r
}

// readError is a failed read from a zone's bucket.
type readError struct {
	zone string
	err  error
}

func (e *readError) Error() string { return e.err.Error() }
func (e *readError) Unwrap() error { return e.err }

// objectError returns a *readError that names the object.
func (r *reader) objectError(object wire.Object, err error) error {
	return &readError{object.Zone, fmt.Errorf("object %s: %w", object.ID.Name(r.cluster), err)}
}

// fill performs the reads, and copies or decrypts their batches into response. Its error is a *readError or
// buffer.ErrExhausted.
func (r *reader) fill(ctx context.Context, reads []wire.RangedRead, response []byte, budget *buffer.Budget) error {
	size := 0
	for _, read := range reads {
		if !read.IsVerbatim() {
			size += read.Length
		}
	}
	scratch, err := budget.Get(size)
	if err != nil {
		return err
	}
	defer scratch.Free()
	targets, free := make([][]byte, len(reads)), scratch.Bytes
	for i, read := range reads {
		if read.IsVerbatim() {
			targets[i] = response[read.Pointers[0].At:][:read.Length]
		} else {
			targets[i], free = free[:read.Length], free[read.Length:]
		}
	}
	if err := r.readAll(ctx, reads, targets, r.policy.Timeout(len(response))); err != nil {
		scratch.Abandon()
		return err
	}
	for i, read := range reads {
		if read.IsVerbatim() {
			continue
		}
		if err := read.Extract(response, targets[i]); err != nil {
			return r.objectError(read.Object, err)
		}
	}
	return nil
}

// readAll performs the reads in parallel, each into its target.
func (r *reader) readAll(ctx context.Context, reads []wire.RangedRead, targets [][]byte, timeout time.Duration) error {
	ctx, cancel := backends.WithHiddenTimeout(ctx, timeout)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxParallelReads)
	for i, read := range reads {
		p := targets[i]
		parts := max(1, len(p)/r.partSize)
		for part := range parts {
			from, to := len(p)*part/parts, len(p)*(part+1)/parts
			request := func() error {
				if err := r.readHedged(ctx, read.Object, p[from:to], read.Position+int64(from)); err != nil {
					return &readError{read.Object.Zone, err}
				}
				return nil
			}
			if len(reads) > 1 || parts > 1 {
				group.Go(request)
			} else if err := request(); err != nil { // Growing a new stack for the SDK costs a tenth of a follower's CPU.
				return err
			}
		}
	}
	return group.Wait()
}

// readHedged fills p. If the request is slow, it starts a second one and uses the first that succeeds.
func (r *reader) readHedged(ctx context.Context, object wire.Object, p []byte, position int64) error {
	start := time.Now()
	r.mu.Lock()
	r.hedges = r.hedges.Earn()
	delay := r.policy.HedgeDelay(time.Duration(r.latency), len(p))
	r.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	hedged := make(chan []byte, 1)
	hedge := time.AfterFunc(delay, func() {
		defer close(hedged)
		if !r.spendHedge() || !r.memory.TryAcquire(int64(len(p))) {
			return
		}
		defer r.memory.Release(int64(len(p)))
		if second := make([]byte, len(p)); r.read(ctx, object, second, position) == nil {
			hedged <- second
			cancel()
		}
	})
	err := r.read(ctx, object, p, position)
	if !hedge.Stop() && err != nil {
		if second, ok := <-hedged; ok {
			copy(p, second)
			err = nil
		}
	}
	if err == nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.latency = r.latency.Observe(time.Since(start))
	}
	return err
}

func (r *reader) spendHedge() (ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hedges, ok = r.hedges.Spend()
	return ok
}

// read sends one request.
func (r *reader) read(ctx context.Context, object wire.Object, p []byte, position int64) (err error) {
	defer func() {
		if cause := recover(); cause != nil { // The recover in accept does not cover this goroutine.
			err = fmt.Errorf("%w: %v", errPanicked, cause)
		}
	}()
	bucket := r.buckets[object.Zone]
	if bucket == nil {
		return fmt.Errorf("zone %q is not configured on the follower", object.Zone)
	}
	r.stats.addRequest(object.Zone, len(p))
	if err = bucket.ReadAt(ctx, object.ID.Name(r.cluster), p, position); err != nil && ctx.Err() != nil {
		return fmt.Errorf("%w: %w", context.Cause(ctx), err)
	}
	return err
}
