package gc

import (
	"context"
	"errors"
	"path"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/backends/quorum"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/recovery/logreader"
	"github.com/walbridge/walbridge/server/backup/archive"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/backup/compact"
	"github.com/walbridge/walbridge/server/backup/pins"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/recordbatch"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

const cluster, broker = catalogtest.Cluster, catalogtest.Broker

// fixture has three buckets, an optional archive, and the report of a daemon that starts at catalogtest.Window. It
// must run in a synctest bubble.
type fixture struct {
	*catalogtest.Fixture
	t       *testing.T
	archive backends.Bucket
	clock   incarnation.Clock
	report  pins.Report
}

func newFixture(t *testing.T, hasArchive bool) *fixture {
	fx := &fixture{Fixture: catalogtest.New(t), t: t, clock: incarnation.NewClock(catalogtest.Window)}
	if hasArchive {
		fx.archive = mem.New(mem.Options{Appends: 1, CreateOnAppend: true}) // As S3.
	}
	return fx
}

// currentReport returns fx.report as if the agent had just repeated it.
func (fx *fixture) currentReport() pins.Report {
	report := fx.report
	if report.Pins != nil {
		report.Pins = proto.CloneOf(report.Pins)
		report.Pins.ReportedAtMs = time.Now().UnixMilli()
	}
	return report
}

func unwrapped(b backends.Bucket) backends.Bucket { return b }

// options returns the daemon's options, with every bucket wrapped.
func (fx *fixture) options(wrap func(backends.Bucket) backends.Bucket) Options {
	return fx.optionsFor(fx.Zones(), wrap)
}

func (fx *fixture) optionsFor(zones []backends.Zone, wrap func(backends.Bucket) backends.Bucket) Options {
	opts := Options{
		ClusterID: cluster, BrokerID: broker, Zones: zones, Quorum: len(zones)/2 + 1, Clock: fx.clock, Retention: time.Hour,
		Incarnation: catalogtest.Incarnation,
		Report:      fx.currentReport,
	}
	for i := range opts.Zones {
		opts.Zones[i].Bucket = wrap(opts.Zones[i].Bucket)
	}
	zonal, err := quorum.New(opts.Zones, quorum.Relaxed)
	require.NoError(fx.t, err)
	opts.Zonal = zonal
	if opts.Store = zonal; fx.archive != nil {
		opts.Archive = &backends.Zone{Name: "archive", Bucket: wrap(fx.archive)}
		regional, archiveErr := quorum.New([]backends.Zone{*opts.Archive}, quorum.Relaxed)
		require.NoError(fx.t, archiveErr)
		opts.Store = &archive.TieredBucket{Bucket: zonal, Archive: regional}
	}
	opts.Compactor, err = compact.New(opts.Zones, "", opts.Archive)
	require.NoError(fx.t, err)
	return opts
}

// putMinutes stores two frames per window. Each has the next offset of partition 0, and a much larger one of
// partition 1.
func (fx *fixture) putMinutes(minutes int64) {
	for n := range 2 * minutes {
		fx.Opened = catalogtest.Window.Add(time.Duration(n) * 30 * time.Second)
		fx.PutFrame(catalogtest.MissingFrom(int(n)%4), fx.Section(0, segmenttest.Batch(n, 1, 0, 5), n, n),
			fx.Section(1, segmenttest.BatchOf(make([]byte, 256<<10), n, 1, 0, 5), n, n))
	}
}

// pinsFrom returns pins with the first required offset of each partition.
func pinsFrom(leaderEpoch int32, offsets ...int64) *framev1.PinSet {
	set := &framev1.PinSet{}
	for p, offset := range offsets {
		set.Partitions = append(set.Partitions, &framev1.Pin{
			TopicId: catalogtest.TopicID[:], Partition: int32(p), LeaderEpoch: leaderEpoch, LogStartOffset: offset, FirstRequiredOffset: offset,
		})
	}
	return set
}

// putOtherPins stores the pins that broker 2 has had for an hour.
func (fx *fixture) putOtherPins(content []byte, zones ...int) {
	for _, zone := range zones {
		fx.Put(zone, "c/pins/2-0", content)
		fx.Put(zone, "c/pins/2-3600", content)
	}
}

// readOffsets returns the base offsets of the readable batches by partition.
func readOffsets(t *testing.T, store catalog.Store) map[int32][]int64 {
	c := catalog.New(cluster, store, func(catalog.Partition) bool { return true })
	require.NoError(t, c.Read(t.Context()))
	var all []logreader.Selection
	for _, l := range c.Logs() {
		all = append(all, logreader.Selection{Log: &l, Range: storedlog.Range{Last: 1 << 60}})
	}
	offsets := map[int32][]int64{}
	require.NoError(t, logreader.Read(t.Context(), store, all, func(i int, c logreader.Chunk) error {
		for _, h := range recordbatch.All(c.Batches) {
			offsets[all[i].Log.ID] = append(offsets[all[i].Log.ID], h.BaseOffset)
		}
		return nil
	}))
	return offsets
}

func (fx *fixture) offsets() map[int32][]int64 { return readOffsets(fx.t, fx.options(unwrapped).Store) }

// names returns the names of the objects below a directory.
func names(t *testing.T, b backends.Bucket, dir string) (all []string) {
	for o, err := range b.List(t.Context(), dir) {
		require.NoError(t, err)
		all = append(all, o.Name)
	}
	return all
}

func runFor(t *testing.T, c *Collector, d time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), d+time.Second) // Between two passes.
	defer cancel()
	c.Run(ctx)
}

