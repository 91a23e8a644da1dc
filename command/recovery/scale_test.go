package recovery

import (
	"fmt"
	"path"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/time/rate"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/internal/sim"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/format/frame"
)

const (
	// busyBytesPerSecond is the rate of a broker in KIP-1176.
	busyBytesPerSecond = 30e6
	// producedBytesPerSecond is about the benchmark backup.replay_mb_per_second/none-1000B.
	producedBytesPerSecond = 250e6
	minutesPerDay          = 24 * 60
)

// recoveryCase is a command on the backup of busy brokers.
type recoveryCase struct {
	name    string
	command func(*testing.T, *busyBackup, func(*Job))
	// passes is how often the command reads the topic's records.
	passes int
	topic  string
	// partitions is the number of each broker's large partitions.
	partitions     int
	brokers, hosts int32
	days           int
	// sampleMinutes is the largest number of each broker's windows that is simulated.
	sampleMinutes int
	hasArchive    bool
}

var recoveryCases = []recoveryCase{
	{"small_replay_s/1_partition", replayBusy, 2, smallTopic, 1, 3, 3, 8, 1440, true},
	{"small_replay_s", replayBusy, 2, smallTopic, 100, 3, 3, 8, 1440, true},
	{"small_restore_s", restoreBusy, 1, smallTopic, 100, 3, 1, 8, 2880, true},
	{"small_replay_s/without_archive", replayBusy, 2, smallTopic, 100, 3, 3, 8, 48, false},
	{"small_restore_s/without_archive", restoreBusy, 1, smallTopic, 100, 3, 1, 8, 144, false},
	{"kip_small_replay_s", replayBusy, 2, smallTopic, 100, 90, 12, 7, 160, true},
	{"kip_tb_replay_s", replayBusy, 2, mediumTopic, 100, 90, 90, 7, 20, true},
	{"kip_verify_s", verifyBusy, 0, "", 100, 90, 90, 7, 160, true},
	{"small_replay_s/1000_partitions", replayBusy, 2, smallTopic, 1000, 3, 3, 8, 480, true},
	{"small_replay_s/10000_partitions", replayBusy, 2, smallTopic, 10_000, 3, 3, 8, 160, true},
}

// TestBusyBrokers measures the commands in virtual time, in which only the buckets, the network and the target cluster take time. The
// results are extrapolated from samples. The benchmarks scale.* are the attributes of those names.
//
// With -short, the brokers have a tenth of the rate, and the samples are too small for a meaningful time.
func TestBusyBrokers(t *testing.T) {
	var minute *busyMinute
	for _, c := range recoveryCases {
		if testing.Short() && strings.Contains(c.name, "/") {
			continue
		}
		if testing.Short() {
			c.partitions, c.brokers, c.hosts, c.sampleMinutes = 10, min(c.brokers, 2), min(c.hosts, 2), 16
		}
		t.Run(c.name, func(t *testing.T) {
			if minute == nil || minute.partitions != c.partitions {
				synctest.Test(t, func(t *testing.T) {
					minute = newBusyMinute(t, c.partitions, sim.Size(busyBytesPerSecond/10, busyBytesPerSecond))
				})
			}
			c.measure(t, minute)
		})
	}
}

