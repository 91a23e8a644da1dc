// Package batchstore writes the record batches of Fetch responses to object storage. Each batch is written once for all
// followers, and to a single bucket, because Kafka's replication provides the durability. Concurrent responses share a
// frame.
//
// If a write fails or times out, its responses are sent inline and later ones prefer another bucket. Repeated failures
// open the bucket's circuit breaker until a probe is written and read back in time.
package batchstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
	"github.com/walbridge/walbridge/server/recordbatch"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
	"github.com/walbridge/walbridge/server/relay/kafkaproto"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// Errors returned by Put. After any of them, the caller sends the response inline.
var (
	// ErrBelowMinSize means that object storage would cost more than it saves.
	ErrBelowMinSize = errors.New("below the minimum object size")
	// ErrWriteFailed means that the write failed or timed out.
	ErrWriteFailed = errors.New("bucket write failed")
	// ErrUnavailable means that the circuit breakers of all buckets are open.
	ErrUnavailable = errors.New("no bucket is available")
)

// Objects configures object naming and rotation. Zero values select the defaults of packages pool and combine.
type Objects struct {
	Clock incarnation.Clock
	// MaxItemAge bounds an object's idle time in the pool, and Age the time for which it is then appended to.
	MaxItemAge, Age time.Duration
}

// Options configures a Store. All fields are required.
type Options struct {
	Identity frame.Identity
	Objects  Objects
	// Zones lists the buckets in order of preference. Followers must be able to read them. The caller closes them.
	Zones  []backends.Zone
	Policy inlinepolicy.Policy
	// WriteTimeout bounds the write of one frame.
	WriteTimeout time.Duration
	Logger       *slog.Logger
}

// Store deduplicates and writes record batches. It is safe for concurrent use.
type Store struct {
	opts  Options
	zones []*zone

	mu       sync.Mutex
	index    index
	newBytes inlinepolicy.Meter
	stored   bool // whether the previous batches were stored
	pairs    followerPairs
	// The rates of writes and of the follower reads that they cause.
	writes, reads inlinepolicy.Meter
	// pending is the group that accepts new batches, or nil.
	pending   *writeGroup
	lastWrite time.Time
	// waiting counts the responses blocked in Put. Each fetcher has at most one.
	waiting int
}

// New returns a Store. Writes succeed only while Run is running.
func New(opts Options) (*Store, error) {
	s := &Store{opts: opts}
	for _, z := range opts.Zones {
		zone, err := newZone(z, &s.opts)
		if err != nil {
			return nil, fmt.Errorf("zone %s: %w", z.Name, err)
		}
		s.zones = append(s.zones, zone)
	}
	return s, nil
}

// Run writes frames and probes buckets until ctx is done.
func (s *Store) Run(ctx context.Context) {
	var zones sync.WaitGroup
	for _, z := range s.zones {
		zones.Go(func() { z.run(ctx) })
	}
	zones.Wait()
}

// Followers counts the connected follower brokers and their replica fetchers.
type Followers struct{ Brokers, Fetchers int }

// Response is a Fetch response for a follower.
type Response struct {
	Follower int32
	Bytes    []byte
	// Partitions selects the records to store.
	Partitions []kafkaproto.Partition
	// Behind marks a response that reached the fetch size limit. It bypasses the request budget: the follower must
	// catch up, and the write is large enough to pay for itself.
	Behind bool
}

// Put stores the response's batches and returns pointers to them. It fails with ErrBelowMinSize, ErrUnavailable or
// ErrWriteFailed. After ErrWriteFailed, a write may still be reading r.Bytes, so the caller must not modify it.
func (s *Store) Put(ctx context.Context, r Response, followers Followers) ([]wire.Pointer, error) {
	now := time.Now()
	batches, created, err := s.plan(now, r, followers)
	if err != nil {
		return nil, err
	}
	defer s.doneWaiting()
	if created != nil {
		s.write(ctx, created)
	}
	pointers := make([]wire.Pointer, 0, len(batches))
	for _, batch := range batches {
		g := batch.location.group
		if err := g.await(ctx, s.opts.WriteTimeout); err != nil {
			return nil, fmt.Errorf("%w: zone %s: %w", ErrWriteFailed, g.zone.name, err)
		}
		x, entry := g.result.Extent, g.result.Entries[batch.location.section]
		pointers = appendPointer(pointers, wire.Pointer{
			At: batch.at, Length: batch.length, Object: wire.Object{Zone: g.zone.name, ID: x.Object},
			Position: x.Position + int64(entry.Position) + int64(batch.location.offset),
		})
	}
	s.mu.Lock()
	s.reads = s.reads.Add(now, int64(len(wire.CoalesceReads(pointers))))
	s.mu.Unlock()
	return pointers, nil
}

// appendPointer appends p, or extends the last pointer if p is contiguous with it in both response and object.
func appendPointer(pointers []wire.Pointer, p wire.Pointer) []wire.Pointer {
	if l := len(pointers) - 1; l >= 0 {
		last := &pointers[l]
		if last.Object == p.Object && last.At+last.Length == p.At && last.Position+int64(last.Length) == p.Position {
			last.Length += p.Length
			return pointers
		}
	}
	return append(pointers, p)
}