// runInBackground runs a collector until the end of the test.
func runInBackground(t *testing.T, c *Collector) {
	var running sync.WaitGroup
	running.Go(func() { c.Run(t.Context()) })
	t.Cleanup(running.Wait)
}

// runPasses sleeps, and then runs some passes without storing pins. It returns the errors of the last one.
func runPasses(t *testing.T, c *Collector, sleep time.Duration, passes int) error {
	time.Sleep(sleep)
	for range passes {
		c.runPass(t.Context())
	}
	status := c.Status()
	err := errors.Join(status.HaltErr, status.WindowErr)
	for _, z := range status.Zones {
		err = errors.Join(err, z.Err)
	}
	return err
}

// storePins stores pins as the broker's daemon would, after it has run for some time.
func (fx *fixture) storePins(store catalog.Store, report *framev1.PinSet, uptime time.Duration) error {
	stored, err := catalog.ReadPins(fx.t.Context(), store, cluster)
	if err != nil {
		return err
	}
	update := stored.Update(broker, report, int64(uptime/time.Second), catalog.DeletionExpiry{})
	return backends.Write(fx.t.Context(), store, update.Name, update.Content)
}

// listFailure is a bucket that cannot list the windows of the running daemon.
type listFailure struct{ backends.Bucket }

func (b listFailure) Dirs(ctx context.Context, dir string) ([]string, error) {
	if path.Base(dir) == "0000000007" {
		return nil, errDown
	}
	return b.Bucket.Dirs(ctx, dir)
}

