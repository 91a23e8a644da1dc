package gc_test

import (
	"context"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/internal/sim"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/backup/archive"
	"github.com/walbridge/walbridge/server/backup/audit"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/backup/compact"
	"github.com/walbridge/walbridge/server/backup/gc"
	"github.com/walbridge/walbridge/server/backup/pins"
	"github.com/walbridge/walbridge/server/backup/repair"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

const (
	cluster, broker = catalogtest.Cluster, catalogtest.Broker
	// defaultOpenTime is the daemon's MaxOpenTime with default settings.
	defaultOpenTime = 190 * time.Second
)

// TestSteadyState runs GC, the compactor and repair of one broker for ten days, on three S3 Express buckets and an archive. With
// -short, a day lasts an hour, and every request takes 24 times as long, so that GC is as busy as in ten real days.
//
// The windows of a busy broker stay minutes, and those of a quiet broker merge. The benchmarks backup.gc_dollars_per_month,
// backup.check_dollars_per_month, backup.check_requests_per_month and backup.gc_merging_dollars_per_month are the attributes of those names.
func TestSteadyState(t *testing.T) {
	t.Run("busy", func(t *testing.T) {
		collection, check := runSteadyState(t, 0)
		t.Attr("gc_dollars_per_month", fmt.Sprint(collection.dollars))
		t.Attr("check_dollars_per_month", fmt.Sprint(check.dollars))
		t.Attr("check_requests_per_month", fmt.Sprint(check.requests))
		require.Less(t, collection.dollars+check.dollars, 12.0)
	})
	t.Run("quiet", func(t *testing.T) {
		collection, _ := runSteadyState(t, 32<<20)
		t.Attr("gc_merging_dollars_per_month", fmt.Sprint(collection.dollars))
	})
}

// runSteadyState returns the requests of a month at the last day's rate: those of GC and repair, and those of the daily check.
func runSteadyState(t *testing.T, mergeBelowBytes int64) (collection, check usage) {
	scale := sim.Size(24, 1)
	days := sim.Size(12, 10) // An hour is then a large part of a day, so the steady state begins later.
	var daily []usage
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, scale)
		w.mergeBelowBytes = mergeBelowBytes
		stop := w.startDaemon()
		defer func() { stop() }()
		var checks sync.WaitGroup
		defer checks.Wait()
		for minute := 1; minute <= days*w.day; minute++ {
			w.write(minute - 1)
			time.Sleep(time.Minute)
			if minute%10 == 0 && mergeBelowBytes == 0 {
				w.checkWindows(minute)
			}
			if minute%(w.day/2) == 0 && minute < (days-3)*w.day { // The requests of the last days are only GC's.
				store := w.store
				checks.Go(func() { w.checkBackup(store) })
			}
			if minute == 5*w.day/2 || minute == 11*w.day/2 {
				stop()
				stop = w.startDaemon()
			}
			if minute%w.day == 0 {
				daily = append(daily, w.takeUsage())
				status := w.collector.Status()
				t.Logf("day %d: %+v; lag %v", len(daily), daily[len(daily)-1], status.Lag)
				require.NoError(t, status.WindowErr)
				require.NoError(t, status.HaltErr)
			}
		}
		require.Less(t, w.collector.Status().Lag, 15*time.Minute)
		stop()
		if mergeBelowBytes == 0 {
			require.Greater(t, w.deletedWindows, w.day, "too few windows were due")
			t.Logf("the latest deletion came %v after its window was due", w.lateness)
		} else {
			require.Less(t, w.collector.Status().Windows, 4*60, "the minutes have not merged")
		}
		w.checkRecords(days * w.day)
		w.takeUsage()
		w.checkBackup(w.store)
		check = w.takeUsage()
	})
	if t.Failed() {
		return usage{}, usage{}
	}
	before, last := daily[len(daily)-2], daily[len(daily)-1]
	require.Less(t, float64(last.requests), 1.05*float64(before.requests), "the requests per day still grow")
	return last.perMonth(scale), check.perMonth(scale)
}

