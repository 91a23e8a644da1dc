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

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/integration/harness/sim"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/frame"
)

const cluster, broker, incarnation = "cluster", 1, 7

// rig is three zones and the frames that were stored in them, which have their numbers as content.
type rig struct {
	t      *testing.T
	random *rand.Rand
	stores []*mem.Bucket
	plans  []*faulty.Plan
	// frames and objects are how many there are.
	frames, objects int
	dirs            []string
	log             bytes.Buffer
}

func newRig(t *testing.T, seed uint64, opts mem.Options) *rig {
	r := &rig{t: t, random: rand.New(rand.NewPCG(seed, 0))}
	for i := range 3 {
		r.stores, r.plans = append(r.stores, mem.New(opts)), append(r.plans, faulty.NewPlan(seed+uint64(i)))
	}
	return r
}

func (r *rig) frame() *frame.Frame {
	id, content := bytes.Repeat([]byte{1}, 16), fmt.Appendf(nil, "frame %d", r.frames)
	r.frames++
	f, err := frame.Encode(frame.Identity{ClusterID: cluster, BrokerID: broker, Incarnation: incarnation}, []frame.Section{{
		Entry:  &framev1.Entry{TopicId: id, Topic: "t", SegmentId: id, Length: uint32(len(content)), Crc32C: backends.Checksum(content)},
		Chunks: [][]byte{content},
	}})
	if err != nil {
		r.t.Fatal(err)
	}
	return f
}

// put stores an object of some frames, of which each zone has the first few.
func (r *rig) put(minute int, has ...int) string {
	id := frame.ObjectID{Broker: broker, Incarnation: incarnation}
	opened := time.Date(2026, 12, 17, 12, minute, 0, 0, time.UTC)
	id.ULID = ulid.MustNew(ulid.Timestamp(opened), rand.NewChaCha8([32]byte{byte(r.objects)}))
	r.objects++
	name := id.Name(cluster)
	if dir := frame.WindowDir(cluster, broker, incarnation, opened); !slices.Contains(r.dirs, dir) {
		r.dirs = append(r.dirs, dir)
	}
	var frames []*frame.Frame
	for range slices.Max(has) {
		frames = append(frames, r.frame())
	}
	for i, n := range has {
		if n < 0 {
			continue // It does not even have the name.
		}
		w, err := r.stores[i].Create(r.t.Context(), name)
		for _, f := range frames[:n] {
			if err == nil {
				err = w.Append(r.t.Context(), f.Bytes, f.CRC32C)
			}
		}
		if err != nil {
			r.t.Fatal(err)
		}
	}
	return name
}

