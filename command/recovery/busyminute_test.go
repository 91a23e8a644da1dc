package recovery

import (
	"bytes"
	"context"
	"encoding/binary"
	"iter"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/latency"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/recovery/replay/replaytest"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/compact"
	"github.com/walbridge/walbridge/server/format/frame"
)

// A busy broker has one partition of a small topic, one of a medium topic, and any number of a large topic.
const smallTopic, mediumTopic, largeTopic = "small", "medium", "large"

const (
	// uploadsPerMinute is that of the asynchronous backup. Each upload has one batch of each of at most maxUploadedPartitions of the large topic,
	// and of the other topics.
	uploadsPerMinute, maxUploadedPartitions = 240, 1000
	// busyFrameBytes is the size from which an upload takes another frame.
	busyFrameBytes = 4 << 20
	// smallBatchBytes make 3 GB in a week of 12 brokers, and mediumBatchBytes 1 TB in a week of 90.
	smallBatchBytes, mediumBatchBytes = 100, 4600
	batchOverhead                     = 70
	firstBusyOffset                   = 1 << 28
)

// busyMinute is one window of a busy broker, as it is uploaded and as the real compactor archives it.
type busyMinute struct {
	// partitions is the number of the large topic's partitions.
	partitions int
	// batches has the batch of one record that each topic repeats.
	batches         map[string][]byte
	zonal, archived *busyWindow
}

func newBusyMinute(t *testing.T, partitions, bytesPerSecond int) *busyMinute {
	uploadBytes := bytesPerSecond * 60 / uploadsPerMinute
	uploaded := min(partitions, maxUploadedPartitions)
	m := &busyMinute{partitions: partitions, batches: map[string][]byte{}, zonal: &busyWindow{}}
	for topic, size := range map[string]int{smallTopic: smallBatchBytes, mediumTopic: mediumBatchBytes, largeTopic: uploadBytes / uploaded} {
		m.batches[topic] = encodeBatchAt(0, replayStart, strings.Repeat("x", size-batchOverhead))
	}
	for upload := range uploadsPerMinute {
		sections := []frame.Section{m.uploadOf(smallTopic, 1, upload), m.uploadOf(mediumTopic, 1, upload)}
		for n := upload * uploaded; n < (upload+1)*uploaded; n++ {
			sections = append(sections, m.uploadOf(largeTopic, n%partitions, n/partitions))
		}
		frames := make([][]frame.Section, 1+uploadBytes/busyFrameBytes)
		for i, s := range sections {
			frames[i%len(frames)] = append(frames[i%len(frames)], s)
		}
		for _, sections := range frames {
			f, err := frame.Encode(frame.Identity{ClusterID: catalogtest.Cluster, BrokerID: 1, Incarnation: catalogtest.Incarnation}, sections)
			require.NoError(t, err)
			require.NoError(t, m.zonal.add(f.Bytes))
		}
	}
	m.archive(t)
	return m
}

// offsetsOf returns the number of records that each partition of a topic gets in the minute.
func (m *busyMinute) offsetsOf(topic string) int64 {
	if topic == largeTopic {
		return int64(uploadsPerMinute * min(m.partitions, maxUploadedPartitions) / m.partitions)
	}
	return uploadsPerMinute
}

func busyTopicID(topic string) []byte { return bytes.Repeat([]byte{topic[0]}, 16) }

// uploadOf returns the n-th section of a partition.
func (m *busyMinute) uploadOf(topic string, partition, n int) frame.Section {
	offset := int64(firstBusyOffset + n)
	leader := catalogtest.Fixture{Epochs: []*framev1.EpochStart{{StartOffset: firstBusyOffset}}, LogStart: firstBusyOffset, HighWatermark: new(offset + 1)}
	s := leader.Section(int32(partition), m.section(topic, offset, offset), offset, offset)
	s.Entry.Topic, s.Entry.TopicId, s.Entry.SegmentBytes = topic, busyTopicID(topic), 1<<30
	return s
}

// section returns the batches of some offsets.
func (m *busyMinute) section(topic string, first, last int64) []byte {
	return repeatBatch(m.batches[topic], first, int(last-first+1))
}

func encodeBatchAt(offset int64, timestamp time.Time, value string) []byte {
	return replaytest.Encode(kmsg.RecordBatch{
		FirstOffset: offset, FirstTimestamp: timestamp.UnixMilli(), MaxTimestamp: timestamp.UnixMilli(), NumRecords: 1,
		Records: replaytest.Record(kmsg.Record{Value: []byte(value)}),
	})
}

// repeatBatch returns copies of a batch of one record, with consecutive offsets.
func repeatBatch(batch []byte, firstOffset int64, count int) []byte {
	batches := bytes.Repeat(batch, count)
	for n := range count {
		binary.BigEndian.PutUint64(batches[n*len(batch):], uint64(firstOffset+int64(n))) // The batch's CRC omits the offset.
	}
	return batches
}

// fillSections sets those bytes of a read at off that belong to the sections of some topics, whose offsets it shifts.
func (m *busyMinute) fillSections(o *busyObject, p []byte, off, shift int64, hasTopic func(string) bool) {
	for _, e := range o.entries {
		start := int64(e.GetPosition())
		if start < off+int64(len(p)) && start+int64(e.GetLength()) > off && hasTopic(e.GetTopic()) {
			section := m.section(e.GetTopic(), e.GetBaseOffset()+shift, e.GetLastOffset()+shift)
			copy(p[max(start-off, 0):], section[max(off-start, 0):])
		}
	}
}

