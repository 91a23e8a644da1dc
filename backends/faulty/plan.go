package faulty

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"sync"
	"time"
)

// ErrInjected is the default error of an injected fault; see [Faults.Err].
var ErrInjected = errors.New("injected fault")

// Op is a kind of operation.
type Op int

// The operations of a Bucket and of its Writers.
const (
	Create Op = iota
	Append
	CloseWriter
	Read
	List
	Delete
	Seal
	numOps
)

func (o Op) String() string {
	return [numOps]string{"create", "append", "close writer", "read", "list", "delete", "seal"}[o]
}

// Faults configures one kind of operation. The zero value has no latency and no faults.
//
// The fields between Latency and Err are probabilities from 0 (never) to 1 (always). An operation has at most one
// fault; if the probabilities add up to more than 1, the first fields win.
type Faults struct {
	// Latency is the delay before the operation; nil means none. If ctx is done first, the operation fails with ctx's
	// error and has no effect.
	Latency Latency

	// Fail fails without doing anything. (A CloseWriter always releases the Writer.)
	Fail float64
	// Torn fails partway: an Append stores the first bytes, a List yields some objects, a Delete deletes and
	// confirms some names. For other operations, it is equivalent to Fail.
	Torn float64
	// LostAck executes the operation and then fails, as if the response was lost. A Delete confirms nothing.
	LostAck float64
	// Hang blocks until ctx is done, and fails with its error. If ctx never ends, it never returns.
	Hang float64
	// DropResponse executes the operation, then hangs until ctx is done.
	DropResponse float64
	// Stuck ignores ctx, like a system call on a broken disk: the operation succeeds after StuckFor.
	Stuck float64
	// Corrupt flips one bit of the bytes that an Append stores or a Read returns, and succeeds. Other operations are
	// not affected.
	Corrupt float64

	// Err is the error of Fail, Torn and LostAck, such as backends.ErrThrottled; nil means ErrInjected.
	Err error
	// StuckFor is the duration of Stuck.
	StuckFor time.Duration
	// Timeout is the simulated per-operation timeout, which also ends Hang and DropResponse; 0 means none.
	Timeout time.Duration
}

// Plan holds the faults of the Buckets wrapped with it. It can be changed at any time, which affects later operations,
// and is safe for concurrent use.
//
// A Plan is deterministic: with the same seed, the n-th operation of a kind gets the same random values, regardless of
// which other operations run in between. The test must order concurrent operations of the same kind.
type Plan struct {
	mu     sync.Mutex
	kinds  [numOps]kind
	outage *Faults
}

// kind is the state of one Op. Latency has its own random source, since it may draw any number of times.
type kind struct {
	faults             Faults
	faultRand, latency *rand.Rand
	count              int
}

// NewPlan returns a Plan without faults.
func NewPlan(seed uint64) *Plan {
	p := new(Plan)
	for i := range p.kinds {
		stream := uint64(2 * i)
		p.kinds[i].faultRand = rand.New(rand.NewPCG(seed, stream))
		p.kinds[i].latency = rand.New(rand.NewPCG(seed, stream+1))
	}
	return p
}

// Set sets the faults of the given operations, or of all operations if ops is empty.
func (p *Plan) Set(f Faults, ops ...Op) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(ops) == 0 {
		ops = []Op{Create, Append, CloseWriter, Read, List, Delete}
	}
	for _, op := range ops {
		p.kinds[op].faults = f
	}
}

// Outage overrides Set for every operation until Recover. A dead zone is Faults{Fail: 1} or Faults{Hang: 1}.
func (p *Plan) Outage(f Faults) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.outage = &f
}

// Recover ends the Outage. It does not release operations that already hang.
func (p *Plan) Recover() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.outage = nil
}

// Count returns how many operations of a kind have started.
func (p *Plan) Count(op Op) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.kinds[op].count
}

// draw decides the fault of the next operation of a kind.
func (p *Plan) draw(op Op, name string, bytes int) call {
	p.mu.Lock()
	defer p.mu.Unlock()
	k := &p.kinds[op]
	k.count++
	f := k.faults
	if p.outage != nil {
		f = *p.outage
	}
	// Every operation makes the same number of draws, so that its faults do not affect those of the next operation.
	c := call{
		op:        op,
		name:      name,
		faultKind: f.faultKind(k.faultRand.Float64()),
		at:        k.faultRand.Uint64(),
		err:       cmp.Or(f.Err, ErrInjected),
		stuckFor:  f.StuckFor,
		timeout:   f.Timeout,
	}
	if f.Latency != nil {
		c.latency = f.Latency(k.latency, bytes)
	}
	return c
}

// faultKind returns the fault for a draw u in [0, 1).
func (f *Faults) faultKind(u float64) faultKind {
	for _, c := range []struct {
		faultKind
		chance float64
	}{
		{fail, f.Fail}, {torn, f.Torn}, {lostAck, f.LostAck}, {hang, f.Hang}, {dropResponse, f.DropResponse},
		{stuck, f.Stuck}, {corrupt, f.Corrupt},
	} {
		if u < c.chance {
			return c.faultKind
		}
		u -= c.chance
	}
	return none
}
