package relay

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/relay/buffer"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
	"github.com/walbridge/walbridge/server/relay/pointer"
)

// maxParallelReads bounds the bucket reads of one fetch, excluding hedged ones.
const maxParallelReads = 16

// Read returns the record batches of the pointers, concatenated. It returns within the policy's Timeout. It fails with
// [buffer.ErrExhausted], [frame.ErrAuthentication] or a bucket's error. The caller must free the buffer.
func (r *Relay) Read(ctx context.Context, pointers []pointer.Pointer) (*buffer.Buffer, error) {
	start, leader := r.markActive(), pointers[0].Object.ID.Broker
	reads := r.opts.Policy.Coalescing().Reads(pointers)
	records, err := r.reader.fetch(ctx, pointers, reads)
	if err == nil {
		r.stats.addReads(leader, reads, time.Since(start))
		return records, nil
	}
	r.stats.withPeer(leader, func(p *peerStats) { p.readFailures++ })
	if errors.Is(err, frame.ErrAuthentication) {
		r.stats.readAuthFailures.Add(1)
		r.opts.Logger.Warn("relay: stored records failed authentication; requesting them inline", "leader", leader, "err", err)
	} else {
		r.opts.Logger.Warn("relay: bucket read failed; requesting the records inline", "leader", leader, "err", err)
	}
	return nil, err
}

// reader reads the batches of other leaders from the buckets. It is safe for concurrent use.
type reader struct {
	cluster string
	buckets map[string]backends.Bucket // by zone name
	policy  inlinepolicy.Policy
	stats   *stats
	memory  *buffer.Budget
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

// fetch performs the reads, and decrypts their batches in the order of the pointers.
func (r *reader) fetch(ctx context.Context, pointers []pointer.Pointer, reads []pointer.RangedRead) (*buffer.Buffer, error) {
	readBytes, size := 0, 0
	for _, read := range reads {
		readBytes += read.Length
	}
	scratch, err := r.memory.Get(readBytes)
	if err != nil {
		return nil, err
	}
	defer scratch.Free()
	targets, stored, free := make([][]byte, len(reads)), make([][]byte, len(pointers)), scratch.Bytes
	for i, read := range reads {
		targets[i], free = free[:read.Length], free[read.Length:]
		for _, j := range read.Covers {
			stored[j] = targets[i][pointers[j].Position-read.Position:][:pointers[j].Length]
			size += pointers[j].Length
		}
	}
	records, err := r.memory.Get(size)
	if err != nil {
		return nil, err
	}
	if err := r.readAll(ctx, reads, targets, r.policy.Timeout(readBytes)); err != nil {
		scratch.Abandon()
		records.Free()
		return nil, err
	}
	plain, decrypters := records.Bytes[:0], map[*pointer.Object]*frame.Decrypter{}
	for i, p := range pointers {
		if decrypters[p.Object] == nil {
			decrypters[p.Object] = frame.NewDecrypter(&p.Object.Key)
		}
		if plain, err = decrypters[p.Object].Decrypt(plain, stored[i], int64(p.Position)); err != nil {
			records.Free()
			return nil, fmt.Errorf("zone %s: object %s: %w", p.Object.Zone, p.Object.ID.Name(r.cluster), err)
		}
	}
	records.Bytes = plain
	return records, nil
}

// readAll performs the reads in parallel, each into its target.
func (r *reader) readAll(ctx context.Context, reads []pointer.RangedRead, targets [][]byte, timeout time.Duration) error {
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
				return r.readHedged(ctx, read.Object, p[from:to], read.Object.DataPosition+int64(read.Position+from))
			}
			if len(reads) == 1 && parts == 1 { // Growing a new stack for the SDK costs a tenth of a follower's CPU.
				return request()
			}
			group.Go(request)
		}
	}
	return group.Wait()
}

// readHedged fills p. If the request is slow, it starts a second one and uses the first that succeeds.
func (r *reader) readHedged(ctx context.Context, object *pointer.Object, p []byte, position int64) error {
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
func (r *reader) read(ctx context.Context, object *pointer.Object, p []byte, position int64) (err error) {
	defer func() {
		if cause := recover(); cause != nil { // The gRPC server's recovery does not cover this goroutine.
			err = fmt.Errorf("panic: %v", cause)
		}
	}()
	bucket := r.buckets[object.Zone]
	if bucket == nil {
		return fmt.Errorf("zone %q is not configured on this daemon; configure the same zones on every daemon", object.Zone)
	}
	r.stats.addRequest(object.Zone, len(p))
	if err = bucket.ReadAt(ctx, object.ID.Name(r.cluster), p, position); err == nil {
		return nil
	}
	if ctx.Err() != nil {
		err = fmt.Errorf("%w: %w", context.Cause(ctx), err)
	}
	return fmt.Errorf("zone %s: %w", object.Zone, err)
}
