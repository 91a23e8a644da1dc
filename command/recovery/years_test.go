package recovery

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/internal/sim"
	"github.com/walbridge/walbridge/internal/sleep"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/recovery/replay/replaytest"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/format/frame"
)

// TestTenYearsOfBackup measures the commands in virtual time, on a topic with 1 GB per year whose windows GC has merged. With -short,
// the backup is only days old.
//
// The benchmarks backup.ten_years* are the attributes of those names.
func TestTenYearsOfBackup(t *testing.T) {
	const day = 24 * time.Hour
	for name, largeTopicRetention := range map[string]time.Duration{
		"ten_years":                    0,
		"ten_years_beside_large_topic": time.Duration(sim.Size(3, 8*24)) * time.Hour,
	} {
		t.Run(name, func(t *testing.T) {
			var figures map[string]float64
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(replayStart))
				backup := &mergedBackup{t: t, age: time.Duration(sim.Size(5, 3650)) * day, largeTopicRetention: largeTopicRetention}
				backup.store()
				figures = backup.measure()
				time.Sleep(time.Hour) // Abandoned requests end.
			})
			for figure, value := range figures {
				t.Attr(name+"."+figure, fmt.Sprint(value))
			}
			require.Less(t, figures["restore_heap_mib"], 256.0)
			require.Less(t, figures["replay_heap_mib"], 256.0)
		})
	}
}

// mergedBackup is the backup of three brokers, in the layout that GC's policy leaves. It stores only the frames' indexes, and computes
// the record batches when they are read.
type mergedBackup struct {
	t   *testing.T
	age time.Duration
	// largeTopicRetention is how long another topic keeps the minutes too large to be merged. That topic's bytes are left out.
	largeTopicRetention time.Duration

	// buckets has three zonal buckets, and then the archive.
	buckets []computedBucket
	records int64
	// batches has a record batch of each size in use.
	batches map[int][]byte
}

const (
	mergedBrokers, partitionsPerBroker = 3, 7
	// mergedBytesPerMinute makes 1 GB in a year of three brokers.
	mergedBytesPerMinute = 634
	mergedBatchBytes     = 16 << 10
	zonalAge             = 64 * time.Minute
)

func (m *mergedBackup) store() {
	m.batches = map[int][]byte{}
	for i := range 4 {
		m.buckets = append(m.buckets, computedBucket{catalogtest.NewModeledBucket(latency.Profile{}), map[string]*computedObject{}})
		if i < 3 {
			require.NoError(m.t, m.buckets[i].MarkComplete())
		}
	}
	for broker := int32(1); broker <= mergedBrokers; broker++ {
		m.storeBroker(broker)
	}
	for _, b := range m.buckets {
		b.Profile = latency.Express
	}
	m.buckets[3].Profile = latency.Standard
}

// windowAt returns the window that has a broker's records of a minute now.
func (m *mergedBackup) windowAt(broker int32, minute time.Time) frame.Window {
	w := frame.Window{Broker: broker, Incarnation: catalogtest.Incarnation, Start: minute}
	for {
		parent, hasParent := w.Parent()
		if !hasParent || time.Since(parent.End()) < max(parent.Period.Duration(), m.largeTopicRetention) {
			return w
		}
		w = parent
	}
}

func (m *mergedBackup) storeBroker(broker int32) {
	now := time.Now().UTC().Truncate(time.Minute)
	var ends [partitionsPerBroker]int64
	for next := now.Add(-m.age).Truncate(24 * time.Hour); next.Before(now); {
		w := m.windowAt(broker, next)
		m.storeWindow(w, &ends)
		next = w.End()
	}
	set := &framev1.PinSet{ReportedAtMs: time.Now().UnixMilli()}
	for i, end := range ends {
		set.Partitions = append(set.Partitions, &framev1.Pin{
			TopicId: catalogtest.TopicID[:], Topic: catalogtest.Topic, Partition: (broker-1)*partitionsPerBroker + int32(i), BackedUp: true,
			HighWatermark: end, ReportedAtMs: set.GetReportedAtMs(),
		})
		m.records += end
	}
	for _, b := range m.buckets[:3] {
		require.NoError(m.t, b.Store(fmt.Sprintf("c/pins/%d-0", broker), catalog.MarshalChecksummed(set)))
	}
}

