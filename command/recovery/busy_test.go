package recovery

import (
	"context"
	"encoding/binary"
	"fmt"
	"iter"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/time/rate"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/internal/sleep"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/format/frame"
)

const (
	// networkBytesPerSecond is 10 Gbit/s.
	networkBytesPerSecond = 1.25e9
	// archiveRequestsPerSecond is the lower one of the documented limits of S3 and GCS.
	archiveRequestsPerSecond = 5000
)

// busyBackup is the backup of brokers that all repeat one busyMinute, with later offsets. It computes its objects when they are read.
// The offsets, brokers and partitions have varints of a constant length, so every repetition of an object has the same layout.
type busyBackup struct {
	*busyMinute
	brokers int32
	// topic is the one that a command recovers. The first hosts brokers each have one of its partitions, whose number is their ID. The
	// other topics have neither pins nor records, and the same offsets in every window.
	topic string
	hosts int32
	// hasAllTopics gives every topic its pins and its offsets.
	// They also have their records, except in the first oldMinutes, whose entries have earlier timestamps.
	hasAllTopics bool
	oldMinutes   int
	// minutes is the number of each broker's windows. They are all in the archive, or else all in the zonal buckets.
	minutes    int
	isArchived bool

	start time.Time
	// buckets has three zonal buckets, and then the archive.
	buckets []*busyBucket
	network *rate.Limiter
	// requests counts those for windows, in all buckets. throttled counts those beyond the archive's limit.
	requests, throttled atomic.Int64
	// recordBytes counts the bytes that were read beyond the indexes.
	recordBytes atomic.Int64
}

// open creates the buckets and the pins.
func (b *busyBackup) open(t *testing.T) (zones []backends.Zone) {
	b.start = time.Now().UTC().Truncate(time.Minute).Add(-time.Duration(b.minutes) * time.Minute)
	b.network = rate.NewLimiter(networkBytesPerSecond, 64<<20)
	for i := range 4 {
		bucket := &busyBucket{ModeledBucket: catalogtest.NewModeledBucket(latency.Express), backup: b, limit: rate.NewLimiter(rate.Inf, 0)}
		isArchive := i == 3
		if isArchive {
			bucket.Profile, bucket.limit = latency.Standard, rate.NewLimiter(archiveRequestsPerSecond, archiveRequestsPerSecond/10)
		} else {
			require.NoError(t, bucket.MarkComplete())
		}
		bucket.hasWindows = isArchive == b.isArchived
		b.buckets = append(b.buckets, bucket)
		zones = append(zones, backends.Zone{Name: fmt.Sprint(i), Bucket: bucket})
	}
	for broker := int32(1); broker <= b.brokers; broker++ {
		pins := catalog.MarshalChecksummed(b.pinsOf(broker))
		for _, bucket := range b.buckets[:3] {
			require.NoError(t, bucket.Store(fmt.Sprintf("c/pins/%d-0", broker), pins))
		}
	}
	return zones
}

func (b *busyBackup) window() *busyWindow {
	if b.isArchived {
		return b.archived
	}
	return b.zonal
}

func (b *busyBackup) pinsOf(broker int32) *framev1.PinSet {
	set := &framev1.PinSet{ReportedAtMs: time.Now().UnixMilli()}
	add := func(e *framev1.Entry, highWatermark int64) {
		set.Partitions = append(set.Partitions, &framev1.Pin{
			TopicId: e.GetTopicId(), Topic: e.GetTopic(), Partition: e.GetPartition(), BackedUp: true, ReportedAtMs: set.GetReportedAtMs(),
			LogStartOffset: firstBusyOffset, FirstRequiredOffset: firstBusyOffset, HighWatermark: highWatermark,
			Settings: &framev1.TopicSettings{},
		})
	}
	for _, group := range b.window().groups {
		if !b.isRepeated(group.GetLastEntry()) {
			continue
		}
		last := b.repeat(group.GetLastEntry(), broker, b.minutes-1)
		add(last, last.GetLastOffset()+1)
		if broker == 1 && group.GetLastEntry().GetTopic() != largeTopic {
			last.Partition = 0 // No broker has that ID, so the partition is empty.
			add(last, firstBusyOffset)
		}
	}
	return set
}

