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
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/integration/harness/sim"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
)

var errDown = errors.New("down")

const (
	cluster     = "cluster"
	broker      = 1
	zoneCount   = 3
	quorumSize  = 2
	retention   = 4 * time.Minute
	maxOpenTime = 90 * time.Second
)

// The simulation combines daemon restarts, clock steps, bucket failures, delayed writes and missing agent reports. GC
// must never delete pinned or unexpired data, and must eventually delete all other data.
func TestRandomSchedules(t *testing.T) {
	n := sim.Size(40, 3000)
	var written, deleted, pinned int
	all := sim.Run(t, n, func(t *testing.T, seed uint64) {
		m := newModel(t, seed)
		m.run()
		written, deleted, pinned = written+len(m.frames), deleted+m.deleted, pinned+m.kept
	})
	if !all || testing.Short() {
		return
	}
	t.Logf("%d frames written, %d objects deleted, %d frames were pinned past retention", written, deleted, pinned)
	if written < 10*n || deleted < 10*n || pinned < n {
		t.Error("insufficient simulation coverage")
	}
}

// model simulates a broker, its agent and successive daemons.
type model struct {
	t               *testing.T
	zones           []*checkedBucket
	plans           []*faulty.Plan
	delayed         sync.WaitGroup // delayed writes
	daemon          *daemon
	lastIncarnation uint32        // the last incarnation
	skew            time.Duration // of the wall clock
	steps           int           // number of clock steps

	mu      sync.Mutex
	random  *rand.Rand
	frames  []*ackedFrame
	deleted int
	kept    int
}

// ackedFrame is a frame that was acknowledged.
type ackedFrame struct {
	object       string
	at           time.Time
	unreplicated bool
	window       Window
	steps        int
	// unpinned is set once the log start offset has passed the frame.
	unpinned bool
}

// checkedBucket validates every delete against the model.
type checkedBucket struct {
	*mem.Bucket
	m *model
}

func newModel(t *testing.T, seed uint64) *model {
	m := &model{t: t, random: rand.New(rand.NewPCG(seed, 0))}
	for range zoneCount {
		m.zones = append(m.zones, &checkedBucket{mem.New(mem.Options{}), m})
		m.plans = append(m.plans, faulty.NewPlan(m.random.Uint64()))
	}
	return m
}

func (m *model) intN(n int) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.random.IntN(n)
}

func (m *model) duration(limit time.Duration) time.Duration {
	return time.Duration(m.intN(int(limit) + 1))
}

func (m *model) run() {
	time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)) + m.duration(time.Hour))
	m.start()
	for range 20 + m.intN(40) {
		switch m.intN(12) {
		case 0:
			m.daemon.stop()
			if m.intN(3) == 0 {
				time.Sleep(m.duration(2 * retention))
			}
			if m.intN(2) == 0 {
				m.steps++
				m.skew += m.duration(4*time.Hour) - 2*time.Hour
			}
			m.start()
		case 1:
			m.injectFault()
		case 2, 3:
			m.release()
		case 4:
			m.report()
		default:
			m.write()
		}
		time.Sleep(m.duration(time.Minute))
	}
	m.finish()
}

// finish clears all faults and pins, and checks that only the current claims remain.
func (m *model) finish() {
	m.delayed.Wait()
	for _, p := range m.plans {
		p.Set(faulty.Faults{})
	}
	m.daemon.stop()
	m.start()
	for _, f := range m.frames {
		if f.unreplicated && !f.unpinned && time.Since(f.at) > retention+maxOpenTime+2*Interval {
			m.kept++
		}
		f.unpinned = true
	}
	m.report()
	// A clock that was ahead by up to the retention period is undetectable, so wait for two periods.
	time.Sleep(2*(retention+maxOpenTime) + 2*time.Minute)
	time.Sleep(2*Interval + time.Second)
	m.daemon.stop()
	for _, z := range m.zones {
		for o, err := range z.List(m.t.Context(), "") {
			require.NoError(m.t, err)
			if n := slices.Index(m.daemon.claims(), o.Name); n < 0 {
				m.t.Errorf("%s was not deleted", o.Name)
			}
		}
	}
}

// daemon is one daemon process.
type daemon struct {
	m       *model
	clock   incarnation.Clock
	numbers map[bool]uint32 // incarnations, keyed by whether they hold RF=1 data
	stop    func()
	open    []*object

	mu   sync.Mutex
	pins *RetentionPins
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
	for _, unreplicated := range []bool{false, true} {
		// As incarnation.Claim does, but by the model's clock.
		m.lastIncarnation = max(m.lastIncarnation+1, uint32(wall.Sub(incarnation.Time(0))/time.Second))
		d.numbers[unreplicated] = m.lastIncarnation
		kind := map[bool]incarnation.Kind{false: incarnation.Replicated, true: incarnation.Unreplicated}[unreplicated]
		own[m.lastIncarnation] = kind
		skipZone := m.intN(2 * zoneCount) // A quorum has the claim, and perhaps all.
		for i, z := range m.zones {
			if i != skipZone {
				z.put(m.t, incarnation.ClaimName(cluster, broker, m.lastIncarnation), fmt.Sprintf(`{"kind":%q}`, kind))
			}
		}
	}
	var zones []backends.Zone
	for i, z := range m.zones {
		zones = append(zones, backends.Zone{Name: string(rune('a' + i)), Bucket: faulty.Wrap(z, m.plans[i])})
	}
	c := New(Options{
		ClusterID: cluster, BrokerID: broker, Zones: zones, Quorum: quorumSize, Clock: d.clock, Incarnations: own,
		Retention:   retention,
		MaxOpenTime: maxOpenTime, Pins: d.currentPins,
	})
	ctx, cancel := context.WithCancel(m.t.Context())
	var running sync.WaitGroup
	running.Go(func() { c.Run(ctx) })
	d.stop = func() {
		cancel()
		running.Wait()
	}
	m.daemon = d
}

