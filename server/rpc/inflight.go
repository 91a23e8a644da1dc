package rpc

import (
	"fmt"
	"slices"
	"sync"
)

// inflight is the memory budget for copies in progress. It never blocks: at the limit a copy is rejected, and the
// client retries.
//
// A copy reserves its whole size when its header arrives, so a client could announce large copies and then stall.
// To keep that client from blocking others, a new copy may evict copies that are still arriving. The victim is the
// connection with the most bytes in such copies, if it has more than the new copy's connection would have.
type inflight struct {
	// max is the budget in bytes.
	max int64

	mu sync.Mutex
	// bytes is the total size of the reservations.
	bytes int64
	// incoming has the connections with copies that are still arriving.
	incoming map[*connection]struct{}
}

// reservation is one copy's share of the budget.
type reservation struct {
	bytes int64
	from  *connection
	// evict cancels the copy when another one takes its place.
	evict func(error)
	// received is set once the copy is no longer arriving. It then cannot be evicted.
	received bool
	// released is set once the bytes have been returned to the budget.
	released bool
}

func newInflight(limit int64) *inflight {
	return &inflight{max: limit, incoming: map[*connection]struct{}{}}
}

// reserve reserves n bytes for a copy on the connection from. It returns nil if they do not fit.
func (f *inflight) reserve(from *connection, n int64, evict func(error)) *reservation {
	f.mu.Lock()
	defer f.mu.Unlock()
	for f.bytes+n > f.max {
		victim := f.largestConnection()
		if victim == nil || victim == from || victim.incomingBytes <= from.incomingBytes+n {
			return nil
		}
		oldest := victim.incoming[0]
		f.releaseLocked(oldest)
		oldest.evict(fmt.Errorf("%w: copy evicted because it arrived too slowly", errFull))
	}
	r := &reservation{bytes: n, from: from, evict: evict}
	f.bytes += n
	from.incoming = append(from.incoming, r)
	from.incomingBytes += n
	f.incoming[from] = struct{}{}
	return r
}

// largestConnection returns the connection with the most bytes in copies that are still arriving, or nil if there are
// no such copies. The caller holds mu.
func (f *inflight) largestConnection() (largest *connection) {
	for c := range f.incoming {
		if largest == nil || c.incomingBytes > largest.incomingBytes {
			largest = c
		}
	}
	return largest
}

// markReceived marks a copy as complete, so that it is not evicted.
func (f *inflight) markReceived(r *reservation) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.markReceivedLocked(r)
}

// release returns r to the budget. It is idempotent, and r may be nil.
func (f *inflight) release(r *reservation) {
	if r == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.releaseLocked(r)
}

func (f *inflight) releaseLocked(r *reservation) {
	f.markReceivedLocked(r)
	if !r.released {
		r.released = true
		f.bytes -= r.bytes
	}
}

// markReceivedLocked removes r from the copies that are still arriving.
func (f *inflight) markReceivedLocked(r *reservation) {
	if r.received {
		return
	}
	r.received = true
	c := r.from
	c.incoming = slices.DeleteFunc(c.incoming, func(o *reservation) bool { return o == r })
	c.incomingBytes -= r.bytes
	if len(c.incoming) == 0 {
		delete(f.incoming, c)
	}
}

func (f *inflight) used() int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.bytes
}

// InflightBytes returns the total size of the copies in progress.
func (s *Service) InflightBytes() int64 { return s.inflight.used() }
