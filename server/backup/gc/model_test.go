package gc

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/internal/sim"
	"github.com/walbridge/walbridge/server/backup/pins"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

var errDown = errors.New("down")

const (
	zoneCount   = 3
	quorumSize  = 2
	retention   = 4 * time.Minute
	maxOpenTime = 90 * time.Second
)

// The simulation combines daemon restarts, clock steps, bucket failures, delayed writes, missing agent reports, and pins
// that change all the time or are lowered. GC must never delete data that was pinned within the retention period, and must
// eventually delete all other data.
func TestRandomSchedules(t *testing.T) {
	n := sim.Size(20, 3000)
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
	fixture         *fixture
	zones           []*checkedBucket
	plans           []*faulty.Plan
	delayed         sync.WaitGroup // delayed writes
	daemon          *daemon
	lastIncarnation uint32        // the last incarnation
	skew            time.Duration // of the wall clock
	steps           int           // number of clock steps
	// hasBusyPins is set if the reports have a third partition, whose log start offset rises every second.
	hasBusyPins bool

	mu     sync.Mutex
	random *rand.Rand
	frames []*ackedFrame
	// starts has the first required offset of each partition. A frame's offset is its index in frames.
	starts  [2]int64
	deleted int
	kept    int
}

// ackedFrame is a frame that was acknowledged.
type ackedFrame struct {
	object    string
	at        time.Time
	partition int32
	steps     int
	// released is the time at which the pins first released the frame's records, or zero.
	released time.Time
}

// checkedBucket validates every delete against the model.
type checkedBucket struct {
	*mem.Bucket
	m *model
}

