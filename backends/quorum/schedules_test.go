package quorum

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/internal/sim"
)

// TestSchedules runs thousands of short simulations, each with its own zones, options, latencies, faults, outages and
// writers, and checks the invariants:
//
//   - an acknowledged append is in at least W zones, byte for byte and at its position, so any N-W+1 zones can serve it;
//   - a zone has the frames of an object in order from the first one, without a gap, until it is dropped;
//   - after a failed append, a zone gets nothing more for the object except one close;
//   - every acknowledged frame had W successful appends at that moment;
//   - no call exceeds its timeout, and no goroutine leaks.
func TestSchedules(t *testing.T) {
	schedules := sim.Size(100, 2000)
	var total outcomes
	ranAll := sim.Run(t, schedules, func(t *testing.T, seed uint64) {
		s := newSchedule(t, rand.New(rand.NewPCG(seed, 0)), &total)
		s.run()
		s.check()
	})
	if ranAll {
		require.GreaterOrEqual(t, int(total.acked.Load()), schedules, "insufficient coverage")
		require.GreaterOrEqual(t, int(total.refused.Load()), schedules/10, "insufficient coverage")
	}
}

// outcomes counts appends.
type outcomes struct{ acked, refused atomic.Int64 }

// schedule is one simulation.
type schedule struct {
	t      *testing.T
	r      *rand.Rand
	opts   Options
	quorum int
	real   []*mem.Bucket
	plans  []*faulty.Plan
	audits []*audit
	bucket *Bucket

	registry *prometheus.Registry
	mu       sync.Mutex
	objects  map[string]*object
	*outcomes
}

// object is the history of one name.
type object struct {
	all     []byte // all frames, in order
	acked   int    // how much of it was acknowledged
	deleted bool   // possibly
}

func newSchedule(t *testing.T, r *rand.Rand, total *outcomes) *schedule {
	s := &schedule{t: t, r: r, objects: make(map[string]*object), registry: prometheus.NewRegistry(), outcomes: total}
	n := 1 + r.IntN(5)
	if r.IntN(2) == 0 {
		n = 3
	}
	s.quorum = n/2 + 1 + r.IntN(n-n/2)
	s.opts = Options{
		Quorum:            s.quorum,
		ZoneTimeout:       100 * ms,
		ReadTimeout:       50 * ms,
		BulkTimeout:       200 * ms,
		Grace:             20 * ms,
		HedgeDelay:        pick(r, -1, 5*ms),
		MaxLag:            pick(r, -1, 2*ms, 5*ms),
		MaxStragglerBytes: pick[int64](r, 1, 100, 1<<20),
		MaxOps:            pick(r, 3, 10, 1000),
		BreakerFailures:   pick(r, 1, 3, 1000),
		ProbeInterval:     pick(r, 20*ms, 200*ms),
		Registerer:        s.registry,
	}
	var stores []backends.Bucket
	for range n {
		s.real = append(s.real, mem.New(mem.Options{CreateOnAppend: r.IntN(4) == 0}))
		plan := faulty.NewPlan(r.Uint64())
		for op := faulty.Create; op <= faulty.Delete; op++ {
			plan.Set(randomFaults(r, op), op)
		}
		s.plans = append(s.plans, plan)
		s.audits = append(s.audits, &audit{
			Bucket: faulty.Wrap(s.real[len(s.real)-1], plan), t: t, stored: make(map[string]int),
		})
		stores = append(stores, s.audits[len(s.audits)-1])
	}
	s.bucket = newTest(t, s.opts, stores...)
	return s
}

