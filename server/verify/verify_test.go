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
	"github.com/stretchr/testify/require"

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

type fixture struct {
	t     *testing.T
	zones []backends.Zone
}

func newFixture(t *testing.T) *fixture {
	fx := &fixture{t: t}
	for _, name := range []string{"a", "b", "c"} {
		fx.zones = append(fx.zones, backends.Zone{Name: name, Bucket: mem.New(mem.Options{})})
	}
	return fx
}

func object(broker int32, opened time.Time) frame.ObjectID {
	return frame.ObjectID{Broker: broker, Incarnation: 7, ULID: ulid.MustNew(ulid.Timestamp(opened), ulid.DefaultEntropy())}
}

// encode returns a frame with two record batches that start at offset.
func (fx *fixture) encode(id frame.ObjectID, offset int64, change func(*framev1.Entry)) []byte {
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
	require.NoError(fx.t, err)
	return f.Bytes
}

// put writes an object to a zone.
func (fx *fixture) put(zone int, id frame.ObjectID, parts ...[]byte) {
	w, err := fx.zones[zone].Bucket.Create(fx.t.Context(), id.Name(cluster))
	require.NoError(fx.t, err)
	for _, p := range parts {
		require.NoError(fx.t, w.Append(fx.t.Context(), p, backends.Checksum(p)))
	}
}

func (fx *fixture) run(opts verify.Options) (verify.Report, error) {
	opts.Cluster, opts.Zones, opts.Quorum = cluster, fx.zones, 2
	return verify.New(opts).Run(fx.t.Context())
}

func relayed(e *framev1.Entry) {
	*e = framev1.Entry{TopicId: e.TopicId, Relayed: true, LastOffset: e.LastOffset, Length: e.Length, Crc32C: e.Crc32C}
}

func TestRunReportsProblems(t *testing.T) {
	id := object(1, now)
	for _, tc := range []struct {
		name                     string
		put                      func(fx *fixture, first, second []byte)
		frames, below, truncated int
		problem                  string // "zone: text" of the only one
	}{
		{name: "healthy", frames: 2, put: func(fx *fixture, first, second []byte) {
			for zone := range 3 {
				fx.put(zone, id, first, second)
			}
		}},
		{name: "straggler", frames: 2, put: func(fx *fixture, first, second []byte) {
			fx.put(0, id, first, second)
			fx.put(1, id, first)
			fx.put(2, id, first, second)
		}},
		{name: "never acknowledged", frames: 2, below: 1, truncated: 1, put: func(fx *fixture, first, second []byte) {
			fx.put(0, id, first, second)
			fx.put(1, id, first, second[:100])
		}},
		{name: "power loss", frames: 2, truncated: 1, put: func(fx *fixture, first, second []byte) {
			fx.put(0, id, first, second)
			fx.put(1, id, first, second)
			fx.put(2, id, first, make([]byte, 4096))
		}},
		{name: "relayed", frames: 1, put: func(fx *fixture, _, _ []byte) { fx.put(1, id, fx.encode(id, 0, relayed)) }},
		{name: "encrypted", frames: 1, put: func(fx *fixture, _, _ []byte) {
			writer := frame.Identity{ClusterID: cluster, BrokerID: 1, Incarnation: id.Incarnation}
			f, _, err := frame.EncodeEncrypted(writer, []frame.Section{{
				Entry:  &framev1.Entry{TopicId: bytes.Repeat([]byte{1}, 16), Relayed: true},
				Chunks: [][]byte{segmenttest.Batch(0, 5, 1, 1)},
			}})
			require.NoError(fx.t, err)
			fx.put(1, id, f.Bytes)
		}},
		{name: "a change that preserves the checksums", problem: ": a and b have different frames at 0",
			put: func(fx *fixture, first, _ []byte) {
				forged := bytes.Clone(first)
				segmenttest.CorruptPreservingCRC(forged[len(forged)-5:])
				fx.put(0, id, first)
				fx.put(1, id, forged)
			}},
		{name: "a flipped bit", frames: 2, problem: "b: corrupt at offset", put: func(fx *fixture, first, second []byte) {
			flipped := bytes.Clone(second)
			flipped[len(flipped)-1] ^= 4
			fx.put(0, id, first, second)
			fx.put(1, id, first, flipped)
			fx.put(2, id, first, second)
		}},
		{name: "divergent replicas", frames: 1, problem: ": a and c have different frames at",
			put: func(fx *fixture, first, second []byte) {
				fx.put(0, id, first, second)
				fx.put(2, id, first, fx.encode(id, 100, nil))
			}},
		{name: "index mismatch", frames: 1, problem: ": frame at 0: entry 0 (orders-0): the record batches end at offset 4, not 5",
			put: func(fx *fixture, _, _ []byte) {
				inconsistent := fx.encode(id, 0, func(e *framev1.Entry) { e.LastOffset++ })
				fx.put(0, id, inconsistent)
				fx.put(1, id, inconsistent)
			}},
		{name: "another broker's frame", frames: 1, problem: ": frame at 0: belongs to broker 2",
			put: func(fx *fixture, _, _ []byte) {
				other := fx.encode(object(2, now), 0, nil)
				fx.put(0, id, other)
				fx.put(1, id, other)
			}},
		{name: "a pre-warmed object that was never used", put: func(fx *fixture, _, _ []byte) { fx.put(0, id) }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			fx := newFixture(t)
			tc.put(fx, fx.encode(id, 0, nil), fx.encode(id, 5, nil))
			report, err := fx.run(verify.Options{})
			require.NoError(t, err)
			if report.Objects != 1 || report.Frames != tc.frames || report.BelowQuorum != tc.below ||
				report.Truncated != tc.truncated {
				t.Errorf("%+v", report)
			}
			problem := ""
			for _, p := range report.Problems {
				problem += p.Zone + ": " + p.Error
			}
			if report.Corrupt != len(report.Problems) || (tc.problem == "") != (problem == "") ||
				!strings.Contains(problem, tc.problem) {
				t.Errorf("problems %+v, want %q", report.Problems, tc.problem)
			}
		})
	}
}