// Every object is old, so only pins and errors protect it.
func TestPins(t *testing.T) {
	all, none := []int64{0, 1, 2, 3}, []int64(nil)
	// formerLeader is the report of a broker that leads nothing any more. Its stored pins require all offsets.
	formerLeader := pins.Report{Pins: pinsFrom(0)}
	released, live := pins.Report{Pins: pinsFrom(0, 4, 4)}, pins.Report{Pins: pinsFrom(0, 4, 4), LiveBrokers: []int32{1, 3}}
	for name, tc := range map[string]struct {
		prepare func(*fixture)
		report  pins.Report
		want    []int64
	}{
		"no report":        {want: all},
		"no pin":           {report: pins.Report{Pins: pinsFrom(0)}, want: all},
		"partly released":  {report: pins.Report{Pins: pinsFrom(0, 3, 3)}, want: all[2:]},
		"released":         {report: released, want: none},
		"deleted topic":    {report: pins.Report{Pins: &framev1.PinSet{DeletedTopics: []*framev1.DeletedTopic{{TopicId: catalogtest.TopicID[:]}}}}},
		"before a restore": {prepare: func(fx *fixture) { fx.Incarnation-- }, report: released, want: none},
		"stored by a later leader": {report: released, want: all, prepare: func(fx *fixture) {
			fx.Epochs = append(fx.Epochs, &framev1.EpochStart{Epoch: 1, StartOffset: 4})
		}},
		"released by the next leader": {report: formerLeader, want: none, prepare: func(fx *fixture) {
			fx.putOtherPins(catalog.MarshalChecksummed(pinsFrom(1, 4, 4)), 0, 1)
		}},
		"just released by the next leader": {report: formerLeader, want: all, prepare: func(fx *fixture) {
			fx.Put(0, "c/pins/2-0", catalog.MarshalChecksummed(pinsFrom(1, 4, 4)))
			fx.Put(1, "c/pins/2-0", catalog.MarshalChecksummed(pinsFrom(1, 4, 4)))
		}},
		"required again": {report: formerLeader, want: all, prepare: func(fx *fixture) { // The leader has lost its disk.
			for zone := range fx.Buckets {
				fx.Put(zone, "c/pins/2-0", catalog.MarshalChecksummed(pinsFrom(1, 4, 4)))
				fx.Put(zone, "c/pins/2-3600", catalog.MarshalChecksummed(pinsFrom(1, 0, 0)))
			}
		}},
		"released in only one bucket": {report: formerLeader, want: all, prepare: func(fx *fixture) {
			fx.putOtherPins(catalog.MarshalChecksummed(pinsFrom(1, 4, 4)), 0)
		}},
		"corrupt pins": {report: formerLeader, want: all, prepare: func(fx *fixture) {
			fx.putOtherPins(catalogtest.Corrupt(0)(0, catalog.MarshalChecksummed(pinsFrom(1, 4, 4))), 0)
		}},
		"a broker that is gone": {prepare: func(fx *fixture) { fx.Broker = 2 }, report: live, want: none},
		"a live broker":         {prepare: func(fx *fixture) { fx.Broker = 3 }, report: live, want: all},
		"an old list of live brokers": {
			prepare: func(fx *fixture) { fx.Broker = 2 }, report: pins.Report{Pins: live.Pins, LiveBrokers: live.LiveBrokers, Age: time.Minute}, want: all,
		},
		"unknown live brokers": {prepare: func(fx *fixture) { fx.Broker = 2 }, report: released, want: all},
		"unreadable index": {report: released, want: all[:2], prepare: func(fx *fixture) {
			fx.PutBatches(0, 9, 1, func(_ int, o []byte) []byte { o[40]++; return o })
		}},
		"partial listing": {report: released, want: all, prepare: func(fx *fixture) {
			fx.Buckets[0], fx.Buckets[1] = listFailure{fx.Buckets[0]}, listFailure{fx.Buckets[1]}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fx := newFixture(t, false)
				buckets := fx.Buckets
				if fx.report = tc.report; tc.prepare != nil {
					tc.prepare(fx)
				}
				if tc.report.Pins == formerLeader.Pins {
					for zone := range fx.Buckets {
						fx.Put(zone, "c/pins/1-0", catalog.MarshalChecksummed(pinsFrom(0, 0, 0)))
					}
				}
				fx.putMinutes(2)
				runFor(t, New(fx.options(unwrapped)), 75*time.Minute)
				fx.Buckets = buckets
				require.Equal(t, tc.want, fx.offsets()[0])
			})
		})
	}
}

// A partition with unlimited retention shares every frame with one whose records expire.
func TestPinnedPartitionDoesNotRetainOthers(t *testing.T) {
	for _, hasArchive := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			fx := newFixture(t, hasArchive)
			fx.putMinutes(2)
			c := New(fx.options(unwrapped))
			fx.report.Pins = pinsFrom(0, 0, 0)
			runFor(t, c, 70*time.Minute)
			require.Equal(t, map[int32][]int64{0: {0, 1, 2, 3}, 1: {0, 1, 2, 3}}, fx.offsets())
			stored := c.snapshot.Load()
			require.InDelta(t, 1<<20, stored.zonalBytes+stored.archivedBytes, 4<<10)
			require.Equal(t, hasArchive, stored.zonalBytes == 0)

			fx.report.Pins = pinsFrom(0, 0, 4)
			runFor(t, c, 130*time.Minute)
			require.Equal(t, map[int32][]int64{0: {0, 1, 2, 3}}, fx.offsets())
			stored = c.snapshot.Load()
			require.Less(t, stored.zonalBytes+stored.archivedBytes, int64(1<<10))

			fx.report.Pins = pinsFrom(0, 4, 4)
			runFor(t, c, 130*time.Minute)
			for _, z := range c.buckets {
				require.Empty(t, names(t, z.Bucket, "c/1"))
			}
			require.Zero(t, c.Status().Windows)
		})
	}
}