// checkBackup runs the daemon's check once. It must find no gap, although GC moves and deletes windows meanwhile.
func (w *world) checkBackup(store catalog.Store) {
	auditor := audit.New(audit.Options{ClusterID: cluster, BrokerID: broker, Store: store, Report: func() audit.Report {
		pins := &walbridgev1.RetentionPins{Partitions: w.pins.Load().GetPartitions()}
		return audit.Report{Pins: pins, Progress: &walbridgev1.AgentReport{Partitions: 1}}
	}})
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { auditor.Run(ctx) })
	for auditor.Status().GetChecked() == nil && auditor.Status().GetError() == "" {
		time.Sleep(time.Second)
	}
	assert.Empty(w.t, auditor.Status().GetError())
	assert.Nil(w.t, auditor.Request())
}

// kafkaLog is a partition that gets one record in each minute of its life. All times are in minutes, and a record's offset is the
// minute in which it was written.
type kafkaLog struct {
	catalog.Partition
	recordBytes      int
	created, deleted int
	// Kafka deletes whole segments, retention after their end. The segments of different partitions end at different times.
	retention, segment int
}

// never is later than the end of the test.
const never = 1 << 30

// removedAt returns when Kafka deletes the record with an offset.
func (l *kafkaLog) removedAt(offset int) int {
	phase := 7 * int(l.ID) % l.segment
	segmentEnd := (offset+phase)/l.segment*l.segment + l.segment - phase
	return min(segmentEnd+l.retention, l.deleted)
}

// logStart returns the first offset that Kafka has in a minute.
func (l *kafkaLog) logStart(minute int) int {
	start := max(minute-l.retention-l.segment, l.created)
	for start < min(minute, l.deleted) && l.removedAt(start) <= minute {
		start++
	}
	return start
}

// world is a broker with its logs, its daemon and its buckets.
type world struct {
	t *testing.T
	// day is the length of a day in minutes. It is also the daemon's retention.
	day   int
	start time.Time
	logs  map[catalog.Partition]*kafkaLog
	// buckets has three zonal buckets, and then the archive.
	buckets []*catalogtest.ModeledBucket
	zones   []backends.Zone
	pins    atomic.Pointer[framev1.PinSet]

	mergeBelowBytes int64
	incarnation     uint32
	collector       *gc.Collector
	store           catalog.Store

	// windows has the windows that existed at the last check, each with the minute in which its last record expires.
	windows        map[string]int
	deletedWindows int
	lateness       time.Duration
}

func newWorld(t *testing.T, scale int) *world {
	day := 24 * 60 / scale
	w := &world{t: t, day: day, start: time.Now(), logs: map[catalog.Partition]*kafkaLog{}, windows: map[string]int{}}
	for _, name := range []string{"a", "b", "c"} {
		bucket := catalogtest.NewModeledBucket(latency.Express.Scaled(scale))
		require.NoError(t, bucket.MarkComplete())
		w.buckets = append(w.buckets, bucket)
		w.zones = append(w.zones, backends.Zone{Name: name, Bucket: bucket})
	}
	w.buckets = append(w.buckets, catalogtest.NewModeledBucket(latency.Standard.Scaled(scale)))

	addTopic := func(name string, partitions int32, l kafkaLog) {
		l.segment = day / 24
		l.Topic = name
		copy(l.TopicID[:], name)
		for id := range partitions {
			l.ID = id
			w.logs[l.Partition] = new(l)
		}
	}
	addTopic("orders", 3, kafkaLog{recordBytes: 1000, deleted: never, retention: 7 * day})
	addTopic("metrics", 1, kafkaLog{recordBytes: 200, deleted: never, retention: day})
	// The deletion of this topic makes the compaction of all its windows worthwhile at once.
	addTopic("import", 1, kafkaLog{recordBytes: 20_000, created: day, deleted: 2 * day, retention: never})
	// These topics are too small for a compaction, so their deletions must be listed until the windows expire.
	for i := range 40 {
		addTopic(fmt.Sprint("job-", i), 1, kafkaLog{recordBytes: 10, created: i * day / 4, deleted: i*day/4 + day/12, retention: never})
	}
	return w
}