func TestRunFilters(t *testing.T) {
	fx := newFixture(t)
	for _, id := range []frame.ObjectID{
		object(1, now), object(1, now.Add(time.Minute)), object(1, now.Add(2*time.Minute)), object(2, now.Add(time.Minute)),
	} {
		fx.put(0, id, fx.encode(id, 0, relayed))
	}
	one := int32(1)
	for want, opts := range map[int]verify.Options{
		4: {},
		3: {Broker: &one},
		2: {From: now.Add(90 * time.Second), To: now.Add(time.Minute)},
		1: {From: now.Add(2 * time.Minute)},
	} {
		if report, err := fx.run(opts); err != nil || report.Objects != want {
			t.Errorf("%+v: %d objects, %v; want %d", opts, report.Objects, err, want)
		}
	}
}

// The other buckets are still verified, and the failed bucket does not make frames count as below quorum.
func TestBucketFailure(t *testing.T) {
	fx := newFixture(t)
	for minute := range 3 {
		id := object(1, now.Add(time.Duration(minute)*time.Minute))
		for zone := range 2 {
			fx.put(zone, id, fx.encode(id, 0, nil))
		}
	}
	broken := errors.New("the disk is gone")
	plan := faulty.NewPlan(1)
	plan.Set(faulty.Faults{Fail: 1, Err: broken}, faulty.Read)
	fx.zones[1].Bucket = faulty.Wrap(fx.zones[1].Bucket, plan)
	report, err := fx.run(verify.Options{})
	if !errors.Is(err, broken) {
		t.Errorf("error %v", err)
	}
	if report.Frames != 3 || report.BelowQuorum != 0 || report.Corrupt != 0 || report.Zones[1].Error == "" {
		t.Errorf("%+v", report)
	}
}

func TestInflightFrameIsNotBelowQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t)
		id := object(1, time.Now())
		f := fx.encode(id, 0, nil)
		fx.put(0, id, f)
		time.AfterFunc(100*time.Millisecond, func() { fx.put(2, id, f) })
		if report, err := fx.run(verify.Options{}); err != nil || report.Frames != 1 || report.BelowQuorum != 0 {
			t.Errorf("%+v, %v", report, err)
		}
	})
}

func TestRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t)
		id := object(1, now)
		f := fx.encode(id, 0, nil)
		fx.put(0, id, slices.Repeat(f, 100))
		fx.put(1, id, slices.Repeat(f, 100))
		start := time.Now()
		size := int64(100 * len(f))
		report, err := fx.run(verify.Options{BytesPerSecond: size / 10})
		if err != nil || report.Frames != 100 {
			t.Fatalf("%+v, %v", report, err)
		}
		if took := time.Since(start); took < 18*time.Second || report.Bytes < 2*size {
			t.Errorf("read %d bytes in %v", report.Bytes, took)
		}
	})
}

// OnFrame receives each frame once and can abort the run.
func TestOnFrame(t *testing.T) {
	fx := newFixture(t)
	id := object(1, now)
	first, second := fx.encode(id, 0, nil), fx.encode(id, 5, nil)
	fx.put(0, id, first, second)
	fx.put(1, id, first)
	var got []bool
	onFrame := func(_ context.Context, f *frame.Frame, durable bool) error {
		got = append(got, durable)
		return nil
	}
	if _, err := fx.run(verify.Options{OnFrame: onFrame}); err != nil || !slices.Equal(got, []bool{true, false}) {
		t.Errorf("%v, %v", got, err)
	}
	errStop := errors.New("enough")
	if _, err := fx.run(verify.Options{OnFrame: func(context.Context, *frame.Frame, bool) error { return errStop }}); !errors.Is(err, errStop) {
		t.Errorf("error %v", err)
	}
}