// measure extends the line through two samples to the whole backup.
func (c recoveryCase) measure(t *testing.T, minute *busyMinute) {
	shortMinutes := c.sampleMinutes / 4
	short := c.run(t, c.backupOf(minute, c.brokers, shortMinutes, c.hasArchive))
	long := c.run(t, c.backupOf(minute, c.brokers, c.sampleMinutes, c.hasArchive))
	t.Logf("an archived minute has %d objects; the samples are %+v and %+v", len(minute.archived.objects), short, long)
	perMinute := func(short, long float64) float64 { return (long - short) / float64(c.sampleMinutes-shortMinutes) }
	remainingMinutes := float64(c.days*minutesPerDay - c.sampleMinutes)
	secondsPerMinute := perMinute(short.seconds, long.seconds)
	var lastHour float64
	if c.hasArchive {
		requestsPerMinute := perMinute(float64(short.requests), float64(long.requests))
		// A window takes a listing and its summary. In each pass, a window with the topic takes a listing, the indexes of one or two
		// objects, and its sections. A large index takes two reads. In the other cases, the partition outgrows its neighbors' share of
		// the compactor's buffer, so it is in several objects.
		if c.topic != mediumTopic && c.partitions <= 100 {
			require.LessOrEqual(t, requestsPerMinute, float64(2*int(c.brokers)+7*c.passes*int(c.hosts)))
		}
		// The short sample hides some of its requests within its fixed time.
		secondsPerMinute = max(secondsPerMinute, requestsPerMinute/quorum.RegionalReadsPerSecond)
		lastHour = c.lastHourSeconds(t, minute)
		t.Attr(c.name+".floor", fmt.Sprint(c.floor(minute)))
	}
	t.Attr(c.name, fmt.Sprint(long.seconds+remainingMinutes*secondsPerMinute+lastHour))
	t.Attr(c.name+".heap_mib", fmt.Sprint(long.peakMiB+remainingMinutes*perMinute(short.indexMiB, long.indexMiB)))
}

// lastHourSeconds returns the time for the windows that are not archived yet. It scales up one sample with its fixed time, which makes
// it an overestimate. It omits the brokers without the topic.
func (c recoveryCase) lastHourSeconds(t *testing.T, minute *busyMinute) float64 {
	brokers, minutes := min(c.brokers, 3), sim.Size(3, 8)
	if c.passes == 0 {
		brokers, minutes = min(c.brokers, 6), sim.Size(3, int(zonalAge.Minutes()))
	}
	backup := c.backupOf(minute, brokers, minutes, false)
	return c.run(t, backup).seconds * zonalAge.Minutes() / float64(minutes) * float64(c.hosts) / float64(backup.hosts)
}

func (c recoveryCase) backupOf(minute *busyMinute, brokers int32, minutes int, isArchived bool) *busyBackup {
	return &busyBackup{
		busyMinute: minute, brokers: brokers, hosts: min(c.hosts, brokers), topic: c.topic, hasAllTopics: c.topic == "",
		minutes: minutes, isArchived: isArchived,
	}
}

// floor returns the seconds for one request per window, and one more in each pass if the window has the topic. If the transfer of the
// records takes longer, it returns that time.
func (c recoveryCase) floor(minute *busyMinute) float64 {
	minutes := float64(c.days * minutesPerDay)
	requests := minutes * float64(int(c.brokers)+c.passes*int(c.hosts))
	bytes := minutes * float64(int(c.hosts)*uploadsPerMinute*len(minute.batches[c.topic]))
	transfer := bytes / networkBytesPerSecond
	if c.passes == 2 {
		transfer += bytes / producedBytesPerSecond
	}
	return max(requests/archiveRequestsPerSecond, transfer)
}

// sample is the result of one command.
type sample struct {
	seconds  float64
	requests int64
	// peakMiB is the highest live heap, and indexMiB the live heap once all windows are indexed.
	peakMiB, indexMiB float64
}

func (c recoveryCase) run(t *testing.T, backup *busyBackup) (s sample) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(replayStart))
		zones := backup.open(t)
		if !c.hasArchive {
			zones = zones[:3]
		}
		before, start := liveHeapMiB(), time.Now()
		var indexed sync.Once
		configure := func(job *Job) {
			useZones(job, zones)
			job.Progress = func(line func() string) (stop func()) {
				return func() {
					if strings.Contains(line(), "indexed") {
						indexed.Do(func() { s.indexMiB = liveHeapMiB() - before })
					}
				}
			}
		}
		s.peakMiB = max(peakHeapMiB(t, func() { c.command(t, backup, configure) }), s.indexMiB)
		s.seconds, s.requests = time.Since(start).Seconds(), backup.requests.Load()
		require.Zero(t, backup.throttled.Load())
		time.Sleep(time.Hour) // Abandoned requests end.
	})
	return s
}