// startDaemon starts GC and repair with a new incarnation.
func (w *world) startDaemon() (stop func()) {
	w.incarnation++
	for _, b := range w.buckets[:len(w.zones)] {
		require.NoError(w.t, b.Store(incarnation.ClaimName(cluster, broker, w.incarnation), []byte("{}")))
	}
	archiveZone := &backends.Zone{Name: "archive", Bucket: w.buckets[len(w.zones)]}
	zones, err := quorum.New(w.zones, quorum.Options{})
	require.NoError(w.t, err)
	regional, err := quorum.New([]backends.Zone{*archiveZone}, quorum.Relaxed)
	require.NoError(w.t, err)
	logger := slog.New(slog.NewTextHandler(w.t.Output(), nil))
	compactor, err := compact.New(w.zones, "a", archiveZone)
	require.NoError(w.t, err)
	repairer, err := repair.New(repair.Options{
		Zones: w.zones, ClusterID: cluster, WriteTimeout: 10 * time.Second, MaxOpenTime: defaultOpenTime, Logger: logger,
	})
	require.NoError(w.t, err)
	zonal := zones.Strict(cluster)
	w.store = &archive.TieredBucket{Bucket: zonal, Archive: regional}
	w.collector = gc.NewScaled(gc.Options{
		ClusterID: cluster, BrokerID: broker, Zones: w.zones, Archive: archiveZone, Zonal: zonal, Store: w.store, Quorum: 2,
		Compactor: checkedCompactor{compactor, w}, Clock: incarnation.NewClock(time.Now()), Incarnation: w.incarnation,
		Retention: time.Duration(w.day) * time.Minute, MaxOpenTime: defaultOpenTime, Logger: logger,
		Report:     func() pins.Report { return pins.Report{Pins: w.pins.Load(), LiveBrokers: []int32{broker}} },
		OnRetained: func(r gc.Retained) { repairer.Submit(repair.Plan(r)) },
	}, 24*time.Hour, w.mergeBelowBytes)

	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	running.Go(func() { w.collector.Run(ctx) })
	running.Go(func() { repairer.Run(ctx) })
	running.Go(func() { repairer.RunRebuilds(ctx) })
	return func() {
		cancel()
		running.Wait()
		time.Sleep(10 * time.Second) // The daemon is down, and its abandoned requests end.
	}
}

// write stores the records of a minute, and reports the pins.
func (w *world) write(minute int) {
	dueMinute := 0
	report := &framev1.PinSet{}
	var sections []frame.Section
	for _, l := range w.logs {
		if minute >= l.deleted && minute < l.deleted+w.day {
			report.DeletedTopics = append(report.DeletedTopics, &framev1.DeletedTopic{TopicId: l.TopicID[:]})
		}
		if minute < l.created || minute >= l.deleted {
			continue
		}
		offset, logStart := int64(minute), int64(l.logStart(minute))
		batch := segmenttest.BatchOf(make([]byte, l.recordBytes), offset, 1, 0, 5)
		sections = append(sections, frame.Section{Chunks: [][]byte{batch}, Entry: &framev1.Entry{
			TopicId: l.TopicID[:], Topic: l.Topic, Partition: l.ID, SegmentId: l.TopicID[:], LogDirId: l.TopicID[:], Restorable: true,
			Lineage: []*framev1.EpochStart{{}}, BaseOffset: offset, LastOffset: offset, SegmentBytes: 1 << 30,
			Length: uint32(len(batch)), Crc32C: backends.Checksum(batch),
		}})
		report.Partitions = append(report.Partitions, &framev1.Pin{
			TopicId: l.TopicID[:], Topic: l.Topic, Partition: l.ID, BackedUp: true,
			LogStartOffset: logStart, FirstRequiredOffset: logStart, HighWatermark: offset + 1,
			Uploaded: &framev1.UploadedRange{EndOffset: offset, LocalLogStartOffset: logStart}, // The newest record is in flight.
		})
		dueMinute = max(dueMinute, l.removedAt(minute)+w.day)
	}
	w.pins.Store(report)

	encoded, err := frame.Encode(frame.Identity{ClusterID: cluster, BrokerID: broker, Incarnation: w.incarnation}, sections)
	require.NoError(w.t, err)
	id := frame.ObjectID{Broker: broker, Incarnation: w.incarnation, ULID: ulid.MustNew(ulid.Timestamp(time.Now()), ulid.DefaultEntropy())}
	for zone := range w.zones {
		isMissed := minute%100 == zone // Repair copies the object.
		if !isMissed {
			require.NoError(w.t, w.buckets[zone].Store(id.Name(cluster), encoded.Bytes))
		}
	}
	w.windows[path.Dir(id.Name(cluster))] = dueMinute
}