// isRepeated reports whether an entry of the busyMinute differs between the windows.
func (b *busyBackup) isRepeated(e *framev1.Entry) bool {
	return b.hasAllTopics || e.GetTopic() == b.topic
}

// repeat returns an entry of the busyMinute as it is in a broker's window.
func (b *busyBackup) repeat(e *framev1.Entry, broker int32, minute int) *framev1.Entry {
	shift := int64(minute) * b.offsetsOf(e.GetTopic())
	e = proto.CloneOf(e)
	e.BaseOffset += shift
	e.LastOffset += shift
	if minute < b.oldMinutes {
		e.MaxTimestampMs -= time.Hour.Milliseconds()
	}
	e.HighWatermark = new(e.GetHighWatermark() + shift)
	if e.GetTopic() != largeTopic && broker <= b.hosts {
		e.Partition = broker
	} else { // The broker has its own topic instead, whose name is as long.
		e.Topic = fmt.Sprintf("%.1s%0*d", e.GetTopic(), len(e.GetTopic())-1, broker)
		e.TopicId[0] = byte(broker)
	}
	return e
}

// summary returns the content of a window's summary.
func (b *busyBackup) summary(broker int32, minute int) []byte {
	var content []byte
	var repeated framev1.WindowSummary
	for i, group := range b.window().groups {
		if !b.isRepeated(group.GetLastEntry()) {
			content = append(content, b.window().encodedGroups[i]...)
			continue
		}
		last := b.repeat(group.GetLastEntry(), broker, minute)
		runs := slices.Clone(group.GetOffsetRuns())
		runs[0] += last.GetLastOffset() - group.GetLastEntry().GetLastOffset()
		repeated.Groups = append(repeated.Groups, &framev1.SectionGroup{
			LastEntry: last, OffsetRuns: runs,
			Durable: group.GetDurable(), Sections: group.GetSections(), Bytes: group.GetBytes(), AbsentFrom: group.GetAbsentFrom(),
		})
	}
	content = append(content, encode(&repeated)...) // Concatenated messages are one message.
	return binary.BigEndian.AppendUint32(content, backends.Checksum(content))
}

// head returns the header and the index of an object.
func (b *busyBackup) head(o *busyObject, broker int32, minute int) []byte {
	head := append(make([]byte, 0, len(o.head)), o.head[:frame.HeaderSize]...)
	head = append(head, encode(&framev1.FrameIndex{ClusterId: catalogtest.Cluster, BrokerId: broker, Incarnation: catalogtest.Incarnation})...)
	for i, e := range o.entries {
		if !b.isRepeated(e) {
			head = append(head, o.encodedEntries[i]...)
			continue
		}
		repeated := b.repeat(e, broker, minute)
		if minute >= b.oldMinutes {
			repeated.Crc32C = backends.Checksum(b.section(e.GetTopic(), repeated.GetBaseOffset(), repeated.GetLastOffset()))
		}
		head = append(head, encode(&framev1.FrameIndex{Entries: []*framev1.Entry{repeated}})...)
	}
	const indexChecksumAt, headerChecksumAt = 12, 28
	binary.BigEndian.PutUint32(head[indexChecksumAt:], backends.Checksum(head[frame.HeaderSize:]))
	binary.BigEndian.PutUint32(head[headerChecksumAt:], backends.Checksum(head[:headerChecksumAt]))
	return head
}

// busyBucket is one bucket of a busyBackup. The ModeledBucket has the objects outside the windows.
type busyBucket struct {
	*catalogtest.ModeledBucket
	backup     *busyBackup
	limit      *rate.Limiter
	hasWindows bool
}