func newModel(t *testing.T, seed uint64) *model {
	m := &model{t: t, fixture: newFixture(t, false), random: rand.New(rand.NewPCG(seed, 0))}
	for i := range zoneCount {
		m.zones = append(m.zones, &checkedBucket{mem.New(mem.Options{}), m})
		m.plans = append(m.plans, faulty.NewPlan(m.random.Uint64()))
		m.fixture.Buckets[i] = m.zones[i]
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
	m.hasBusyPins = m.intN(4) == 0
	m.start()
	for range 20 + m.intN(40) {
		switch m.intN(14) {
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
		case 4, 5:
			m.report()
		case 6:
			m.requireAgain()
		default:
			m.write()
		}
		time.Sleep(m.duration(time.Minute))
		m.checkPinned()
	}
	m.finish()
}

func (m *model) isPinned(offset int) bool {
	return int64(offset) >= m.starts[m.frames[offset].partition]
}

func (m *model) checkPinned() {
	stored := m.fixture.offsets()
	for offset, f := range m.frames {
		if m.isPinned(offset) || time.Since(f.released) < retention {
			assert.Contains(m.t, stored[f.partition], int64(offset), "%s was deleted; released at %v", f.object, f.released)
		}
	}
}

// finish clears all faults and pins, and checks that only the current claim remains.
func (m *model) finish() {
	m.delayed.Wait()
	for _, p := range m.plans {
		p.Set(faulty.Faults{})
	}
	m.daemon.stop()
	m.start()
	for offset, f := range m.frames {
		if m.isPinned(offset) && time.Since(f.at) > retention+maxOpenTime+2*Interval {
			m.kept++
		}
	}
	m.starts = [...]int64{int64(len(m.frames)), int64(len(m.frames))}
	m.report()
	// A clock that was ahead by up to the retention period is undetectable, so wait for two periods.
	time.Sleep(2*(retention+maxOpenTime) + 2*time.Minute)
	time.Sleep(2*Interval + time.Second)
	m.daemon.stop()
	for _, z := range m.zones {
		require.Subset(m.t, []string{m.claim()}, names(m.t, z, frame.Dir(cluster, broker)))
	}
}

// daemon is one daemon process.
type daemon struct {
	m     *model
	clock incarnation.Clock
	stop  func()
	open  []*object

	// starts is what the agent has last reported, or nil.
	starts atomic.Pointer[[2]int64]
}

// claim returns the name of the running daemon's claim.
func (m *model) claim() string { return incarnation.ClaimName(cluster, broker, m.lastIncarnation) }

func (m *model) start() {
	wall := time.Now().Add(m.skew)
	d := &daemon{m: m, clock: incarnation.NewClock(wall)}
	// As incarnation.Claim does, but by the model's clock.
	m.lastIncarnation = max(m.lastIncarnation+1, uint32(wall.Sub(incarnationEpoch)/time.Second))
	skipZone := m.intN(2 * zoneCount) // A quorum has the claim, and perhaps all.
	for i, z := range m.zones {
		if i != skipZone {
			z.put(m.t, m.claim(), "{}")
		}
	}
	opts := m.fixture.options(func(b backends.Bucket) backends.Bucket {
		return faulty.Wrap(b, m.plans[slices.Index(m.zones, b.(*checkedBucket))])
	})
	opts.Clock, opts.Incarnation, opts.Retention, opts.MaxOpenTime = d.clock, m.lastIncarnation, retention, maxOpenTime
	opts.Report = func() pins.Report {
		starts := d.starts.Load()
		switch {
		case starts == nil:
			return pins.Report{}
		case m.hasBusyPins:
			return pins.Report{Pins: pinsFrom(0, starts[0], starts[1], time.Now().Unix())}
		}
		return pins.Report{Pins: pinsFrom(0, starts[:]...)}
	}
	ctx, cancel := context.WithCancel(m.t.Context())
	var running sync.WaitGroup
	running.Go(func() { New(opts).Run(ctx) })
	d.stop = func() {
		cancel()
		running.Wait()
	}
	m.daemon = d
}

// object is open for appends until its deadline.
type object struct {
	id    frame.ObjectID
	until time.Time
	in    []backends.Writer
}

// write stores a frame, in an open object or a new one. Some objects are never used.
func (m *model) write() {
	d, now := m.daemon, time.Now()
	d.open = slices.DeleteFunc(d.open, func(o *object) bool { return now.After(o.until) })
	if len(d.open) < 3 || m.intN(3) == 0 {
		o := &object{until: now.Add(maxOpenTime)}
		o.id = frame.ObjectID{Broker: broker, Incarnation: m.lastIncarnation}
		o.id.ULID = ulid.MustNew(ulid.Timestamp(d.clock.Now()), ulid.DefaultEntropy())
		for _, z := range m.zones {
			w, err := z.Create(m.t.Context(), o.id.Name(cluster))
			require.NoError(m.t, err)
			o.in = append(o.in, w)
		}
		d.open = append(d.open, o)
	}
	o := d.open[m.intN(len(d.open))]
	partition, offset := int32(m.intN(len(m.starts))), int64(len(m.frames))
	// Expired batches of partition 1 are large enough to make a compaction worthwhile.
	batch := segmenttest.BatchOf(make([]byte, 1+partition<<17), offset, 1, 0, 5)
	section := m.fixture.Section(partition, batch, offset, offset)
	writer := frame.Identity{ClusterID: cluster, BrokerID: broker, Incarnation: o.id.Incarnation}
	f, err := frame.Encode(writer, []frame.Section{section})
	require.NoError(m.t, err)
	if i := m.intN(len(o.in)); len(o.in) > quorumSize && m.intN(2) == 0 { // One bucket misses all further frames.
		if o.in = slices.Delete(o.in, i, i+1); m.intN(4) == 0 {
			m.delayWrite(m.zones[i], o)
		}
	}
	for _, w := range o.in {
		require.NoError(m.t, w.Append(m.t.Context(), f.Bytes, f.CRC32C), "an open object was deleted")
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.frames = append(m.frames, &ackedFrame{o.id.Name(cluster), now, partition, m.steps, time.Time{}})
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
	if err := backends.Write(context.WithoutCancel(t.Context()), z, name, []byte(content)); err != nil {
		t.Errorf("put %s: %v", name, err)
	}
}

// injectFault sets a random fault in one bucket.
func (m *model) injectFault() {
	f := faulty.Faults{Err: cmp.Or([]error{nil, backends.ErrThrottled, backends.ErrDenied}[m.intN(3)], errDown)}
	chance := float64(m.intN(100)) / 100
	switch m.intN(6) {
	case 0:
		f.Fail = chance
	case 1:
		f.Torn = chance
	case 2:
		f.LostAck = chance
	case 3:
		f.Hang = chance
	case 4: // The pins change during a pass.
		f.Latency = faulty.Constant(m.duration(5 * time.Second))
	}
	m.plans[m.intN(zoneCount)].Set(f, []faulty.Op{faulty.Delete, faulty.List, faulty.Read}[m.intN(3)])
}

// release advances a log start offset.
func (m *model) release() {
	partition := m.intN(len(m.starts))
	m.starts[partition] = max(m.starts[partition], int64(m.intN(len(m.frames)+1)))
	for offset, f := range m.frames {
		if !m.isPinned(offset) && f.released.IsZero() {
			f.released = time.Now()
		}
	}
}

// requireAgain lowers a log start offset to the frames that GC must still have.
func (m *model) requireAgain() {
	partition := int32(m.intN(len(m.starts)))
	for offset, f := range slices.Backward(m.frames[:m.starts[partition]]) {
		if f.partition == partition && time.Since(f.released) >= retention {
			break
		}
		m.starts[partition] = int64(offset)
	}
	m.report()
}

// report sends the agent's current pins to the daemon.
func (m *model) report() { m.daemon.starts.Store(new(m.starts)) }

// Delete fails the test if an object is within retention.
func (z *checkedBucket) Delete(ctx context.Context, names []string) ([]string, error) {
	z.m.mu.Lock()
	for _, f := range z.m.frames {
		// After a clock step, a window may be compacted early. Only the pins protect its records.
		if slices.Contains(names, f.object) && f.steps == z.m.steps && time.Since(f.at) < retention {
			z.m.t.Errorf("%s is deleted after %v", f.object, time.Since(f.at))
		}
	}
	z.m.deleted += len(names)
	z.m.mu.Unlock()
	return z.Bucket.Delete(ctx, names)
}