// storeWindow stores a window's objects and summary, and advances the partitions' end offsets. An archived window has one object with
// a section of each partition. A zonal one has an object of one section for each second.
func (m *mergedBackup) storeWindow(w frame.Window, ends *[partitionsPerBroker]int64) {
	buckets, objects, sectionsPerObject := m.buckets[3:], 1, partitionsPerBroker
	if time.Since(w.Start) <= zonalAge {
		buckets, objects, sectionsPerObject = m.buckets[:3], 60, 1
	}
	sectionBytes := mergedBytesPerMinute * int(w.Period.Duration()/time.Minute) / objects / sectionsPerObject
	batches := 1 + sectionBytes/mergedBatchBytes
	batch := m.batchOf(sectionBytes / batches)

	fixture := catalogtest.Fixture{Epochs: []*framev1.EpochStart{{}}}
	for i := range objects {
		object := &computedObject{batch: batch, batchesPerSection: batches}
		var sections []frame.Section
		for j := range sectionsPerObject {
			p := (i + j) % partitionsPerBroker
			object.baseOffsets = append(object.baseOffsets, ends[p])
			s := fixture.Section((w.Broker-1)*partitionsPerBroker+int32(p), object.section(j), ends[p], ends[p]+int64(batches)-1)
			s.Entry.SegmentBytes = 1 << 30
			sections = append(sections, s)
			ends[p] += int64(batches)
		}
		encoded, err := frame.Encode(frame.Identity{ClusterID: catalogtest.Cluster, BrokerID: w.Broker, Incarnation: w.Incarnation}, sections)
		require.NoError(m.t, err)
		object.head = bytes.Clone(encoded.Bytes[:encoded.Header.IndexEnd()])
		name := w.Dir(catalogtest.Cluster) + "/" + ulid.MustNew(ulid.Timestamp(w.Start)+uint64(i), nil).String()
		for _, b := range buckets {
			b.objects[name] = object
			require.NoError(m.t, b.Store(name, []byte{0}))
		}
	}

	var targets []backends.Bucket
	for _, b := range buckets {
		targets = append(targets, b)
	}
	storeSummary(m.t, readerOf(m.t, buckets[0]), w.Dir(catalogtest.Cluster), targets)
}

// batchOf returns a record batch of about the given size.
func (m *mergedBackup) batchOf(size int) []byte {
	const overhead = 70
	if m.batches[size] == nil {
		m.batches[size] = encodeBatchAt(0, time.Now(), strings.Repeat("x", max(size-overhead, 1)))
	}
	return m.batches[size]
}

// measure returns the seconds that each command takes, and the heap of those that copy records.
func (m *mergedBackup) measure() map[string]float64 {
	var zones []backends.Zone
	for i, b := range m.buckets {
		zones = append(zones, backends.Zone{Name: fmt.Sprint(i), Bucket: b})
	}
	figures := map[string]float64{}
	run := func(name string, job *Job, command func()) {
		useZones(job, zones)
		start := time.Now()
		figures[name+"_heap_mib"] = peakHeapMiB(m.t, command)
		figures[name+"_s"] = time.Since(start).Seconds()
	}

	verify := newReplayScene(m.t, "")
	run("verify", &verify.job, func() {
		listing, err := verify.job.List(m.t.Context(), false)
		require.NoError(m.t, err)
		require.True(m.t, listing.Topics[0].Complete)
	})

	restore := newScene(m.t)
	restore.pin = nil
	restore.losePartitions(partitionsPerBroker)
	run("restore", &restore.job, func() {
		ok, output := restore.restore()
		require.True(m.t, ok, output)
	})

	replay := newReplayScene(m.t, "")
	discardRecords(m.t, replay.cluster)
	run("replay", &replay.job, func() {
		report, err := replay.job.Replay(m.t.Context(), replay.ReplayOptions)
		require.NoError(m.t, err)
		require.True(m.t, report.OK)
		var records int64
		for _, p := range report.Replay.Partitions {
			records += p.Records
		}
		require.Equal(m.t, m.records, records)
	})
	return figures
}

