// Package batchstore puts the record batches of followers' responses into the store: each batch once, however many
// followers fetch it, and in one zone, since replicated partitions are safe by their replicas. Responses that are ready
// at the same time share an object's frame.
//
// If a zone fails or is late, the response that notices travels as it is, and the next ones use another zone if there is
// one. A zone that goes on failing is used again once a probe has been written to it and read back in time.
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

// Why batches travel as they are.
var (
	// ErrSmall is returned if the store would cost more than it saves.
	ErrSmall = errors.New("too little to fill an object")
	// ErrLate is returned if the store did not answer in time, or failed.
	ErrLate = errors.New("the store is late")
	// ErrDown is returned if no zone works.
	ErrDown = errors.New("no zone takes batches")
)

// Objects say how objects are named and how long they are open. The zero value of a field is the default of its package.
type Objects struct {
	Clock incarnation.Clock
	// MaxItemAge is how long an object waits to be used, and Age how long it is then used.
	MaxItemAge, Age time.Duration
}

// Options say how a Store works. All are required.
type Options struct {
	Identity frame.Identity
	Objects  Objects
	// Zones are in the order in which they are preferred. The followers' daemons can read them, too. The caller closes them.
	Zones  []backends.Zone
	Policy breakeven.Policy
	// Late is how long a zone may take to store a frame.
	Late   time.Duration
	Logger *slog.Logger
}

// Store puts batches into the store. All methods are safe for concurrent use.
type Store struct {
	opts  Options
	zones []*zone

	mu       sync.Mutex
	index    index
	meter    breakeven.Meter
	stored   bool // whether the last batches went to the store
	neighbor neighbors
	// objects and reads are how many are written, and how often followers read from them.
	objects, reads breakeven.Meter
	// next takes batches until it is written; nil if there are none to write. The one before was written at the time last.
	next *upload
	last time.Time
	// waiting is how many responses wait for uploads. A follower fetches again only when it has its response.
	waiting int
}

// New returns a Store that works while Run runs.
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

// Run writes until ctx ends.
func (s *Store) Run(ctx context.Context) {
	var zones sync.WaitGroup
	for _, z := range s.zones {
		zones.Go(func() { z.run(ctx) })
	}
	zones.Wait()
}

// Followers are those that fetch from this broker now: so many brokers, with so many connections.
type Followers struct{ Brokers, Fetchers int }

// Response is a response to a follower.
type Response struct {
	Follower int32
	Bytes    []byte
	// Partitions are those whose batches shall go to the store.
	Partitions []kafkaproto.Partition
	// Behind says that the follower has more to fetch, and must not wait for the budget. Its objects carry enough to pay.
	Behind bool
}

// Put returns pointers to the batches of a response, once the store has them. It returns ErrSmall, ErrLate or ErrDown if the
// response must travel as it is; after ErrLate the response's bytes must not be changed any more.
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

// join adds p to pointers, as a part of the last one if it goes on there, in the response and in the object.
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

// found is a batch of a response and where it is stored.
type found struct {
	at, length int
	place      place
	// of is the partition of a batch that no upload has yet.
	of *kafkaproto.Partition
}

// plan looks the batches up, decides whether they go to the store, and adds those that are not there yet to the next
// upload. The caller must write that one if it is returned.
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

// add puts the batches that are missing into the next upload, which it returns if it has begun it. The caller holds mu.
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

// write writes the upload when it is due. Nothing can be added to it from then on.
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

// choose returns the first zone that works, one without recent failures if possible. The caller holds mu.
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

// Unreadable says that a follower cannot read from a zone. The zone is probed, since it may be the follower's fault.
func (s *Store) Unreadable(name string) {
	for _, z := range s.zones {
		if z.name == name {
			z.doubt()
		}
	}
}

// ZoneStatus is how a zone is.
type ZoneStatus struct {
	Name string
	// Err is why the zone takes no batches now, since when; nil if it does.
	Err   error
	Since time.Time
	// Frames were written, with Bytes in all.
	Frames, Bytes uint64
}

// Status returns how the zones are, in the order in which they are preferred.
func (s *Store) Status() []ZoneStatus {
	var all []ZoneStatus
	for _, z := range s.zones {
		all = append(all, z.status())
	}
	return all
}
