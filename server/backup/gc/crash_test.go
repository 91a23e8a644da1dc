package gc

import (
	"context"
	"errors"
	"iter"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/internal/sim"
)

// effect is the result of the last bucket call before a crash.
type effect int

const (
	notApplied effect = iota
	partlyApplied
	applied
	numEffects
)

var errKilled = errors.New("killed")

// crashPoint counts down the bucket calls until a simulated crash.
type crashPoint struct {
	left   atomic.Int64
	effect effect
	// kill, if set, ends the daemon's retries, during which more windows would become old.
	kill context.CancelFunc
}

// call reports whether the daemon survives this call and, if not, the call's effect.
func (l *crashPoint) call() (alive bool, last effect) {
	switch left := l.left.Add(-1); {
	case left > 0:
		return true, applied
	case left == 0:
		if l.kill != nil {
			l.kill()
		}
		return false, l.effect
	}
	return false, notApplied
}

// crashingBucket fails all calls from the crash point on.
type crashingBucket struct {
	backends.Bucket
	*crashPoint
}

func (m crashingBucket) Create(ctx context.Context, name string) (backends.Writer, error) {
	alive, last := m.call()
	if !alive && last == notApplied {
		return nil, errKilled
	}
	w, err := m.Bucket.Create(context.WithoutCancel(ctx), name)
	if !alive {
		err = errKilled
	}
	return crashingWriter{w, m.crashPoint, m.Caps().IsSingleAppend()}, err
}

func (m crashingBucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	if alive, _ := m.call(); !alive {
		return errKilled
	}
	return m.Bucket.ReadAt(ctx, name, p, off)
}

func (m crashingBucket) Dirs(ctx context.Context, dir string) ([]string, error) {
	if alive, _ := m.call(); !alive {
		return nil, errKilled
	}
	return m.Bucket.Dirs(ctx, dir)
}

func (m crashingBucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	if alive, _ := m.call(); !alive {
		return func(yield func(backends.Object, error) bool) { yield(backends.Object{}, errKilled) }
	}
	return m.Bucket.List(ctx, dir)
}

func (m crashingBucket) Delete(ctx context.Context, names []string) ([]string, error) {
	alive, last := m.call()
	switch {
	case alive:
		return m.Bucket.Delete(ctx, names)
	case last == partlyApplied:
		names = names[:len(names)/2]
	case last == notApplied:
		return nil, errKilled
	}
	_, _ = m.Bucket.Delete(context.WithoutCancel(ctx), names)
	return nil, errKilled
}

type crashingWriter struct {
	backends.Writer
	*crashPoint
	// isAtomic reports whether the bucket stores an append as a whole or not at all, as the archive does.
	isAtomic bool
}

func (m crashingWriter) Append(ctx context.Context, p []byte, crc uint32) error {
	alive, last := m.call()
	switch {
	case alive:
		return m.Writer.Append(ctx, p, crc)
	case last == notApplied, last == partlyApplied && m.isAtomic:
		return errKilled
	case last == partlyApplied:
		p = p[:len(p)/2]
	}
	_ = m.Writer.Append(context.WithoutCancel(ctx), p, backends.Checksum(p))
	return errKilled
}

// The daemon crashes before, during and after each bucket call. No data may be lost, not even records that Kafka has just
// deleted, and the next daemon must finish the work.
func TestCrashAtEveryStep(t *testing.T) {
	stride := sim.Size(20, 1)
	for _, hasArchive := range []bool{false, true} {
		steps := int(sim.Seed(t) % uint64(stride))
		for killed := true; killed && !t.Failed(); steps += stride {
			for last := range numEffects {
				synctest.Test(t, func(t *testing.T) {
					ctx, kill := context.WithCancel(t.Context())
					defer kill()
					fx, crash := newFixture(t, hasArchive), &crashPoint{effect: last, kill: kill}
					fx.putMinutes(3)
					zonal := fx.options(unwrapped).Zonal
					require.NoError(t, fx.storePins(zonal, pinsFrom(0, 0, 6), 0))
					time.Sleep(time.Hour + 2*time.Minute + time.Second) // The last window is not old yet.
					// Partition 0 is released only now, so it must survive.
					fx.report.Pins = pinsFrom(0, 6, 6)
					crash.left.Store(int64(steps + 1))
					crashing := New(fx.options(func(b backends.Bucket) backends.Bucket { return crashingBucket{b, crash} }))
					_ = fx.storePins(crashing.opts.Zonal, fx.report.Pins, time.Hour+2*time.Minute)
					crashing.policy.rewriteCost = 0
					crashing.runPass(ctx)
					crashing.runPass(ctx)
					killed = crash.left.Load() <= 0
					all := []int64{0, 1, 2, 3, 4, 5}
					require.Equal(t, all, fx.offsets()[0], "crash at call %d with effect %d", steps+1, last)

					next := New(fx.options(unwrapped))
					require.NoError(t, fx.storePins(zonal, fx.report.Pins, time.Hour+2*time.Minute))
					next.policy.rewriteCost = 0
					require.NoError(t, runPasses(t, next, 0, 2))
					require.Equal(t, map[int32][]int64{0: all, 1: all[4:]}, fx.offsets())
					for _, zone := range fx.Buckets {
						require.Equal(t, hasArchive, len(names(t, zone, "c/1/0000000007/20261201T1201")) == 0)
					}
				})
			}
		}
		require.Greater(t, steps, 50, "insufficient simulation coverage")
	}
}
