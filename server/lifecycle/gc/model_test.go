package gc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/integration/harness/sim"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
)

var errDown = errors.New("down")

const (
	cluster    = "cluster"
	broker     = 1
	zoneCount  = 3
	quorumSize = 2
	retention  = 4 * time.Minute
	openFor    = 90 * time.Second
)

// TestAnySchedule is the promise of the life cycle. Daemons start and stop, clocks are put back and forward between two starts,
// zones fail, writes land minutes late, and the agent says or does not say what it needs. Whatever happens, nothing is
// deleted that is needed, and in the end all else is gone. WALBRIDGE_SEED runs one schedule alone.
func TestAnySchedule(t *testing.T) {
	n := sim.Size(40, 3000)
	var written, deleted, needed int
	all := sim.Run(t, n, func(t *testing.T, seed uint64) {
		m := newModel(t, seed)
		m.run()
		written, deleted, needed = written+len(m.frames), deleted+m.deleted, needed+m.kept
	})
	if !all || testing.Short() {
		return
	}
	t.Logf("%d frames written, %d objects deleted, %d frames were old and needed", written, deleted, needed)
	if written < 10*n || deleted < 10*n || needed < n {
		t.Error("the schedules test too little")
	}
}

// model is a broker with its agent, and its daemons one after the other.
type model struct {
	t      *testing.T
	zones  []*store
	plans  []*faulty.Plan
	late   sync.WaitGroup // writes on their way
	daemon *daemon
	taken  uint32        // the last incarnation
	skew   time.Duration // of the wall clock
	steps  int           // how often it was put right, or wrong

	mu      sync.Mutex
	random  *rand.Rand
	frames  []*written
	deleted int
	kept    int
}

// written is a frame that was acknowledged.
type written struct {
	object string
	at     time.Time
	single bool
	minute Window
	steps  int
	// over is set once nobody needs the only copy any more.
	over bool
}

// store is a zone that checks what is deleted.
type store struct {
	*mem.Bucket
	m *model
}

func newModel(t *testing.T, seed uint64) *model {
	m := &model{t: t, random: rand.New(rand.NewPCG(seed, 0))}
	for range zoneCount {
		m.zones = append(m.zones, &store{mem.New(mem.Options{}), m})
		m.plans = append(m.plans, faulty.NewPlan(m.random.Uint64()))
	}
	return m
}

func (m *model) below(n int) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.random.IntN(n)
}

func (m *model) time(most time.Duration) time.Duration { return time.Duration(m.below(int(most) + 1)) }

func (m *model) run() {
	time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)) + m.time(time.Hour))
	m.start()
	for range 20 + m.below(40) {
		switch m.below(12) {
		case 0:
			m.daemon.stop()
			if m.below(3) == 0 {
				time.Sleep(m.time(2 * retention))
			}
			if m.below(2) == 0 {
				m.steps++
				m.skew += m.time(4*time.Hour) - 2*time.Hour
			}
			m.start()
		case 1:
			m.misbehave()
		case 2, 3:
			m.release()
		case 4:
			m.report()
		default:
			m.write()
		}
		time.Sleep(m.time(time.Minute))
	}
	m.end()
}

// end has everything become well and unneeded, and checks what is left.
func (m *model) end() {
	m.late.Wait()
	for _, p := range m.plans {
		p.Set(faulty.Faults{})
	}
	m.daemon.stop()
	m.start()
	for _, f := range m.frames {
		if f.single && !f.over && time.Since(f.at) > retention+openFor+2*Interval {
			m.kept++
		}
		f.over = true
	}
	m.report()
	// A clock may have been ahead by the retention, which nobody can tell from data that is new.
	time.Sleep(2*(retention+openFor) + 2*time.Minute)
	time.Sleep(2*Interval + time.Second)
	m.daemon.stop()
	for _, z := range m.zones {
		for o, err := range z.List(m.t.Context(), "") {
			if err != nil {
				m.t.Fatal(err)
			}
			if n := slices.Index(m.daemon.claims(), o.Name); n < 0 {
				m.t.Errorf("%s is left", o.Name)
			}
		}
	}
}

// daemon is one start.
type daemon struct {
	m       *model
	clock   incarnation.Clock
	numbers map[bool]uint32 // by whether the partitions are single
	stop    func()
	open    []*object

	mu     sync.Mutex
	needed *RetentionPins
}

func (d *daemon) claims() (names []string) {
	for _, n := range d.numbers {
		names = append(names, incarnation.ClaimName(cluster, broker, n))
	}
	return names
}

func (m *model) start() {
	wall := time.Now().Add(m.skew)
	d := &daemon{m: m, clock: incarnation.NewClock(wall), numbers: map[bool]uint32{}}
	own := map[uint32]incarnation.Kind{}
	for _, single := range []bool{false, true} {
		// As incarnation.Claim does, but by the model's clock.
		m.taken = max(m.taken+1, uint32(wall.Sub(incarnation.Time(0))/time.Second))
		d.numbers[single] = m.taken
		kind := map[bool]incarnation.Kind{false: incarnation.Replicated, true: incarnation.Unreplicated}[single]
		own[m.taken] = kind
		without := m.below(2 * zoneCount) // A quorum has the claim, and perhaps all.
		for i, z := range m.zones {
			if i != without {
				z.put(m.t, incarnation.ClaimName(cluster, broker, m.taken), fmt.Sprintf(`{"kind":%q}`, kind))
			}
		}
	}
	var zones []backends.Zone
	for i, z := range m.zones {
		zones = append(zones, backends.Zone{Name: string(rune('a' + i)), Bucket: faulty.Wrap(z, m.plans[i])})
	}
	s := New(Options{
		ClusterID: cluster, BrokerID: broker, Zones: zones, Quorum: quorumSize, Clock: d.clock, Incarnations: own, Retention: retention,
		MaxOpenTime: openFor, Pins: d.isNeeded,
	})
	ctx, cancel := context.WithCancel(m.t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.Run(ctx) })
	d.stop = func() {
		cancel()
		running.Wait()
	}
	m.daemon = d
}