func pick[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

// randomFaults returns the faults of one operation in a zone. Most operations mostly work.
func randomFaults(r *rand.Rand, op faulty.Op) faulty.Faults {
	f := faulty.Faults{Latency: pick(r, nil, faulty.Constant(2*ms), faulty.Exponential(2*ms), faulty.Uniform(0, 20*ms))}
	if r.IntN(3) > 0 {
		return f
	}
	rate := pick(r, 0.05, 0.3, 1)
	switch r.IntN(8) {
	case 0:
		f.Fail = rate
	case 1:
		f.Fail, f.Err = rate, backends.ErrThrottled
	case 2:
		f.Torn = rate
	case 3:
		f.LostAck = rate
	case 4:
		f.Hang = rate
	case 5:
		f.DropResponse = rate
	case 6:
		f.Stuck, f.StuckFor = rate, pick(r, 50*ms, time.Second)
	case 7:
		if op == faulty.Read { // A zone that acknowledges other bytes than it got cannot be detected by a quorum.
			f.Corrupt = rate
		}
	}
	return f
}

func (s *schedule) run() {
	ctx, cancel := context.WithCancel(s.t.Context())
	var background, lanes sync.WaitGroup
	if s.r.IntN(2) == 0 {
		background.Go(func() { assert.NoError(s.t, s.bucket.Run(ctx)) })
	}
	for _, plan := range s.plans {
		if s.r.IntN(3) == 0 {
			begin, length := time.Duration(s.r.Int64N(int64(300*ms))), time.Duration(s.r.Int64N(int64(500*ms)))
			outage := pick(s.r, dead, hangs, faulty.Faults{DropResponse: 1}, faulty.Faults{Stuck: 1, StuckFor: time.Second})
			background.Go(func() {
				time.Sleep(begin)
				plan.Outage(outage)
				time.Sleep(length)
				plan.Recover()
			})
		}
	}
	for lane := range 1 + s.r.IntN(3) {
		r := rand.New(rand.NewPCG(s.r.Uint64(), 0))
		lanes.Go(func() {
			for i := range 4 {
				s.write(r, fmt.Sprintf("lane%d/%d", lane, i))
			}
		})
	}
	lanes.Wait()
	cancel()
	background.Wait()
}

// write writes one object.
func (s *schedule) write(r *rand.Rand, name string) {
	ctx := s.t.Context()
	if r.IntN(4) == 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(r.Int64N(int64(200*ms))))
		defer cancel()
	}
	o := &object{}
	s.mu.Lock()
	s.objects[name] = o
	s.mu.Unlock()
	var w backends.Writer
	err := s.inTime(name, func() (err error) {
		w, err = s.bucket.Create(ctx, name)
		return err
	})
	if err != nil {
		return
	}
	time.Sleep(time.Duration(r.Int64N(int64(10 * ms))))
	for n := range 1 + r.IntN(5) {
		p := bytes.Repeat(fmt.Appendf(nil, "%s frame %d;", name, n), 1+r.IntN(10))
		o.all = append(o.all, p...)
		if s.inTime(name, func() error { return appendTo(ctx, w, p) }) != nil {
			s.refused.Add(1)
			assert.ErrorIs(s.t, appendTo(ctx, w, p), backends.ErrClosed)
			break
		}
		s.acknowledged(o, name, n)
		if r.IntN(2) == 0 {
			time.Sleep(time.Duration(r.Int64N(int64(10 * ms))))
		}
	}
	assert.NoError(s.t, w.Close(ctx))
	if r.IntN(6) == 0 {
		o.deleted = true
		s.remove(name)
	}
}

// acknowledged records that the n-th append succeeded, and checks that it had a quorum.
func (s *schedule) acknowledged(o *object, name string, n int) {
	s.acked.Add(1)
	o.acked = len(o.all)
	votes := 0
	for _, a := range s.audits {
		if a.frames(name) > n {
			votes++
		}
	}
	assert.GreaterOrEqual(s.t, votes, s.quorum, "votes for frame %d of %s", n, name)
}

// inTime checks that f takes no longer than the configured timeouts allow.
func (s *schedule) inTime(name string, f func() error) error {
	start := time.Now()
	err := f()
	most := s.opts.ZoneTimeout + s.opts.Grace + max(s.opts.MaxLag, 0)
	// Zones in reserve are tried after the others have failed.
	assert.LessOrEqual(s.t, time.Since(start), 2*most, "%s: %v", name, err)
	return err
}