// checkWindows checks that each window exists until it is due, and not much longer.
func (w *world) checkWindows(minute int) {
	// A window may exist for two hours after its last record has expired. The shortened day of -short allows half of that day.
	maxLateness := min(2*time.Hour, time.Duration(w.day)*time.Minute/2)
	for dir, dueMinute := range w.windows {
		lateness := time.Duration(minute-dueMinute) * time.Minute
		// The zonal buckets come first, because a window moves from them to the archive.
		exists := slices.ContainsFunc(w.buckets, func(b *catalogtest.ModeledBucket) bool { return b.Has(dir) })
		switch {
		case exists && lateness > maxLateness:
			w.t.Fatalf("%s still exists %v after it was due; GC's status is %+v", dir, lateness, w.collector.Status())
		case !exists && lateness < 0:
			w.t.Fatalf("%s was deleted %v early", dir, -lateness)
		case !exists:
			w.deletedWindows++
			w.lateness = max(w.lateness, lateness)
			delete(w.windows, dir)
		}
	}
}

// checkedCompactor fails the test if a rewrite drops a record that is within its retention.
type checkedCompactor struct {
	gc.Compactor
	w *world
}

func (c checkedCompactor) Compact(ctx context.Context, sources compact.Sources, dir string, keep func(*framev1.Entry) bool) ([]string, error) {
	return c.Compactor.Compact(ctx, sources, dir, func(e *framev1.Entry) bool {
		dueMinute := c.w.logs[catalog.PartitionOf(e)].removedAt(int(e.GetLastOffset())) + c.w.day
		isRequired := time.Since(c.w.start) < time.Duration(dueMinute)*time.Minute
		assert.True(c.w.t, keep(e) || !isRequired, "a compaction drops offset %d of %s early", e.GetLastOffset(), e.GetTopic())
		return keep(e)
	})
}

// checkRecords checks that the buckets have every record that Kafka had a day ago, and that the large deleted topic is erased.
func (w *world) checkRecords(minute int) {
	stored := map[catalog.Partition]storedlog.Ranges{}
	c := catalog.New(cluster, w.store, func(catalog.Partition) bool { return true })
	require.NoError(w.t, c.Read(w.t.Context()))
	for _, l := range c.Logs() {
		stored[l.Partition] = l.Stored()
	}
	for partition, l := range w.logs {
		required := storedlog.Range{First: int64(l.logStart(minute - w.day)), Last: int64(min(minute, l.deleted)) - 1}
		if required.First <= required.Last {
			require.Empty(w.t, stored[partition].Gaps(required), partition)
		}
		if l.Topic == "import" {
			require.Empty(w.t, stored[partition])
		}
	}
}

// usage is the number and the price of the requests to all buckets.
type usage struct {
	requests int64
	dollars  float64
}

// perMonth extrapolates the usage of a day that is shortened by a factor.
func (u usage) perMonth(scale int) usage {
	factor := 730.0 / 24 * float64(scale)
	return usage{requests: int64(float64(u.requests) * factor), dollars: u.dollars * factor}
}

// takeUsage returns the usage since its last call, at the list prices of S3 Express and S3 Standard, which bill a LIST as a PUT.
func (w *world) takeUsage() usage {
	var u usage
	for i, b := range w.buckets {
		dollarsPerPut, dollarsPerGet := 0.00113e-3, 0.00003e-3
		if i == len(w.zones) {
			dollarsPerPut, dollarsPerGet = 0.005e-3, 0.0004e-3
		}
		puts := b.Lists.Swap(0) + b.Puts.Swap(0)
		gets := b.Gets.Swap(0)
		u.requests += puts + gets
		u.dollars += float64(puts)*dollarsPerPut + float64(gets)*dollarsPerGet
	}
	return u
}
