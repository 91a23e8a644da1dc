package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/relay/buffer"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
	"github.com/walbridge/walbridge/server/relay/pointer"
)

const (
	// maxParallelReads bounds the bucket reads of one fetch, excluding hedged ones.
	maxParallelReads = 32
	// drainTimeouts is the lifetime of a request, in multiples of its timeout. A request that is no longer needed runs to
	// its end, because canceling it closes its connection. On a busy host, the handshakes would cause more timeouts.
	drainTimeouts = 5
)

// Read returns the record batches of the pointers, concatenated. It returns within the policy's Timeout. It fails with
// [buffer.ErrExhausted], [frame.ErrAuthentication] or a bucket's error. The caller must free the buffer.
func (r *Relay) Read(ctx context.Context, pointers []pointer.Pointer) (*buffer.Buffer, error) {
	if cause := r.suspension(); cause.Reason != "" {
		return nil, fmt.Errorf("the relay is suspended: %s", cause.Detail)
	}
	start, leader := r.markActive(), pointers[0].Object.ID.Broker
	reads := r.opts.Policy.Coalescing().Reads(pointers)
	records, err := r.reader.fetch(ctx, pointers, reads)
	r.stats.addFetch(leader, reads, time.Since(start), err)
	if err == nil {
		r.latency.WithLabelValues("read").Observe(time.Since(start).Seconds())
		return records, nil
	}
	if errors.Is(err, frame.ErrAuthentication) {
		r.authFailures.Inc()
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
	// running is canceled by stop, which ends all requests.
	running context.Context
	stop    context.CancelFunc

	mu      sync.Mutex
	latency inlinepolicy.Median
	hedges  inlinepolicy.HedgeBudget
}

func newReader(opts Options, stats *stats, memory *buffer.Budget) *reader {
	r := &reader{
		cluster: opts.ClusterID, buckets: map[string]backends.Bucket{}, policy: opts.Policy,
		stats: stats, memory: memory, partSize: opts.Policy.ObjectSize(2),
	}
	r.running, r.stop = context.WithCancel(backends.WithoutRetries(context.Background()))
	for _, z := range opts.Zones {
		r.buckets[z.Name] = z.Bucket
	}
	return r
}

// fetch performs the reads, and decrypts their batches in the order of the pointers.
func (r *reader) fetch(ctx context.Context, pointers []pointer.Pointer, reads []pointer.RangedRead) (*buffer.Buffer, error) {
	size := 0
	for _, p := range pointers {
		if r.buckets[p.Object.Zone] == nil {
			return nil, fmt.Errorf("zone %q is not configured on this daemon; configure the same zones on every daemon", p.Object.Zone)
		}
		size += p.Length
	}
	records, err := r.memory.Get(size)
	if err != nil {
		return nil, err
	}
	stored, free := make([][]byte, len(pointers)), records.Bytes
	for i, p := range pointers {
		stored[i], free = free[:p.Length], free[p.Length:]
	}
	ctx, cancel := context.WithTimeout(ctx, r.policy.Timeout(size))
	defer cancel()
	if err = r.readAll(ctx, pointers, reads, stored); err == nil {
		records.Bytes, err = r.decrypt(records.Bytes[:0], pointers, stored)
	}
	if err != nil {
		records.Free()
		return nil, err
	}
	return records, nil
}

// readAll performs the reads in parallel, and copies the bytes of each pointer to its element of stored.
func (r *reader) readAll(ctx context.Context, pointers []pointer.Pointer, reads []pointer.RangedRead, stored [][]byte) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxParallelReads)
	for _, read := range reads {
		parts := max(1, read.Length/r.partSize)
		for part := range parts {
			from, to := read.Position+read.Length*part/parts, read.Position+read.Length*(part+1)/parts
			request := func() error {
				got, err := r.readHedged(ctx, pointer.Pointer{Object: read.Object, Position: from, Length: to - from})
				if err != nil {
					return fmt.Errorf("zone %s: %w", read.Object.Zone, err)
				}
				defer got.Free()
				for _, i := range read.Covers {
					if p := pointers[i]; p.Position < to && from < p.Position+p.Length {
						copy(stored[i][max(from-p.Position, 0):], got.Bytes[max(p.Position-from, 0):])
					}
				}
				return nil
			}
			if len(reads) == 1 && parts == 1 {
				return request()
			}
			group.Go(request)
		}
	}
	return group.Wait()
}

