package verify_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/segment/segmenttest"
	"github.com/walbridge/walbridge/server/verify"
)

const cluster = "c"

// now is when the tests' objects were opened. No more frames are added to them.
var now = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)

// rig is three zones.
type rig struct {
	t     *testing.T
	zones []backends.Zone
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t}
	for _, name := range []string{"a", "b", "c"} {
		r.zones = append(r.zones, backends.Zone{Name: name, Bucket: mem.New(mem.Options{})})
	}
	return r
}

func object(broker int32, opened time.Time) frame.ObjectID {
	return frame.ObjectID{Broker: broker, Incarnation: 7, ULID: ulid.MustNew(ulid.Timestamp(opened), ulid.DefaultEntropy())}
}

// encode makes a frame of two record batches from an offset on.
func (r *rig) encode(id frame.ObjectID, offset int64, change func(*framev1.Entry)) []byte {
	section := slices.Concat(segmenttest.Batch(offset, 3, 0, 5), segmenttest.Batch(offset+3, 2, 0, 6))
	id16 := bytes.Repeat([]byte{1}, 16)
	e := &framev1.Entry{
		TopicId: id16, Topic: "orders", SegmentId: id16, Restorable: true, Lineage: []*framev1.EpochStart{{}},
		BaseOffset: offset, LastOffset: offset + 4, MaxTimestampMs: 6, LogDirId: id16, SegmentBytes: 1 << 20,
		Length: uint32(len(section)), Crc32C: backends.Checksum(section),
	}
	if change != nil {
		change(e)
	}
	f, err := frame.Encode(frame.Identity{ClusterID: cluster, BrokerID: id.Broker, Incarnation: id.Incarnation},
		[]frame.Section{{Entry: e, Chunks: [][]byte{section}}})
	if err != nil {
		r.t.Fatal(err)
	}
	return f.Bytes
}

// put writes an object to a zone.
func (r *rig) put(zone int, id frame.ObjectID, parts ...[]byte) {
	w, err := r.zones[zone].Bucket.Create(r.t.Context(), id.Name(cluster))
	if err != nil {
		r.t.Fatal(err)
	}
	for _, p := range parts {
		if err := w.Append(r.t.Context(), p, backends.Checksum(p)); err != nil {
			r.t.Fatal(err)
		}
	}
}

func (r *rig) run(opts verify.Options) (verify.Report, error) {
	opts.Cluster, opts.Zones, opts.Quorum = cluster, r.zones, 2
	return verify.New(opts).Run(r.t.Context())
}

func relayed(e *framev1.Entry) {
	*e = framev1.Entry{TopicId: e.TopicId, Relayed: true, LastOffset: e.LastOffset, Length: e.Length, Crc32C: e.Crc32C}
}

func TestWhatIsWrongIsFound(t *testing.T) {
	id := object(1, now)
	for _, tc := range []struct {
		name string
		put  func(r *rig, first, second []byte)
		// want is the report without what every case has in common.
		frames, below, unfinished int
		problem                   string // "zone: text" of the only one
	}{
		{name: "all is well", frames: 2, put: func(r *rig, first, second []byte) {
			for zone := range 3 {
				r.put(zone, id, first, second)
			}
		}},
		{name: "a zone that was late", frames: 2, put: func(r *rig, first, second []byte) {
			r.put(0, id, first, second)
			r.put(1, id, first)
			r.put(2, id, first, second)
		}},
		{name: "never acknowledged", frames: 2, below: 1, unfinished: 1, put: func(r *rig, first, second []byte) {
			r.put(0, id, first, second)
			r.put(1, id, first, second[:100])
		}},
		{name: "a loss of power", frames: 2, unfinished: 1, put: func(r *rig, first, second []byte) {
			r.put(0, id, first, second)
			r.put(1, id, first, second)
			r.put(2, id, first, make([]byte, 4096))
		}},
		{name: "for followers", frames: 1, put: func(r *rig, _, _ []byte) { r.put(1, id, r.encode(id, 0, relayed)) }},
		{name: "a flipped bit", frames: 2, problem: "b: corrupt at offset", put: func(r *rig, first, second []byte) {
			flipped := bytes.Clone(second)
			flipped[len(flipped)-1] ^= 4
			r.put(0, id, first, second)
			r.put(1, id, first, flipped)
			r.put(2, id, first, second)
		}},
		{name: "different copies", frames: 1, problem: ": a and c have different frames at", put: func(r *rig, first, second []byte) {
			r.put(0, id, first, second)
			r.put(2, id, first, r.encode(id, 100, nil))
		}},
		{name: "other batches than it says", frames: 1, problem: ": frame at 0: entry 0 (orders-0): the record batches end at offset 4, not 5",
			put: func(r *rig, _, _ []byte) {
				lie := r.encode(id, 0, func(e *framev1.Entry) { e.LastOffset++ })
				r.put(0, id, lie)
				r.put(1, id, lie)
			}},
		{name: "another broker's frame", frames: 1, problem: ": frame at 0: belongs to broker 2", put: func(r *rig, _, _ []byte) {
			other := r.encode(object(2, now), 0, nil)
			r.put(0, id, other)
			r.put(1, id, other)
		}},
		{name: "a pre-warmed object that was never used", put: func(r *rig, _, _ []byte) { r.put(0, id) }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRig(t)
			tc.put(r, r.encode(id, 0, nil), r.encode(id, 5, nil))
			report, err := r.run(verify.Options{})
			if err != nil {
				t.Fatal(err)
			}
			if report.Objects != 1 || report.Frames != tc.frames || report.BelowQuorum != tc.below || report.Truncated != tc.unfinished {
				t.Errorf("%+v", report)
			}
			problem := ""
			for _, p := range report.Problems {
				problem += p.Zone + ": " + p.Error
			}
			if report.Corrupt != len(report.Problems) || (tc.problem == "") != (problem == "") || !strings.Contains(problem, tc.problem) {
				t.Errorf("problems %+v, want %q", report.Problems, tc.problem)
			}
		})
	}
}

