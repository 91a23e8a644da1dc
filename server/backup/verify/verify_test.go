package verify_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/faulty"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/verify"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
)

const cluster = catalogtest.Cluster

// now is when the tests' objects were opened. No more frames are added to them.
var now = catalogtest.Window

type fixture struct {
	*catalogtest.Fixture
	t *testing.T
}

func newFixture(t *testing.T) *fixture { return &fixture{catalogtest.New(t), t} }

func object(broker int32, opened time.Time) frame.ObjectID {
	return frame.ObjectID{Broker: broker, Incarnation: 7, ULID: ulid.MustNew(ulid.Timestamp(opened), ulid.DefaultEntropy())}
}

// encode returns a frame with two record batches that start at offset.
func (fx *fixture) encode(id frame.ObjectID, offset int64, change func(*framev1.Entry)) []byte {
	batches := slices.Concat(segmenttest.Batch(offset, 3, 0, 5), segmenttest.Batch(offset+3, 2, 0, 5))
	section := fx.Section(0, batches, offset, offset+4)
	if change != nil {
		change(section.Entry)
	}
	f, err := frame.Encode(frame.Identity{ClusterID: cluster, BrokerID: id.Broker, Incarnation: id.Incarnation},
		[]frame.Section{section})
	require.NoError(fx.t, err)
	return f.Bytes
}

// put writes an object to a zone.
func (fx *fixture) put(zone int, id frame.ObjectID, parts ...[]byte) {
	fx.Put(zone, id.Name(cluster), slices.Concat(parts...))
}

func (fx *fixture) run(opts verify.Options) (verify.Report, error) {
	opts.Cluster, opts.Zones, opts.Quorum = cluster, fx.Zones(), 2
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
			require.Equal(t, []int{1, tc.frames, tc.below, tc.truncated},
				[]int{report.Objects, report.Frames, report.BelowQuorum, report.Truncated})
			require.Len(t, report.Problems, report.Corrupt)
			require.Equal(t, tc.problem != "", report.Corrupt > 0, report.Problems)
			for _, p := range report.Problems {
				require.Contains(t, p.Zone+": "+p.Error, tc.problem)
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
		2: {From: now.Add(90 * time.Second), Broker: &one},
		1: {From: now.Add(2 * time.Minute)},
	} {
		report, err := fx.run(opts)
		require.NoError(t, err)
		require.Equal(t, want, report.Objects, opts)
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
	fx.Buckets[1] = faulty.Wrap(fx.Buckets[1], plan)
	report, err := fx.run(verify.Options{})
	require.ErrorIs(t, err, broken)
	require.Equal(t, []int{3, 0, 0}, []int{report.Frames, report.BelowQuorum, report.Corrupt})
	require.NotEmpty(t, report.Zones[1].Error)
}

func TestInflightFrameIsNotBelowQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t)
		id := object(1, time.Now())
		f := fx.encode(id, 0, nil)
		fx.put(0, id, f)
		time.AfterFunc(100*time.Millisecond, func() { fx.put(2, id, f) })
		report, err := fx.run(verify.Options{})
		require.NoError(t, err)
		require.Equal(t, []int{1, 0}, []int{report.Frames, report.BelowQuorum})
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
		require.NoError(t, err)
		require.Equal(t, 100, report.Frames)
		require.GreaterOrEqual(t, time.Since(start), 18*time.Second)
		require.GreaterOrEqual(t, report.Bytes, 2*size)
	})
}