// decrypt appends the batches to plain, which may start where the first of them is stored.
func (r *reader) decrypt(plain []byte, pointers []pointer.Pointer, stored [][]byte) ([]byte, error) {
	decrypters := map[*pointer.Object]*frame.Decrypter{}
	for i, p := range pointers {
		if decrypters[p.Object] == nil {
			decrypters[p.Object] = frame.NewDecrypter(&p.Object.Key)
		}
		next, err := decrypters[p.Object].Decrypt(plain, stored[i], int64(p.Position))
		if err != nil {
			return plain, fmt.Errorf("zone %s: object %s: %w", p.Object.Zone, p.Object.ID.Name(r.cluster), err)
		}
		plain = next
	}
	return plain, nil
}

// permanentErrors would recur in a second request.
var permanentErrors = []error{buffer.ErrExhausted, backends.ErrNotFound, backends.ErrRange, backends.ErrDenied}

// response is the outcome of one request.
type response struct {
	bytes *buffer.Buffer
	err   error
}

// readHedged returns a range of an object. If the request is slow or fails, it sends a second one, within the hedge budget.
// After a throttled request, the second one still waits for the hedge delay.
func (r *reader) readHedged(ctx context.Context, p pointer.Pointer) (*buffer.Buffer, error) {
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	ctx, abandon := context.WithCancel(ctx)
	defer abandon()
	start, responses := time.Now(), make(chan response)
	send := func() {
		bytes, err := r.read(p)
		select {
		case responses <- response{bytes, err}:
		case <-ctx.Done():
			bytes.Free()
		}
	}
	r.mu.Lock()
	r.hedges = r.hedges.Earn()
	hedge := time.NewTimer(r.policy.HedgeDelay(time.Duration(r.latency), p.Length))
	r.mu.Unlock()
	defer hedge.Stop()
	go send()
	var err error
	for pending, isHedged := 1, false; pending > 0 || !isHedged; {
		select {
		case got := <-responses:
			switch pending, err = pending-1, cmp.Or(err, got.err); {
			case got.err == nil:
				r.observe(time.Since(start))
				return got.bytes, nil
			case isHedged || errors.Is(err, backends.ErrThrottled):
			case slices.ContainsFunc(permanentErrors, func(permanent error) bool { return errors.Is(err, permanent) }):
				return nil, err
			default:
				hedge.Reset(0)
			}
		case <-hedge.C:
			if isHedged = true; r.spendHedge() {
				pending++
				go send()
			}
		case <-ctx.Done():
			return nil, cmp.Or(err, ctx.Err())
		}
	}
	return nil, err
}

func (r *reader) observe(latency time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.latency = r.latency.Observe(latency)
}

func (r *reader) spendHedge() (ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hedges, ok = r.hedges.Spend()
	return ok
}

// read sends one request.
func (r *reader) read(p pointer.Pointer) (_ *buffer.Buffer, err error) {
	bytes, err := r.memory.Get(p.Length)
	if err != nil {
		return nil, err
	}
	defer func() {
		if cause := recover(); cause != nil { // The gRPC server's recovery does not cover this goroutine.
			err = fmt.Errorf("panic: %v", cause)
		}
		if err != nil {
			bytes.Detach() // It is not recycled, because a failed request may still write to it.
		}
	}()
	ctx, cancel := context.WithTimeout(r.running, drainTimeouts*r.policy.Timeout(p.Length))
	defer cancel()
	r.stats.addRequest(p.Object.Zone, p.Length)
	name := p.Object.ID.Name(r.cluster)
	if err = r.buckets[p.Object.Zone].ReadAt(ctx, name, bytes.Bytes, p.Object.DataPosition+int64(p.Position)); err != nil {
		return nil, err
	}
	return bytes, nil
}