func (d *daemon) currentPins() *RetentionPins {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.pins
}

// object is open for appends until its deadline.
type object struct {
	id           frame.ObjectID
	unreplicated bool
	until        time.Time
	in           []backends.Writer
}

// write stores a frame, in an open object or a new one. Some objects are never used.
func (m *model) write() {
	d, now := m.daemon, time.Now()
	d.open = slices.DeleteFunc(d.open, func(o *object) bool { return now.After(o.until) })
	if len(d.open) < 3 || m.intN(3) == 0 {
		o := &object{unreplicated: m.intN(2) == 0, until: now.Add(maxOpenTime)}
		o.id = frame.ObjectID{Broker: broker, Incarnation: d.numbers[o.unreplicated]}
		o.id.ULID = ulid.MustNew(ulid.Timestamp(d.clock.Now()), ulid.DefaultEntropy())
		zone := m.intN(zoneCount)
		for i, z := range m.zones {
			if !o.unreplicated && i != zone {
				continue // Relayed batches have one replica.
			}
			w, err := z.Create(m.t.Context(), o.id.Name(cluster))
			require.NoError(m.t, err)
			o.in = append(o.in, w)
		}
		d.open = append(d.open, o)
	}
	o := d.open[m.intN(len(d.open))]
	landed := 0
	for i, w := range o.in {
		if o.unreplicated && m.intN(4) == 0 && landed+len(o.in)-i-1 >= quorumSize {
			if m.intN(4) == 0 {
				m.delayWrite(m.zones[i], o)
			}
			continue
		}
		if err := w.Append(m.t.Context(), []byte("frame"), backends.Checksum([]byte("frame"))); err != nil {
			m.t.Errorf("an open object was deleted: %v", err)
		}
		landed++
	}
	window := Window{o.id.Incarnation, ulid.Time(o.id.ULID.Time()).UTC().Truncate(time.Minute)}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.frames = append(m.frames, &ackedFrame{object: o.id.Name(cluster), at: now, unreplicated: o.unreplicated,
		window: window, steps: m.steps})
}

// delayWrite completes an abandoned write at a random later time.
func (m *model) delayWrite(z *checkedBucket, o *object) {
	after := m.duration(2 * retention)
	id := o.id
	id.ULID = ulid.MustNew(id.ULID.Time(), ulid.DefaultEntropy())
	m.delayed.Go(func() {
		time.Sleep(after)
		z.put(m.t, id.Name(cluster), "late")
	})
}

func (z *checkedBucket) put(t *testing.T, name, content string) {
	if err := backends.Write(t.Context(), z, name, []byte(content)); err != nil {
		t.Errorf("put %s: %v", name, err)
	}
}

// injectFault sets a random fault in one bucket.
func (m *model) injectFault() {
	f := faulty.Faults{Err: cmp.Or([]error{nil, backends.ErrThrottled, backends.ErrDenied}[m.intN(3)], errDown)}
	chance := float64(m.intN(100)) / 100
	switch m.intN(5) {
	case 0:
		f.Fail = chance
	case 1:
		f.Torn = chance
	case 2:
		f.LostAck = chance
	case 3:
		f.Hang = chance
	}
	m.plans[m.intN(zoneCount)].Set(f, []faulty.Op{faulty.Delete, faulty.List, faulty.Read}[m.intN(3)])
}

// release unpins random frames, as advancing log start offsets would.
func (m *model) release() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, f := range m.frames {
		f.unpinned = f.unpinned || time.Since(f.at) > time.Duration(m.random.IntN(int(4*retention)))
	}
}

// report sends the agent's current pins to the daemon.
func (m *model) report() {
	oldest := Window{m.daemon.numbers[true], m.daemon.clock.Now()}
	m.mu.Lock()
	for _, f := range m.frames {
		if f.unreplicated && !f.unpinned && f.window.Compare(oldest) < 0 {
			oldest = f.window
		}
	}
	m.mu.Unlock()
	m.daemon.mu.Lock()
	defer m.daemon.mu.Unlock()
	m.daemon.pins = &RetentionPins{Oldest: oldest}
}

// checkEmpty checks that an incarnation has no data, the precondition for deleting its claim.
func (m *model) checkEmpty(number string) {
	for _, z := range m.zones {
		dirs, err := z.Bucket.Dirs(m.t.Context(), frame.Dir(cluster, broker)+"/"+number)
		if err != nil || len(dirs) > 0 {
			m.t.Errorf("the claim of %s is deleted before %q, %v", number, dirs, err)
		}
	}
}

// Delete fails the test if an object is pinned or within retention.
func (z *checkedBucket) Delete(ctx context.Context, names []string) ([]string, error) {
	z.m.mu.Lock()
	for _, f := range z.m.frames {
		if name := f.object; slices.Contains(names, name) {
			age := time.Since(f.at)
			// Each clock step may shorten the retention by up to one window.
			if minAge := retention - time.Duration(z.m.steps-f.steps)*time.Minute; age < minAge {
				z.m.t.Errorf("%s is deleted after %v, want %v", name, age, minAge)
			}
			if f.unreplicated && !f.unpinned {
				z.m.t.Errorf("pinned RF=1 object %s was deleted", name)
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