func (r *rig) start() *Repairer {
	var zones []backends.Zone
	for i, s := range r.stores {
		zones = append(zones, backends.Zone{Name: string(rune('a' + i)), Bucket: faulty.Wrap(s, r.plans[i])})
	}
	repairer, err := New(Options{
		Zones: zones, Logger: slog.New(slog.NewTextHandler(&r.log, nil)), Registerer: prometheus.NewRegistry(),
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return repairer
}

// run has a Repairer carry out a plan, until it is killed after some time.
func (r *rig) run(repairer *Repairer, limit time.Duration, away ...bool) {
	ctx, kill := context.WithTimeout(r.t.Context(), limit)
	defer kill()
	repairer.Submit(Plan{Windows: r.dirs, Unreachable: away})
	repairer.Run(ctx)
	time.Sleep(time.Minute) // What it began goes on until its timeout.
}

// missing counts the frames that a zone alone does not have.
func (r *rig) missing(zone int) int {
	found := map[string]bool{}
	for _, dir := range r.dirs {
		for o, err := range r.stores[zone].List(r.t.Context(), dir) {
			if err != nil {
				r.t.Fatal(err)
			}
			content := make([]byte, o.Size)
			if err := r.stores[zone].ReadAt(r.t.Context(), o.Name, content, 0); err != nil {
				r.t.Fatal(err)
			}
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
	return r.frames - len(found)
}

// Whatever the zones lack, and however often the Repairer is killed and zones fail meanwhile, in the end every zone has
// everything.
func TestEveryZoneGetsEverything(t *testing.T) {
	for seed := range uint64(sim.Size(15, 60)) {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, seed, mem.Options{})
			for range 12 {
				most := r.random.IntN(4)
				has := []int{most, r.random.IntN(most+2) - 1, r.random.IntN(most+2) - 1}
				r.random.Shuffle(3, func(i, j int) { has[i], has[j] = has[j], has[i] })
				r.put(r.random.IntN(4), has...)
			}
			for range 4 {
				r.plans[r.random.IntN(3)].Set(faulty.Faults{Fail: 0.1, LostAck: 0.1, Latency: faulty.Constant(20 * time.Millisecond)})
				away := []bool{false, false, false}
				away[r.random.IntN(3)] = r.random.IntN(2) == 0
				r.run(r.start(), time.Duration(r.random.IntN(1500))*time.Millisecond, away...)
			}
			for _, p := range r.plans {
				p.Recover()
				p.Set(faulty.Faults{})
			}
			repairer := r.start()
			r.run(repairer, time.Hour, false, false, false)
			for zone := range r.stores {
				if n := r.missing(zone); n > 0 {
					t.Errorf("seed %d: zone %d lacks %d of %d frames", seed, zone, n, r.frames)
				}
			}
			copies := r.plans[0].Count(faulty.Create) + r.plans[1].Count(faulty.Create) + r.plans[2].Count(faulty.Create)
			r.run(r.start(), time.Hour, false, false, false)
			if now := r.plans[0].Count(faulty.Create) + r.plans[1].Count(faulty.Create) + r.plans[2].Count(faulty.Create); now > copies {
				t.Errorf("seed %d: the next start copies %d objects again", seed, now-copies)
			}
			if missing := repairer.Missing(); missing["a"]+missing["b"]+missing["c"] > 0 {
				t.Errorf("seed %d: still missing: %v; log: %s", seed, missing, r.log.String())
			}
		})
		if t.Failed() {
			return
		}
	}
}

// A zone that is away counts as lacking all, costs nothing until it is back, and then gets what it lacks.
func TestAZoneReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 1, mem.Options{Appends: 1})
		for minute := range 5 {
			r.put(minute, 1, 1, -1)
			r.put(minute, 0, 0, -1) // It was never used.
		}
		r.put(0, 1, 1, 1)
		repairer := r.start()
		for range 3 {
			r.run(repairer, time.Hour, false, false, true)
			if got := repairer.Missing(); got["a"] != 0 || got["b"] != 0 || got["c"] != 6 {
				t.Errorf("missing while c is away: %v", got)
			}
		}
		lists := r.plans[0].Count(faulty.List)
		if most := 5 + 3; lists > most { // One for each minute, and samples.
			t.Errorf("a was listed %d times, want %d at most", lists, most)
		}
		r.run(repairer, time.Hour, false, false, false)
		if got := repairer.Missing(); got["c"] != 0 || r.missing(2) != 0 {
			t.Errorf("missing after c has returned: %v, %d frames", got, r.missing(2))
		}
	})
}

// A sample finds a corrupt frame, and the zone gets a good copy.
func TestSamples(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 1, mem.Options{})
		name := r.put(0, 3, 3, -1)
		var object []byte
		for o := range r.stores[0].List(t.Context(), r.dirs[0]) {
			object = make([]byte, o.Size)
			if err := r.stores[0].ReadAt(t.Context(), name, object, 0); err != nil {
				t.Fatal(err)
			}
		}
		object[len(object)-1] ^= 1
		if err := backends.Write(t.Context(), r.stores[2], name, object); err != nil {
			t.Fatal(err)
		}
		repairer := r.start()
		for range 200 {
			r.run(repairer, time.Minute, false, false, false)
		}
		if n := r.missing(2); n > 0 {
			t.Errorf("the zone still lacks %d frames; log: %s", n, r.log.String())
		}
		for _, want := range []string{"level=WARN", "zone=c", name, "offset="} {
			if !bytes.Contains(r.log.Bytes(), []byte(want)) {
				t.Errorf("the log lacks %s: %s", want, r.log.String())
			}
		}
	})
}

// What is corrupt in all zones, and a zone that takes nothing, keep others from nothing. Copies that fail leave nothing.
func TestOneBadObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 1, mem.Options{})
		bad := r.put(0, 2, -1, -1)
		object, other := make([]byte, 0), r.put(0, 2, -1, -1)
		for o := range r.stores[0].List(t.Context(), r.dirs[0]) {
			if o.Name == bad {
				object = make([]byte, o.Size)
			}
		}
		if err := r.stores[0].ReadAt(t.Context(), bad, object, 0); err != nil {
			t.Fatal(err)
		}
		object[len(object)-1] ^= 1
		if _, err := r.stores[0].Delete(t.Context(), []string{bad}); err != nil {
			t.Fatal(err)
		}
		if err := backends.Write(t.Context(), r.stores[0], bad, object); err != nil {
			t.Fatal(err)
		}
		r.plans[1].Set(faulty.Faults{Fail: 1}, faulty.Create)
		repairer := r.start()
		for range 5 {
			r.run(repairer, time.Minute, false, false, false)
		}
		var names []string
		for o := range r.stores[2].List(t.Context(), r.dirs[0]) {
			names = append(names, o.Name)
		}
		want := []string{bad, other}
		slices.Sort(names)
		if slices.Sort(want); !slices.Equal(names, want) || r.missing(2) != 1 {
			t.Errorf("zone c has %q and lacks %d frames, want %q and the corrupt one; log: %s", names, r.missing(2), want, r.log.String())
		}
	})
}
