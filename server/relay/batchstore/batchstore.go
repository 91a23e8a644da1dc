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
	"github.com/walbridge/walbridge/server/relay/breakeven"
	"github.com/walbridge/walbridge/server/relay/kafkaproto"
	"github.com/walbridge/walbridge/server/relay/pointer"
)

// Errors returned by Put. After any of them, the caller sends the response inline.
var (
	// ErrBelowMinSize means that object storage would cost more than it saves.
	ErrSmall = errors.New("too little to fill an object")
	// ErrWriteFailed means that the write failed or timed out.
	ErrLate = errors.New("the store is late")
	// ErrUnavailable means that the circuit breakers of all buckets are open.
	ErrDown = errors.New("no zone takes batches")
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
	Policy breakeven.Policy
	// WriteTimeout bounds the write of one frame.
	Late   time.Duration
	Logger *slog.Logger
}

// Store deduplicates and writes record batches. It is safe for concurrent use.
type Store struct {
	opts  Options
	zones []*zone

	mu       sync.Mutex
	index    index
	meter    breakeven.Meter
	stored   bool // whether the last batches went to the store
	neighbor neighbors
	// The rates of writes and of the follower reads that they cause.
	objects, reads breakeven.Meter
	// pending is the group that accepts new batches, or nil.
	next *upload
	last time.Time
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
func (s *Store) Put(ctx context.Context, r Response, followers Followers) ([]pointer.Pointer, error) {
	now := time.Now()
	found, begun, err := s.plan(now, r, followers)
	if err != nil {
		return nil, err
	}
	defer s.leave()
	if begun != nil {
		s.write(ctx, begun)
	}
	pointers := make([]pointer.Pointer, 0, len(found))
	for _, f := range found {
		u := f.place.upload
		if err := u.await(ctx, s.opts.Late); err != nil {
			return nil, fmt.Errorf("%w: zone %s: %w", ErrLate, u.zone.name, err)
		}
		x := u.result.Extent
		pointers = join(pointers, pointer.Pointer{
			At: f.at, Length: f.length, Object: pointer.Object{Zone: u.zone.name, ID: x.Object},
			Position: x.Position + int64(u.result.Entries[f.place.section].Position) + int64(f.place.offset),
		})
	}
	s.mu.Lock()
	s.reads = s.reads.Add(now, int64(len(pointer.Reads(pointers))))
	s.mu.Unlock()
	return pointers, nil
}

// appendPointer appends p, or extends the last pointer if p is contiguous with it in both response and object.
func join(pointers []pointer.Pointer, p pointer.Pointer) []pointer.Pointer {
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
type found struct {
	at, length int
	place      place
	// partition is set only if the batch still has to be written.
	of *kafkaproto.Partition
}

// plan looks up the batches, applies the cost policy, and adds the missing ones to the pending group. If it creates
// that group, it returns it, and the caller must write it.
func (s *Store) plan(now time.Time, r Response, followers Followers) (all []found, begun *upload, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index.turn(now)
	var fresh, missing int64
	partitions := r.Partitions
	if followers.Brokers > 2 {
		partitions = s.neighbor.sort(r.Follower, partitions)
		defer func() { slices.SortFunc(all, func(a, b found) int { return a.at - b.at }) }()
	}
	for i, p := range partitions {
		for at := p.From; at < p.To; {
			h, ok := recordbatch.Parse(r.Bytes[at:p.To])
			if !ok {
				break // A header that is cut off, or batches of an old format. They travel as they are.
			}
			f := found{at: at, length: min(h.Size, p.To-at)}
			k := keyOf(p.TopicID, p.Partition, h, f.length)
			var known bool
			if f.place, known = s.index.find(k); !known {
				fresh += int64(f.length)
				s.index.put(k, place{})
			}
			if !f.place.usable() {
				missing += int64(f.length)
				f.of = &partitions[i]
			}
			all = append(all, f)
			at += f.length
		}
	}
	s.meter = s.meter.Add(now, fresh)
	cadence, pays := s.opts.Policy.Cadence(breakeven.Load{
		Rate: s.meter.Rate(now), Ready: missing, Reads: s.reads.Rate(now) / max(s.objects.Rate(now), 1), Stored: s.stored,
	})
	zone := s.choose(now)
	s.stored = pays && zone != nil
	switch {
	case zone == nil:
		return nil, nil, ErrDown
	case !pays && missing > 0:
		return nil, nil, ErrSmall
	case missing > 0:
		begun = s.add(now, zone, cadence, r.Bytes, all)
	}
	s.waiting++
	if s.next != nil && s.waiting >= followers.Fetchers {
		s.next.hurry()
	}
	if s.next != nil && r.Behind && slices.ContainsFunc(all, func(f found) bool { return f.place.upload == s.next }) {
		s.next.overdue()
	}
	return all, begun, nil
}

// add adds the missing batches to the pending group, and returns the group if it is new. The caller holds mu.
func (s *Store) add(now time.Time, zone *zone, cadence breakeven.Cadence, response []byte, all []found) (begun *upload) {
	if s.next != nil && (s.next.zone != zone || s.next.bytes >= maxUpload) {
		s.next.hurry()
		s.next = nil
	}
	if s.next == nil {
		s.next = newUpload(zone, now, s.last, cadence)
		begun = s.next
	}
	s.next.end = 0
	for i, f := range all {
		if f.of != nil {
			h, _ := recordbatch.Parse(response[f.at:])
			all[i].place = s.next.add(f, h, response)
			s.index.put(keyOf(f.of.TopicID, f.of.Partition, h, f.length), all[i].place)
		}
	}
	return begun
}

// write waits until the group is due, seals it and writes it.
func (s *Store) write(ctx context.Context, u *upload) {
	u.due(ctx)
	s.mu.Lock()
	if s.next == u {
		s.next = nil
	}
	s.last = time.Now()
	s.objects = s.objects.Add(s.last, 1)
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, s.opts.Late)
	defer cancel()
	u.zone.store(ctx, u)
}

func (s *Store) leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting--
}

// chooseZone returns the first healthy zone, preferring those without recent failures, or nil. The caller holds mu.
func (s *Store) choose(now time.Time) (best *zone) {
	for _, z := range s.zones {
		h := z.state()
		if !h.Doubtful(now) {
			return z
		}
		if best == nil && !h.Bad() {
			best = z
		}
	}
	return best
}

// ReportReadFailure reports that a follower could not read the named zone's bucket. The follower may be at fault, so
// this triggers a probe instead of counting as a failure.
func (s *Store) Unreadable(name string) {
	for _, z := range s.zones {
		if z.name == name {
			z.doubt()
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