func TestOnlyWhatWasAskedForIsRead(t *testing.T) {
	r := newRig(t)
	for _, id := range []frame.ObjectID{
		object(1, now), object(1, now.Add(time.Minute)), object(1, now.Add(2*time.Minute)), object(2, now.Add(time.Minute)),
	} {
		r.put(0, id, r.encode(id, 0, relayed))
	}
	one := int32(1)
	for want, opts := range map[int]verify.Options{
		4: {},
		3: {Broker: &one},
		2: {From: now.Add(90 * time.Second), To: now.Add(time.Minute)},
		1: {From: now.Add(2 * time.Minute)},
	} {
		if report, err := r.run(opts); err != nil || report.Objects != want {
			t.Errorf("%+v: %d objects, %v; want %d", opts, report.Objects, err, want)
		}
	}
}

// The others are verified to the end, and the missing zone is no reason to think that frames have too few copies.
func TestAZoneFails(t *testing.T) {
	r := newRig(t)
	for minute := range 3 {
		id := object(1, now.Add(time.Duration(minute)*time.Minute))
		for zone := range 2 {
			r.put(zone, id, r.encode(id, 0, nil))
		}
	}
	broken := errors.New("the disk is gone")
	plan := faulty.NewPlan(1)
	plan.Set(faulty.Faults{Fail: 1, Err: broken}, faulty.Read)
	r.zones[1].Bucket = faulty.Wrap(r.zones[1].Bucket, plan)
	report, err := r.run(verify.Options{})
	if !errors.Is(err, broken) {
		t.Errorf("error %v", err)
	}
	if report.Frames != 3 || report.BelowQuorum != 0 || report.Corrupt != 0 || report.Zones[1].Error == "" {
		t.Errorf("%+v", report)
	}
}

// A frame that is on its way to the other zones while they are read is none that they lack.
func TestAFrameIsBeingWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		id := object(1, time.Now())
		f := r.encode(id, 0, nil)
		r.put(0, id, f)
		time.AfterFunc(100*time.Millisecond, func() { r.put(2, id, f) })
		if report, err := r.run(verify.Options{}); err != nil || report.Frames != 1 || report.BelowQuorum != 0 {
			t.Errorf("%+v, %v", report, err)
		}
	})
}

func TestItReadsNoFasterThanAllowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		id := object(1, now)
		f := r.encode(id, 0, nil)
		r.put(0, id, slices.Repeat(f, 100))
		r.put(1, id, slices.Repeat(f, 100))
		began := time.Now()
		size := int64(100 * len(f))
		report, err := r.run(verify.Options{BytesPerSecond: size / 10})
		if err != nil || report.Frames != 100 {
			t.Fatalf("%+v, %v", report, err)
		}
		if took := time.Since(began); took < 18*time.Second || report.Bytes < 2*size {
			t.Errorf("read %d bytes in %v", report.Bytes, took)
		}
	})
}

// What compares the frames with something else gets each once, and can end the run.
func TestFramesArePassedOn(t *testing.T) {
	r := newRig(t)
	id := object(1, now)
	first, second := r.encode(id, 0, nil), r.encode(id, 5, nil)
	r.put(0, id, first, second)
	r.put(1, id, first)
	var got []bool
	see := func(_ context.Context, f *frame.Frame, quorum bool) error {
		got = append(got, quorum)
		return nil
	}
	if _, err := r.run(verify.Options{OnFrame: see}); err != nil || !slices.Equal(got, []bool{true, false}) {
		t.Errorf("%v, %v", got, err)
	}
	enough := errors.New("enough")
	if _, err := r.run(verify.Options{OnFrame: func(context.Context, *frame.Frame, bool) error { return enough }}); !errors.Is(err, enough) {
		t.Errorf("error %v", err)
	}
}