// Failures must be reported, and must neither lose data nor accumulate copies.
func TestCompactionFailures(t *testing.T) {
	for _, op := range []faulty.Op{faulty.Delete, faulty.List, faulty.Append} {
		synctest.Test(t, func(t *testing.T) {
			fx, plan := newFixture(t, false), faulty.NewPlan(1)
			fx.putMinutes(1)
			fx.report.Pins, fx.Buckets[2] = pinsFrom(0, 0, 2), faulty.Wrap(fx.Buckets[2], plan)
			plan.Set(faulty.Faults{Fail: 1}, op)
			c := New(fx.options(unwrapped))
			runFor(t, c, 3*time.Hour)
			require.Error(t, c.Status().WindowErr, op)
			require.Equal(t, op == faulty.Delete, c.Status().Zones[2].FailedDeletes > 0)
			require.Equal(t, []int64{0, 1}, fx.offsets()[0])
			require.LessOrEqual(t, len(names(t, fx.Buckets[0], "c/1")), 2)

			plan.Set(faulty.Faults{}, op)
			runFor(t, c, 2*time.Hour)
			require.NoError(t, c.Status().WindowErr)
			require.Equal(t, map[int32][]int64{0: {0, 1}}, fx.offsets())
		})
	}
}

// A retained window is summarized and repaired once it is closed to writes.
func TestClosedWindows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t, false)
		fx.putMinutes(3)
		fx.Incarnation = incarnation.Relay
		fx.putMinutes(3)
		var last Retained
		opts := fx.options(unwrapped)
		opts.MaxOpenTime, opts.OnRetained = 3*time.Minute, func(p Retained) { last = p }
		time.Sleep(2 * time.Minute) // The last window has begun.
		runFor(t, New(opts), 3*time.Minute)
		closed := []string{"c/1/0000000007/20261201T1200", "c/1/0000000007/20261201T1201"}
		require.Equal(t, Retained{Windows: closed, Markers: []string{"c/1/epochs"}, Unreachable: make([]bool, 3)}, last)
		for _, dir := range append(closed, "c/1/0000000007/20261201T1202") {
			w, err := catalog.ListWindow(t.Context(), opts.Store, dir)
			require.NoError(t, err)
			summary, err := w.Summarize(t.Context(), opts.Store)
			require.NoError(t, err)
			require.Equal(t, slices.Contains(closed, dir), summary.IsStored, dir)
		}
	})
}

// A crash or a repair can leave a window in both tiers.
func TestPartlyArchivedWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t, true)
		time.Sleep(2 * time.Hour)
		for offset := range int64(2) {
			fx.PutFrame(nil, fx.Section(0, segmenttest.Batch(offset, 1, 0, 5), offset, offset))
			runFor(t, New(fx.options(unwrapped)), 2*Interval)
			require.Empty(t, names(t, fx.Buckets[0], frame.Dir(cluster, broker)))
		}
		require.Equal(t, []int64{0, 1}, fx.offsets()[0])
	})
}

// The stale report of a replaced host must not become the broker's latest pins.
func TestOlderDaemonStoresNoPins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t, false)
		for zone := range fx.Buckets {
			fx.Put(zone, incarnation.ClaimName(cluster, broker, catalogtest.Incarnation+1), []byte("{}"))
		}
		fx.report.Pins = pinsFrom(0, 0, 0)
		runFor(t, New(fx.options(unwrapped)), 2*Interval)
		require.Empty(t, names(t, fx.Buckets[0], "c/pins"))
	})
}
