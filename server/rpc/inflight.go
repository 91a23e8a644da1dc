package rpc

import (
	"fmt"
	"slices"
	"sync"
)

// inflight limits the bytes of copies accepted and not yet answered. reserve never blocks: at the limit the copy is
// rejected, and the client, which still has the data, retries. Connections share the limit fairly. At the limit, a new
// copy evicts one that is still arriving on the connection that holds the most bytes that way, if that is more than its
// own connection holds. So a connection that announces large copies and sends nothing does not block the others.
type inflight struct {
	max int64

	mu  sync.Mutex
	now int64
	// incoming has the connections with copies that are still arriving.
	incoming map[*connection]struct{}
}

// reservation is the space for one copy.
type reservation struct {
	bytes int64
	from  *connection
	// evict cancels the copy when another one takes its place.
	evict func(error)
	// gone: the space was released. arrived: the copy is complete and can no longer be evicted.
	gone, arrived bool
}

func newInflight(limit int64) *inflight {
	return &inflight{max: limit, incoming: map[*connection]struct{}{}}
}

// reserve reserves n bytes for a copy on the connection from, or returns nil.
func (f *inflight) reserve(from *connection, n int64, evict func(error)) *reservation {
	f.mu.Lock()
	defer f.mu.Unlock()
	for f.now+n > f.max {
		victim := f.greediest()
		if victim == nil || victim == from || victim.incomingBytes <= from.incomingBytes+n {
			return nil
		}
		oldest := victim.incoming[0]
		f.leave(oldest)
		oldest.evict(fmt.Errorf("%w: upload evicted because it arrived too slowly", errFull))
	}
	r := &reservation{bytes: n, from: from, evict: evict}
	f.now += n
	from.incoming = append(from.incoming, r)
	from.incomingBytes += n
	f.incoming[from] = struct{}{}
	return r
}

func (f *inflight) greediest() (most *connection) {
	for c := range f.incoming {
		if most == nil || c.incomingBytes > most.incomingBytes {
			most = c
		}
	}
	return most
}

// arrive marks a copy as complete, so that it is not evicted.
func (f *inflight) arrive(r *reservation) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.settle(r)
}

// release releases the space. r may be nil.
func (f *inflight) release(r *reservation) {
	if r == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.leave(r)
}

func (f *inflight) leave(r *reservation) {
	f.settle(r)
	if !r.gone {
		r.gone = true
		f.now -= r.bytes
	}
}

// settle removes r from the copies that are still arriving.
func (f *inflight) settle(r *reservation) {
	if r.arrived {
		return
	}
	r.arrived = true
	c := r.from
	c.incoming = slices.DeleteFunc(c.incoming, func(o *reservation) bool { return o == r })
	if c.incomingBytes -= r.bytes; len(c.incoming) == 0 {
		delete(f.incoming, c)
	}
}

func (f *inflight) used() int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.now
}

// InflightBytes returns the size of the copies accepted and not yet answered.
func (s *Service) InflightBytes() int64 { return s.inflight.used() }
