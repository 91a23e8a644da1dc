package repair

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/integration/harness/sim"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/frame"
)

const cluster, broker, incarnation = "cluster", 1, 7

// fixture has three buckets with numbered frames.
type fixture struct {
	t               *testing.T
	random          *rand.Rand
	stores          []*mem.Bucket
	plans           []*faulty.Plan
	frames, objects int
	dirs            []string
	log             bytes.Buffer
}

func newFixture(t *testing.T, seed uint64, opts mem.Options) *fixture {
	fx := &fixture{t: t, random: rand.New(rand.NewPCG(seed, 0))}
	for i := range 3 {
		fx.stores, fx.plans = append(fx.stores, mem.New(opts)), append(fx.plans, faulty.NewPlan(seed+uint64(i)))
	}
	return fx
}

func (fx *fixture) frame() *frame.Frame {
	id, content := bytes.Repeat([]byte{1}, 16), fmt.Appendf(nil, "frame %d", fx.frames)
	fx.frames++
	f, err := frame.Encode(frame.Identity{ClusterID: cluster, BrokerID: broker, Incarnation: incarnation}, []frame.Section{{
		Entry: &framev1.Entry{TopicId: id, Topic: "t", SegmentId: id, Length: uint32(len(content)),
			Crc32C: backends.Checksum(content)},
		Chunks: [][]byte{content},
	}})
	require.NoError(fx.t, err)
	return f
}

// put stores an object. frameCounts gives the length of each bucket's replica in frames; -1 omits the replica.
func (fx *fixture) put(minute int, frameCounts ...int) string {
	id := frame.ObjectID{Broker: broker, Incarnation: incarnation}
	opened := time.Date(2026, 12, 17, 12, minute, 0, 0, time.UTC)
	id.ULID = ulid.MustNew(ulid.Timestamp(opened), rand.NewChaCha8([32]byte{byte(fx.objects)}))
	fx.objects++
	name := id.Name(cluster)
	if dir := frame.WindowDir(cluster, broker, incarnation, opened); !slices.Contains(fx.dirs, dir) {
		fx.dirs = append(fx.dirs, dir)
	}
	var frames []*frame.Frame
	for range slices.Max(frameCounts) {
		frames = append(frames, fx.frame())
	}
	for i, n := range frameCounts {
		if n < 0 {
			continue
		}
		w, err := fx.stores[i].Create(fx.t.Context(), name)
		for _, f := range frames[:n] {
			if err == nil {
				err = w.Append(fx.t.Context(), f.Bytes, f.CRC32C)
			}
		}
		require.NoError(fx.t, err)
	}
	return name
}

func (fx *fixture) start() *Repairer {
	var zones []backends.Zone
	for i, s := range fx.stores {
		zones = append(zones, backends.Zone{Name: string(rune('a' + i)), Bucket: faulty.Wrap(s, fx.plans[i])})
	}
	repairer, err := New(Options{
		Zones: zones, Logger: slog.New(slog.NewTextHandler(&fx.log, nil)), Registerer: prometheus.NewRegistry(),
	})
	require.NoError(fx.t, err)
	return repairer
}

// run executes a plan and cancels the Repairer after limit.
func (fx *fixture) run(repairer *Repairer, limit time.Duration, unreachable ...bool) {
	ctx, kill := context.WithTimeout(fx.t.Context(), limit)
	defer kill()
	repairer.Submit(Plan{Windows: fx.dirs, Unreachable: unreachable})
	repairer.Run(ctx)
	time.Sleep(time.Minute) // Let abandoned operations time out.
}

// missing counts the frames that are not readable from one bucket.
func (fx *fixture) missing(zone int) int {
	found := map[string]bool{}
	for _, dir := range fx.dirs {
		for o, err := range fx.stores[zone].List(fx.t.Context(), dir) {
			require.NoError(fx.t, err)
			content := make([]byte, o.Size)
			require.NoError(fx.t, fx.stores[zone].ReadAt(fx.t.Context(), o.Name, content, 0))
			read := func(p []byte, off int64, _ func([]byte) error) error {
				if off+int64(len(p)) > o.Size {
					return backends.ErrRange
				}
				copy(p, content[off:])
				return nil
			}
			for f, err := range frame.Scan(o.Name, read, frame.Whole) {
				if err == nil {
					found[string(f.Entry(0))] = true
				}
			}
		}
	}
	return fx.frames - len(found)
}