// archive runs the compactor, and summarizes the window before and after.
func (m *busyMinute) archive(t *testing.T) {
	dir := frame.WindowDir(catalogtest.Cluster, 1, catalogtest.Incarnation, replayStart)
	m.archived = &busyWindow{}
	zones := []backends.Zone{{Name: "zonal", Bucket: m.bucketOf(m.zonal)}}
	compactor, err := compact.New(zones, "", &backends.Zone{Name: "archive", Bucket: archivingBucket{m.bucketOf(m.archived)}})
	require.NoError(t, err)
	_, err = compactor.Compact(t.Context(), compact.Sources{Objects: m.zonal.list(dir)}, dir, func(*framev1.Entry) bool { return true })
	require.NoError(t, err)

	for _, w := range []*busyWindow{m.zonal, m.archived} {
		summary, err := (&catalog.WindowListing{Dir: dir, Objects: w.list(dir)}).Summarize(t.Context(), readerOf(t, m.bucketOf(w)))
		require.NoError(t, err)
		require.True(t, summary.IsExact)
		w.groups, w.summaryBytes = summary.Groups, int64(len(summary.Marshal()))
		for _, group := range w.groups {
			w.encodedGroups = append(w.encodedGroups, encode(&framev1.WindowSummary{Groups: []*framev1.SectionGroup{group}}))
		}
	}
}

func encode(m proto.Message) []byte {
	encoded, _ := proto.Marshal(m) // The topics' names are valid UTF-8.
	return encoded
}

// busyWindow has the indexes and the summary of a window.
type busyWindow struct {
	objects []*busyObject
	groups  []*framev1.SectionGroup
	// encodedGroups has each group as a summary of its own.
	encodedGroups [][]byte
	summaryBytes  int64
}

// busyObject is an object of one frame, without its sections.
type busyObject struct {
	size int64
	// head has the header and the index.
	head    []byte
	entries []*framev1.Entry
	// encodedEntries has each entry as an index of its own.
	encodedEntries [][]byte
}

func (w *busyWindow) add(content []byte) error {
	header, err := frame.DecodeHeader(content)
	if err != nil {
		return err
	}
	o := &busyObject{size: header.Size(), head: bytes.Clone(content[:header.IndexEnd()])}
	f, err := frame.DecodeIndex(o.head)
	if err != nil {
		return err
	}
	o.entries = f.Index.GetEntries()
	for _, e := range o.entries {
		o.encodedEntries = append(o.encodedEntries, encode(&framev1.FrameIndex{Entries: []*framev1.Entry{e}}))
	}
	w.objects = append(w.objects, o)
	return nil
}

// list returns the objects as they are in a directory. The milliseconds in a name are the object's position.
func (w *busyWindow) list(dir string) (objects []backends.Object) {
	_, window, _ := frame.ParseWindow(dir)
	for i, o := range w.objects {
		name := dir + "/" + ulid.MustNew(ulid.Timestamp(window.Start)+uint64(i), nil).String()
		objects = append(objects, backends.Object{Name: name, Size: o.size, DurableSize: o.size})
	}
	return objects
}

func (w *busyWindow) object(name string) *busyObject {
	return w.objects[ulid.MustParse(path.Base(name)).Time()%uint64(time.Minute.Milliseconds())]
}

// minuteBucket has one window of a busyMinute, with all of its records.
type minuteBucket struct {
	backends.Bucket
	minute *busyMinute
	window *busyWindow
}

func (m *busyMinute) bucketOf(w *busyWindow) minuteBucket {
	return minuteBucket{catalogtest.NewModeledBucket(latency.Profile{}), m, w}
}

func (b minuteBucket) List(_ context.Context, dir string) iter.Seq2[backends.Object, error] {
	return func(yield func(backends.Object, error) bool) {
		for _, o := range b.window.list(dir) {
			if !yield(o, nil) {
				return
			}
		}
	}
}

func (b minuteBucket) ReadAt(_ context.Context, name string, p []byte, off int64) error {
	return b.read(b.window.object(name), p, off)
}

func (b minuteBucket) read(o *busyObject, p []byte, off int64) error {
	if off+int64(len(p)) > o.size {
		return backends.ErrRange
	}
	copy(p, o.head[min(off, int64(len(o.head))):])
	b.minute.fillSections(o, p, off, 0, func(string) bool { return true })
	return nil
}

// archivingBucket adds the compactor's objects to its window. The compactor reads each one back, which proves that it can be computed.
type archivingBucket struct{ minuteBucket }

func (b archivingBucket) Create(context.Context, string) (backends.Writer, error) {
	return archivingWriter{b.window}, nil
}

func (b archivingBucket) ReadAt(_ context.Context, _ string, p []byte, off int64) error {
	return b.read(b.window.objects[len(b.window.objects)-1], p, off)
}

type archivingWriter struct{ window *busyWindow }

func (w archivingWriter) Append(_ context.Context, p []byte, _ uint32) error { return w.window.add(p) }
func (archivingWriter) Close(context.Context) error                          { return nil }