// discardRecords makes a cluster store only the headers of the produced batches, because it shares the command's heap.
func discardRecords(t *testing.T, cluster *kfake.Cluster) {
	cluster.ControlKey(kmsg.Produce.Int16(), func(request kmsg.Request) (kmsg.Response, error, bool) {
		for _, topic := range request.(*kmsg.ProduceRequest).Topics {
			for i, p := range topic.Partitions {
				var batch kmsg.RecordBatch
				require.NoError(t, batch.ReadFrom(p.Records))
				batch.Records = nil
				topic.Partitions[i].Records = replaytest.Encode(batch)
			}
		}
		return nil, nil, false
	})
}

// peakHeapMiB returns by how much a command raises the live heap, which it measures every two seconds. Each sample stops the virtual
// time for a whole collection. The runtime's own figure would also count everything that is allocated during a collection.
func peakHeapMiB(t *testing.T, command func()) (peak float64) {
	before := liveHeapMiB()
	ctx, cancel := context.WithCancel(t.Context())
	var sampler sync.WaitGroup
	defer sampler.Wait()
	defer cancel()
	sampler.Go(func() {
		for sleep.For(ctx, 2*time.Second) == nil {
			synctest.Wait()
			peak = max(peak, liveHeapMiB()-before)
		}
	})
	command()
	return peak
}

// computedObject is a frame whose sections repeat one record batch, with consecutive offsets.
type computedObject struct {
	// head has the frame's header and index.
	head              []byte
	batch             []byte
	batchesPerSection int
	baseOffsets       []int64
}

func (o *computedObject) sectionBytes() int64 { return int64(len(o.batch) * o.batchesPerSection) }
func (o *computedObject) size() int64 {
	return int64(len(o.head)) + int64(len(o.baseOffsets))*o.sectionBytes()
}

func (o *computedObject) section(i int) []byte {
	return repeatBatch(o.batch, o.baseOffsets[i], o.batchesPerSection)
}

// readAt fills p with bytes that the object has.
func (o *computedObject) readAt(p []byte, off int64) {
	for len(p) > 0 {
		var n int
		if dataOffset := off - int64(len(o.head)); dataOffset < 0 {
			n = copy(p, o.head[off:])
		} else {
			n = copy(p, o.section(int(dataOffset / o.sectionBytes()))[dataOffset%o.sectionBytes():])
		}
		p = p[n:]
		off += int64(n)
	}
}

// computedBucket has a placeholder of one byte for each computed object.
type computedBucket struct {
	*catalogtest.ModeledBucket
	objects map[string]*computedObject
}

func (b computedBucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	return func(yield func(backends.Object, error) bool) {
		for o, err := range b.ModeledBucket.List(ctx, dir) {
			if computed := b.objects[o.Name]; computed != nil {
				o.Size = computed.size()
			}
			if !yield(o, err) {
				return
			}
		}
	}
}

func (b computedBucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	o := b.objects[name]
	if _, _, err := frame.ParseName(name); err != nil {
		return b.ModeledBucket.ReadAt(ctx, name, p, off)
	}
	// The placeholder gives the request its latency. A missing object transfers no bytes.
	if err := b.ModeledBucket.ReadAt(ctx, name, make([]byte, 1), 0); err != nil {
		return err
	}
	if err := sleep.For(ctx, time.Duration(float64(b.Profile.Get.PerMB)*float64(len(p))/1e6)); err != nil {
		return err
	}
	if off+int64(len(p)) > o.size() {
		return backends.ErrRange
	}
	o.readAt(p, off)
	return nil
}