// batchRef maps a batch in a response to its stored location.
type batchRef struct {
	at, length int
	location   location
	// partition is set only if the batch still has to be written.
	partition *kafkaproto.Partition
}

// plan looks up the batches, applies the cost policy, and adds the missing ones to the pending group. If it creates
// that group, it returns it, and the caller must write it.
func (s *Store) plan(
	now time.Time, r Response, followers Followers,
) (batches []batchRef, created *writeGroup, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index.rotate(now)
	var fresh, missing int64
	partitions := r.Partitions
	if followers.Brokers > 2 {
		partitions = s.pairs.sort(r.Follower, partitions)
		defer func() { slices.SortFunc(batches, func(a, b batchRef) int { return a.at - b.at }) }()
	}
	for i, p := range partitions {
		for at := p.From; at < p.To; {
			h, ok := recordbatch.Parse(r.Bytes[at:p.To])
			if !ok {
				break // Partial headers and pre-v2 batches are sent inline.
			}
			batch := batchRef{at: at, length: min(h.Size, p.To-at)}
			k := keyOf(p.TopicID, p.Partition, h, batch.length)
			var known bool
			if batch.location, known = s.index.find(k); !known {
				fresh += int64(batch.length)
				s.index.put(k, location{})
			}
			if !batch.location.usable() {
				missing += int64(batch.length)
				batch.partition = &partitions[i]
			}
			batches = append(batches, batch)
			at += batch.length
		}
	}
	s.newBytes = s.newBytes.Add(now, fresh)
	cadence, worthwhile := s.opts.Policy.Cadence(inlinepolicy.Load{
		Rate: s.newBytes.Rate(now), Ready: missing,
		Reads: s.reads.Rate(now) / max(s.writes.Rate(now), 1), Stored: s.stored,
	})
	zone := s.chooseZone(now)
	s.stored = worthwhile && zone != nil
	switch {
	case zone == nil:
		return nil, nil, ErrUnavailable
	case !worthwhile && missing > 0:
		return nil, nil, ErrBelowMinSize
	case missing > 0:
		created = s.add(now, zone, cadence, r.Bytes, batches)
	}
	s.waiting++
	if s.pending != nil && s.waiting >= followers.Fetchers {
		s.pending.markComplete()
	}
	isPending := func(batch batchRef) bool { return batch.location.group == s.pending }
	if s.pending != nil && r.Behind && slices.ContainsFunc(batches, isPending) {
		s.pending.flush()
	}
	return batches, created, nil
}

// add adds the missing batches to the pending group, and returns the group if it is new. The caller holds mu.
func (s *Store) add(
	now time.Time, zone *zone, cadence inlinepolicy.Cadence, response []byte, batches []batchRef,
) (created *writeGroup) {
	if s.pending != nil && (s.pending.zone != zone || s.pending.bytes >= maxGroupBytes) {
		s.pending.markComplete()
		s.pending = nil
	}
	if s.pending == nil {
		s.pending = newWriteGroup(zone, now, s.lastWrite, cadence)
		created = s.pending
	}
	s.pending.end = 0
	for i, batch := range batches {
		if batch.partition != nil {
			h, _ := recordbatch.Parse(response[batch.at:])
			batches[i].location = s.pending.add(batch, h, response)
			s.index.put(keyOf(batch.partition.TopicID, batch.partition.Partition, h, batch.length), batches[i].location)
		}
	}
	return created
}

// write waits until the group is due, seals it and writes it.
func (s *Store) write(ctx context.Context, g *writeGroup) {
	g.waitUntilDue(ctx)
	s.mu.Lock()
	if s.pending == g {
		s.pending = nil
	}
	s.lastWrite = time.Now()
	s.writes = s.writes.Add(s.lastWrite, 1)
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, s.opts.WriteTimeout)
	defer cancel()
	g.zone.write(ctx, g)
}

func (s *Store) doneWaiting() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting--
}

// chooseZone returns the first healthy zone, preferring those without recent failures, or nil. The caller holds mu.
func (s *Store) chooseZone(now time.Time) (best *zone) {
	for _, z := range s.zones {
		state := z.state()
		if !state.IsSuspect(now) {
			return z
		}
		if best == nil && !state.IsOpen() {
			best = z
		}
	}
	return best
}

// ReportReadFailure reports that a follower could not read the named zone's bucket. The follower may be at fault, so
// this triggers a probe instead of counting as a failure.
func (s *Store) ReportReadFailure(name string) {
	for _, z := range s.zones {
		if z.name == name {
			z.markSuspect()
		}
	}
}

// ZoneStatus holds a bucket's health and write counters.
type ZoneStatus struct {
	Name string
	// Err and Since are set while the circuit breaker is open.
	Err   error
	Since time.Time
	// Frames and Bytes count successful writes.
	Frames, Bytes uint64
}

// Status returns the status of each bucket, in order of preference.
func (s *Store) Status() []ZoneStatus {
	var all []ZoneStatus
	for _, z := range s.zones {
		all = append(all, z.status())
	}
	return all
}