// Despite interruptions and bucket failures, every bucket must eventually have every frame.
func TestRepairConverges(t *testing.T) {
	for seed := range uint64(sim.Size(15, 60)) {
		synctest.Test(t, func(t *testing.T) {
			fx := newFixture(t, seed, mem.Options{})
			for range 12 {
				limit := fx.random.IntN(4)
				frameCounts := []int{limit, fx.random.IntN(limit+2) - 1, fx.random.IntN(limit+2) - 1}
				fx.random.Shuffle(3, func(i, j int) { frameCounts[i], frameCounts[j] = frameCounts[j], frameCounts[i] })
				fx.put(fx.random.IntN(4), frameCounts...)
			}
			for range 4 {
				fx.plans[fx.random.IntN(3)].Set(faulty.Faults{Fail: 0.1, LostAck: 0.1,
					Latency: faulty.Constant(20 * time.Millisecond)})
				unreachable := []bool{false, false, false}
				unreachable[fx.random.IntN(3)] = fx.random.IntN(2) == 0
				fx.run(fx.start(), time.Duration(fx.random.IntN(1500))*time.Millisecond, unreachable...)
			}
			for _, p := range fx.plans {
				p.Recover()
				p.Set(faulty.Faults{})
			}
			repairer := fx.start()
			fx.run(repairer, time.Hour, false, false, false)
			for zone := range fx.stores {
				if n := fx.missing(zone); n > 0 {
					t.Errorf("seed %d: zone %d is missing %d of %d frames", seed, zone, n, fx.frames)
				}
			}
			copies := fx.plans[0].Count(faulty.Create) + fx.plans[1].Count(faulty.Create) + fx.plans[2].Count(faulty.Create)
			fx.run(fx.start(), time.Hour, false, false, false)
			if now := fx.plans[0].Count(faulty.Create) + fx.plans[1].Count(faulty.Create) + fx.plans[2].Count(faulty.Create); now > copies {
				t.Errorf("seed %d: a restarted Repairer copied %d objects again", seed, now-copies)
			}
			if missing := repairer.Missing(); missing["a"]+missing["b"]+missing["c"] > 0 {
				t.Errorf("seed %d: still missing: %v; log: %s", seed, missing, fx.log.String())
			}
		})
		if t.Failed() {
			return
		}
	}
}

// An unreachable bucket counts as empty, causes no repeated listings, and is repaired when it recovers.
func TestRepairAfterOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t, 1, mem.Options{Appends: 1})
		for minute := range 5 {
			fx.put(minute, 1, 1, -1)
			fx.put(minute, 0, 0, -1) // An unused object.
		}
		fx.put(0, 1, 1, 1)
		repairer := fx.start()
		for range 3 {
			fx.run(repairer, time.Hour, false, false, true)
			if got := repairer.Missing(); got["a"] != 0 || got["b"] != 0 || got["c"] != 6 {
				t.Errorf("missing while c is unreachable: %v", got)
			}
		}
		lists := fx.plans[0].Count(faulty.List)
		if limit := 5 + 3; lists > limit { // One per window, plus samples.
			t.Errorf("a was listed %d times, want %d at most", lists, limit)
		}
		fx.run(repairer, time.Hour, false, false, false)
		if got := repairer.Missing(); got["c"] != 0 || fx.missing(2) != 0 {
			t.Errorf("missing after c has returned: %v, %d frames", got, fx.missing(2))
		}
	})
}

func TestSamplingRepairsCorruption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t, 1, mem.Options{})
		name := fx.put(0, 3, 3, -1)
		var object []byte
		for o := range fx.stores[0].List(t.Context(), fx.dirs[0]) {
			object = make([]byte, o.Size)
			require.NoError(t, fx.stores[0].ReadAt(t.Context(), name, object, 0))
		}
		object[len(object)-1] ^= 1
		require.NoError(t, backends.Write(t.Context(), fx.stores[2], name, object))
		repairer := fx.start()
		for range 200 {
			fx.run(repairer, time.Minute, false, false, false)
		}
		if n := fx.missing(2); n > 0 {
			t.Errorf("the zone is still missing %d frames; log: %s", n, fx.log.String())
		}
		for _, want := range []string{"level=WARN", "zone=c", name, "offset="} {
			if !bytes.Contains(fx.log.Bytes(), []byte(want)) {
				t.Errorf("the log is missing %s: %s", want, fx.log.String())
			}
		}
	})
}

// A corrupt object or an unwritable bucket must not block other repairs, and failed copies must be cleaned up.
func TestFailuresDoNotBlockOtherRepairs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t, 1, mem.Options{})
		bad := fx.put(0, 2, -1, -1)
		object, other := make([]byte, 0), fx.put(0, 2, -1, -1)
		for o := range fx.stores[0].List(t.Context(), fx.dirs[0]) {
			if o.Name == bad {
				object = make([]byte, o.Size)
			}
		}
		require.NoError(t, fx.stores[0].ReadAt(t.Context(), bad, object, 0))
		object[len(object)-1] ^= 1
		if _, err := fx.stores[0].Delete(t.Context(), []string{bad}); err != nil {
			t.Fatal(err)
		}
		require.NoError(t, backends.Write(t.Context(), fx.stores[0], bad, object))
		fx.plans[1].Set(faulty.Faults{Fail: 1}, faulty.Create)
		repairer := fx.start()
		for range 5 {
			fx.run(repairer, time.Minute, false, false, false)
		}
		var names []string
		for o := range fx.stores[2].List(t.Context(), fx.dirs[0]) {
			names = append(names, o.Name)
		}
		want := []string{bad, other}
		slices.Sort(names)
		if slices.Sort(want); !slices.Equal(names, want) || fx.missing(2) != 1 {
			t.Errorf("zone c has %q and is missing %d frames, want %q and the corrupt one; log: %s",
				names, fx.missing(2), want, fx.log.String())
		}
	})
}