// remove deletes the object and checks that confirmed objects are permanently deleted from every zone.
func (s *schedule) remove(name string) {
	deleted, err := s.bucket.Delete(s.t.Context(), []string{name})
	if len(deleted) == 0 {
		assert.Error(s.t, err, "Delete of %s confirms nothing", name)
		return
	}
	time.Sleep(3 * time.Second)
	for i, b := range s.real {
		assert.Nil(s.t, stored(s.t, b, name), "zone %d has %s, whose deletion was confirmed", i, name)
	}
}

func (s *schedule) check() {
	time.Sleep(10 * time.Second) // All faults are over.
	synctest.Wait()
	for _, z := range s.bucket.zones {
		require.Zero(s.t, z.load, "zone %s", z.name)
	}
	for name, o := range s.objects {
		if o.deleted {
			continue
		}
		holders := 0
		for i, b := range s.real {
			got := stored(s.t, b, name)
			require.True(s.t, bytes.HasPrefix(o.all, got), "zone %d holds %q, not a prefix of %q", i, got, o.all)
			if len(got) >= o.acked {
				holders++
			}
		}
		require.GreaterOrEqual(s.t, holders, s.quorum, "zones with the %d bytes acknowledged of %s", o.acked, name)
	}
	s.readWithout()
	require.NoError(s.t, s.bucket.Close())
	open := 0
	for _, a := range s.audits {
		open += a.open
	}
	// Close is skipped in a zone with MaxOps operations in progress.
	require.EqualValues(s.t, metric(s.t, s.registry, "closes_total", resultBusy), float64(open), "open Writers")
}

// readWithout reads and lists all acknowledged frames from any N-W+1 zones while the others are dead.
func (s *schedule) readWithout() {
	for i, z := range s.r.Perm(len(s.real)) {
		s.plans[z].Set(faulty.Faults{})
		if i < s.quorum-1 {
			s.plans[z].Outage(pick(s.r, dead, hangs))
		}
	}
	ctx := s.t.Context()
	listed, err := backendtest.Names(ctx, s.bucket, "")
	require.NoError(s.t, err)
	for name, o := range s.objects {
		if o.deleted || o.acked == 0 {
			continue
		}
		_, err = s.bucket.ReadValid(ctx, name, o.acked, 0, is(o.all[:o.acked]))
		require.NoError(s.t, err)
		require.Contains(s.t, listed, name)
	}
}

// audit is a store that checks how it is used, and records its responses.
type audit struct {
	backends.Bucket
	t *testing.T

	mu     sync.Mutex
	stored map[string]int // how many frames of an object it reported as stored
	open   int
}

func (a *audit) frames(name string) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.stored[name]
}

func (a *audit) Create(ctx context.Context, name string) (backends.Writer, error) {
	w, err := a.Bucket.Create(ctx, name)
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.open++
	return &auditWriter{Writer: w, audit: a, name: name}, nil
}

type auditWriter struct {
	backends.Writer
	audit        *audit
	name         string
	busy         sync.Mutex
	dead, closed bool
}

func (w *auditWriter) Append(ctx context.Context, p []byte, crc uint32) error {
	if !assert.True(w.audit.t, w.busy.TryLock(), "%s: two calls of a Writer at once", w.name) {
		return backends.ErrClosed
	}
	defer w.busy.Unlock()
	assert.False(w.audit.t, w.dead || w.closed, "%s: a dropped zone received a frame", w.name)
	err := w.Writer.Append(ctx, p, crc)
	w.dead = err != nil
	if err == nil {
		w.audit.mu.Lock()
		defer w.audit.mu.Unlock()
		w.audit.stored[w.name]++
	}
	return err
}

func (w *auditWriter) Close(ctx context.Context) error {
	if !assert.True(w.audit.t, w.busy.TryLock(), "%s: Close during another call of the Writer", w.name) {
		return backends.ErrClosed
	}
	defer w.busy.Unlock()
	assert.False(w.audit.t, w.closed, "%s: closed twice", w.name)
	w.closed = true
	w.audit.mu.Lock()
	w.audit.open--
	w.audit.mu.Unlock()
	return w.Writer.Close(ctx)
}