// useZones makes a job read three zonal buckets, and the archive if there is a fourth bucket.
func useZones(job *Job, zones []backends.Zone) {
	job.Config.ClusterID = catalogtest.Cluster
	if len(zones) > 3 {
		job.Config.Archive = "archive"
	}
	job.Open = func(requested []config.Zone) []backends.Zone { return zones[:len(requested)] }
}

func verifyBusy(t *testing.T, backup *busyBackup, configure func(*Job)) {
	s := newReplayScene(t, "")
	configure(&s.job)
	listing, err := s.job.List(t.Context(), false)
	require.NoError(t, err)
	topics, err := listing.Verify()
	require.NoError(t, err)
	require.GreaterOrEqual(t, topics, 2+int(backup.brokers))
}

func restoreBusy(t *testing.T, backup *busyBackup, configure func(*Job)) {
	s := newScene(t)
	configure(&s.job)
	lost := partition(backup.topic, -1, 1)
	lost.Partition, lost.topicID = 1, catalog.TopicID(busyTopicID(backup.topic))
	s.pin, s.cluster.partitions = nil, []partitionState{lost}
	report, err := s.job.Restore(t.Context(), s.RestoreOptions)
	require.NoError(t, err)
	require.True(t, report.OK, "%+v", report)
	require.EqualValues(t, firstBusyOffset+backup.minutes*uploadsPerMinute, report.Partitions[0].Next)
}

// newBusyScene has a cluster that discards the records, at a limited rate.
func newBusyScene(t *testing.T, configure func(*Job)) *replayScene {
	s := newReplayScene(t, "")
	configure(&s.job)
	discardRecords(t, s.cluster)
	connect, limit := s.Connect, producedBytes{rate.NewLimiter(producedBytesPerSecond, 128<<20)}
	limit.AllowN(time.Now(), limit.Burst())
	s.Connect = func(opts ...kgo.Opt) (*kgo.Client, error) { return connect(append(opts, kgo.WithHooks(limit))...) }
	return s
}

func replayBusy(t *testing.T, backup *busyBackup, configure func(*Job)) {
	s := newBusyScene(t, configure)
	s.Topic, s.ToTopic = backup.topic, backup.topic
	report, err := s.job.Replay(t.Context(), s.ReplayOptions)
	require.NoError(t, err)
	require.True(t, report.OK, "%+v", report)
	require.EqualValues(t, int(backup.hosts)*backup.minutes*uploadsPerMinute, report.Replay.total().Records)
}

// producedBytes limits the rate of the requests to a cluster.
type producedBytes struct{ *rate.Limiter }

func (p producedBytes) OnBrokerWrite(_ kgo.BrokerMetadata, _ int16, bytes int, _, _ time.Duration, _ error) {
	time.Sleep(p.ReserveN(time.Now(), bytes).Delay())
}