func (d *daemon) isNeeded() *RetentionPins {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.needed
}

// object is open, and takes frames for a while.
type object struct {
	id     frame.ObjectID
	single bool
	until  time.Time
	in     []backends.Writer
}

// write stores a frame, in an open object or a new one. Some objects are never used.
func (m *model) write() {
	d, now := m.daemon, time.Now()
	d.open = slices.DeleteFunc(d.open, func(o *object) bool { return now.After(o.until) })
	if len(d.open) < 3 || m.below(3) == 0 {
		o := &object{single: m.below(2) == 0, until: now.Add(openFor)}
		o.id = frame.ObjectID{Broker: broker, Incarnation: d.numbers[o.single]}
		o.id.ULID = ulid.MustNew(ulid.Timestamp(d.clock.Now()), ulid.DefaultEntropy())
		zone := m.below(zoneCount)
		for i, z := range m.zones {
			if !o.single && i != zone {
				continue // Followers' batches are in one zone.
			}
			w, err := z.Create(m.t.Context(), o.id.Name(cluster))
			if err != nil {
				m.t.Fatal(err)
			}
			o.in = append(o.in, w)
		}
		d.open = append(d.open, o)
	}
	o := d.open[m.below(len(d.open))]
	landed := 0
	for i, w := range o.in {
		if o.single && m.below(4) == 0 && landed+len(o.in)-i-1 >= quorumSize {
			if m.below(4) == 0 {
				m.landLate(m.zones[i], o)
			}
			continue
		}
		if err := w.Append(m.t.Context(), []byte("frame"), backends.Checksum([]byte("frame"))); err != nil {
			m.t.Errorf("an open object was deleted: %v", err)
		}
		landed++
	}
	minute := Window{o.id.Incarnation, ulid.Time(o.id.ULID.Time()).UTC().Truncate(time.Minute)}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.frames = append(m.frames, &written{object: o.id.Name(cluster), at: now, single: o.single, minute: minute, steps: m.steps})
}

// landLate has a zone carry out a write that nobody waits for any more.
func (m *model) landLate(z *store, o *object) {
	after := m.time(2 * retention)
	id := o.id
	id.ULID = ulid.MustNew(id.ULID.Time(), ulid.DefaultEntropy())
	m.late.Go(func() {
		time.Sleep(after)
		z.put(m.t, id.Name(cluster), "late")
	})
}

func (z *store) put(t *testing.T, name, content string) {
	if err := backends.Write(t.Context(), z, name, []byte(content)); err != nil {
		t.Errorf("put %s: %v", name, err)
	}
}

// misbehave changes how zones answer the sweeper.
func (m *model) misbehave() {
	f := faulty.Faults{Err: cmp.Or([]error{nil, backends.ErrThrottled, backends.ErrDenied}[m.below(3)], errDown)}
	chance := float64(m.below(100)) / 100
	switch m.below(5) {
	case 0:
		f.Fail = chance
	case 1:
		f.Torn = chance
	case 2:
		f.LostAck = chance
	case 3:
		f.Hang = chance
	}
	m.plans[m.below(zoneCount)].Set(f, []faulty.Op{faulty.Delete, faulty.List, faulty.Read}[m.below(3)])
}

// release has the log start move on: some of the only copies are needed no more, in whatever order.
func (m *model) release() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, f := range m.frames {
		f.over = f.over || time.Since(f.at) > time.Duration(m.random.IntN(int(4*retention)))
	}
}

// report is what the agent says: the oldest object that it needs, or that it needs nothing of what there is.
func (m *model) report() {
	needed := Window{m.daemon.numbers[true], m.daemon.clock.Now()}
	m.mu.Lock()
	for _, f := range m.frames {
		if f.single && !f.over && f.minute.Compare(needed) < 0 {
			needed = f.minute
		}
	}
	m.mu.Unlock()
	m.daemon.mu.Lock()
	defer m.daemon.mu.Unlock()
	m.daemon.needed = &RetentionPins{Oldest: needed}
}

// checkEmpty checks that no zone holds anything of an incarnation: its claim must stay until then.
func (m *model) checkEmpty(number string) {
	for _, z := range m.zones {
		dirs, err := z.Bucket.Dirs(m.t.Context(), frame.Dir(cluster, broker)+"/"+number)
		if err != nil || len(dirs) > 0 {
			m.t.Errorf("the claim of %s is deleted before %q, %v", number, dirs, err)
		}
	}
}

// Delete checks that nothing is needed of what is deleted.
func (z *store) Delete(ctx context.Context, names []string) ([]string, error) {
	z.m.mu.Lock()
	for _, f := range z.m.frames {
		if name := f.object; slices.Contains(names, name) {
			age := time.Since(f.at)
			// Each time that the clock was put right may cost a minute.
			if least := retention - time.Duration(z.m.steps-f.steps)*time.Minute; age < least {
				z.m.t.Errorf("%s is deleted after %v, want %v", name, age, least)
			}
			if f.single && !f.over {
				z.m.t.Errorf("%s is deleted, which holds the only copy of something", name)
			}
		}
	}
	for _, name := range names {
		if n, claim := strings.CutPrefix(name, frame.Dir(cluster, broker)+"/incarnations/"); claim {
			z.m.checkEmpty(n)
		}
	}
	z.m.deleted += len(names)
	z.m.mu.Unlock()
	return z.Bucket.Delete(ctx, names)
}