// request waits for a response of some bytes.
func (b *busyBucket) request(ctx context.Context, bytes int) error {
	b.backup.requests.Add(1)
	if !b.limit.Allow() {
		b.backup.throttled.Add(1)
		return backends.ErrThrottled
	}
	now := time.Now()
	return sleep.For(ctx, b.backup.network.ReserveN(now, bytes).DelayFrom(now)+b.Profile.Get.Sample(nil, bytes))
}

// find returns the broker and the number of a window, if the bucket has it.
func (b *busyBucket) find(w frame.Window) (broker int32, minute int, exists bool) {
	minute = int(w.Start.Sub(b.backup.start) / time.Minute)
	return w.Broker, minute, b.hasWindows && !w.IsMerged() && minute >= 0 && minute < b.backup.minutes
}

func (b *busyBucket) Dirs(ctx context.Context, dir string) (dirs []string, _ error) {
	for broker := int32(1); broker <= b.backup.brokers && b.hasWindows; broker++ {
		brokerDir, incarnationDir := frame.Dir(catalogtest.Cluster, broker), frame.IncarnationDir(catalogtest.Cluster, broker, catalogtest.Incarnation)
		switch dir {
		case catalogtest.Cluster:
			dirs = append(dirs, brokerDir)
		case brokerDir:
			dirs = append(dirs, incarnationDir)
		case incarnationDir:
			for minute := range time.Duration(b.backup.minutes) {
				dirs = append(dirs, frame.WindowDir(catalogtest.Cluster, broker, catalogtest.Incarnation, b.backup.start.Add(minute*time.Minute)))
			}
		}
	}
	if dirs == nil {
		return b.ModeledBucket.Dirs(ctx, dir)
	}
	slices.Sort(dirs)
	for page := range slices.Chunk(dirs, 1000) {
		if err := sleep.For(ctx, b.Profile.Get.Sample(nil, listedBytes*len(page))); err != nil {
			return nil, err
		}
	}
	return dirs, nil
}

// listedBytes is the size of an object in the response to a listing.
const listedBytes = 250

func (b *busyBucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	_, window, err := frame.ParseWindow(dir)
	if err != nil {
		return b.ModeledBucket.List(ctx, dir)
	}
	return func(yield func(backends.Object, error) bool) {
		var objects []backends.Object
		if _, minute, exists := b.find(window); exists {
			objects = b.backup.window().list(dir)
			const openMinutes = 2
			if b.backup.isArchived || minute < b.backup.minutes-openMinutes {
				name := (&catalog.WindowListing{Dir: dir, Objects: objects}).SummaryName()
				objects = append(objects, backends.Object{Name: name, Size: b.backup.window().summaryBytes})
			}
		}
		if err := b.request(ctx, listedBytes*len(objects)); err != nil {
			yield(backends.Object{}, err)
			return
		}
		for _, o := range objects {
			if !yield(o, nil) {
				return
			}
		}
	}
}

func (b *busyBucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	_, window, err := frame.ParseWindow(path.Dir(name))
	if err != nil {
		return b.ModeledBucket.ReadAt(ctx, name, p, off)
	}
	if err := b.request(ctx, len(p)); err != nil {
		return err
	}
	broker, minute, exists := b.find(window)
	switch {
	case !exists:
		return backends.ErrNotFound
	case strings.Contains(name, "summary-"):
		copy(p, b.backup.summary(broker, minute))
		return nil
	}
	o := b.backup.window().object(name)
	if off+int64(len(p)) > o.size {
		return backends.ErrRange
	}
	if off < int64(len(o.head)) {
		copy(p, b.backup.head(o, broker, minute)[off:])
		return nil // The scan of an index does not use the sections that it reads ahead.
	}
	shift := int64(minute) * b.backup.offsetsOf(b.backup.topic)
	b.backup.fillSections(o, p, off, shift, func(topic string) bool { return b.backup.hasAllTopics || topic == b.backup.topic })
	b.backup.recordBytes.Add(int64(len(p)))
	return nil
}