// TestManyPartitions measures the bytes that a restore and an export read for each byte that they write. The backup has 80 MB in batches
// of 4 KB and frames of 1 MB, and no archive. With -short, it has a twentieth of the data and of the partitions.
func TestManyPartitions(t *testing.T) {
	share := sim.Size(20, 1)
	for name, partitions := range map[string]int{"/1_partition": 1, "": 4000 / share, "/10000_partitions": 10_000 / share} {
		var ratio float64
		synctest.Test(t, func(t *testing.T) {
			bucket, bytes := storeManyPartitions(t, partitions, 80/share)
			s := newScene(t)
			s.job.Config.Zones, s.job.Config.Quorum = make([]config.Zone, 1), 1
			useZones(&s.job, []backends.Zone{{Name: "only", Bucket: bucket}})
			s.pin = nil
			s.losePartitions(partitions)
			for _, command := range []func() (*Report, error){
				func() (*Report, error) { return s.job.Restore(t.Context(), s.RestoreOptions) },
				func() (*Report, error) {
					all := Selection{Topic: catalogtest.Topic, Partition: -1}
					return s.job.Export(t.Context(), ExportOptions{Selection: all, StartOffset: -1, EndOffset: storedlog.MaxOffset, Dir: t.TempDir()})
				},
			} {
				bucket.BytesRead.Store(0)
				report, err := command()
				require.NoError(t, err)
				require.True(t, report.OK)
				require.Len(t, report.Partitions, partitions)
				ratio = max(ratio, float64(bucket.BytesRead.Load())/float64(bytes))
			}
			time.Sleep(time.Hour) // Abandoned requests end.
		})
		t.Attr("restore_read_ratio"+name, fmt.Sprint(ratio))
		require.Less(t, ratio, 1.2, "%d partitions", partitions)
	}
}

// losePartitions makes the first partitions of the default topic those of the lost broker.
func (s *scene) losePartitions(count int) {
	s.cluster.partitions = nil
	for id := range int32(count) {
		p := partition(catalogtest.Topic, -1, 1)
		p.Partition = id
		s.cluster.partitions = append(s.cluster.partitions, p)
	}
}

// storeManyPartitions returns a bucket with one summarized window and its pins, and the size of the records.
func storeManyPartitions(t *testing.T, partitions, frames int) (_ *catalogtest.ModeledBucket, bytes int) {
	const batchesPerFrame = 250
	bucket := catalogtest.NewModeledBucket(latency.Express)
	require.NoError(t, bucket.MarkComplete())
	leader := catalogtest.Fixture{Epochs: []*framev1.EpochStart{{}}}
	batch := encodeBatchAt(0, time.Now(), strings.Repeat("x", 4000-batchOverhead))
	dir := frame.WindowDir(catalogtest.Cluster, 1, catalogtest.Incarnation, time.Now())
	for i := range frames {
		var sections []frame.Section
		for n := i * batchesPerFrame; n < (i+1)*batchesPerFrame; n++ {
			offset := int64(n / partitions)
			s := leader.Section(int32(n%partitions), repeatBatch(batch, offset, 1), offset, offset)
			s.Entry.SegmentBytes = 1 << 30
			sections = append(sections, s)
		}
		f, err := frame.Encode(frame.Identity{ClusterID: catalogtest.Cluster, BrokerID: 1, Incarnation: catalogtest.Incarnation}, sections)
		require.NoError(t, err)
		require.NoError(t, bucket.Store(path.Join(dir, ulid.MustNew(ulid.Now()+uint64(i), nil).String()), f.Bytes))
	}
	storeSummary(t, readerOf(t, bucket), dir, []backends.Bucket{bucket})

	set := &framev1.PinSet{ReportedAtMs: time.Now().UnixMilli()}
	for id := range int32(partitions) {
		set.Partitions = append(set.Partitions, &framev1.Pin{
			TopicId: catalogtest.TopicID[:], Topic: catalogtest.Topic, Partition: id, BackedUp: true,
			HighWatermark: int64(frames * batchesPerFrame / partitions), ReportedAtMs: set.GetReportedAtMs(),
		})
	}
	require.NoError(t, bucket.Store("c/pins/1-0", catalog.MarshalChecksummed(set)))
	return bucket, frames * batchesPerFrame * len(batch)
}

// readerOf returns a store with one bucket.
func readerOf(t *testing.T, bucket backends.Bucket) catalog.Store {
	store, err := quorum.New([]backends.Zone{{Name: "only", Bucket: bucket}}, quorum.Relaxed)
	require.NoError(t, err)
	return store
}

func liveHeapMiB() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // This one empties the pools.
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc) / (1 << 20)
}
