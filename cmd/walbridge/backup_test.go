package main

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/file/filetest"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/recovery/replay/replaytest"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/groupstore"
	"github.com/walbridge/walbridge/server/backup/groupstore/groupstoretest"
	"github.com/walbridge/walbridge/server/format/frame"
)

const fixtureCluster = "MkU3OEVBNTcwNTJENDM2Qg"

// backupFixture is the backup of a cluster in three directories and an archive. The cluster stopped two hours ago, so no command
// waits for its uploads. After keepRunning, its pins are current.
type backupFixture struct {
	t               *testing.T
	config, archive string
	zones           []string
	stopped         time.Time
	pins            *framev1.PinSet
	// groups is the snapshot of the groups, or nil.
	groups *framev1.GroupSnapshotPart
	// batches has the stored record batches.
	batches [][]byte
	// pinsSequence is the sequence number of the next pins object.
	pinsSequence int
}

func newBackupFixture(t *testing.T) *backupFixture {
	b := &backupFixture{t: t, archive: filetest.Dir(t), stopped: time.Now().Add(-2 * time.Hour), pins: &framev1.PinSet{}}
	text := "archive: file://" + b.archive + "\nzones:\n"
	for _, name := range []string{"a", "b", "c"} {
		dir := filetest.Dir(t)
		b.zones = append(b.zones, dir)
		text += fmt.Sprintf("  - {name: %s, url: file://%s}\n", name, dir)
	}
	b.config = writeFile(t, text)
	return b
}

// addPartition returns the pin of a new partition.
func (b *backupFixture) addPartition(topic string, partition int32) *framev1.Pin {
	id := sha256.Sum256([]byte(topic))
	pin := &framev1.Pin{TopicId: id[:16], Topic: topic, Partition: partition, BackedUp: true, ReportedAtMs: b.stopped.UnixMilli()}
	b.pins.Partitions = append(b.pins.Partitions, pin)
	return pin
}

// store appends a batch to a pin's log, and writes it to the buckets. age is the time from then until the cluster stopped.
func (b *backupFixture) store(buckets []string, pin *framev1.Pin, count int32, age time.Duration) (name string) {
	var records []byte
	for i := range count {
		records = append(records, replaytest.Record(kmsg.Record{OffsetDelta: i, Value: make([]byte, 100)})...)
	}
	produced := b.stopped.Add(-age)
	batch := replaytest.Compress(kgo.NoCompression(), records, count)
	batch.FirstOffset = pin.HighWatermark
	batch.PartitionLeaderEpoch = pin.LeaderEpoch
	batch.FirstTimestamp = produced.UnixMilli()
	batch.MaxTimestamp = produced.UnixMilli()
	encoded := replaytest.Encode(batch)
	b.batches = append(b.batches, encoded)
	pin.HighWatermark += int64(count)

	entry := &framev1.Entry{
		TopicId: pin.TopicId, Topic: pin.Topic, Partition: pin.Partition, SegmentId: pin.TopicId, LogDirId: pin.TopicId, Restorable: true,
		LeaderEpoch: pin.LeaderEpoch, Lineage: []*framev1.EpochStart{{Epoch: pin.LeaderEpoch}}, SegmentBytes: 1 << 30,
		BaseOffset: batch.FirstOffset, LastOffset: pin.HighWatermark - 1, MaxTimestampMs: batch.MaxTimestamp,
		Length: uint32(len(encoded)), Crc32C: backends.Checksum(encoded),
	}
	writer := frame.Identity{ClusterID: fixtureCluster, BrokerID: 1, Incarnation: 1}
	object, err := frame.Encode(writer, []frame.Section{{Entry: entry, Chunks: [][]byte{encoded}}})
	require.NoError(b.t, err)
	name = frame.ObjectID{Broker: 1, Incarnation: 1, ULID: ulid.MustNewDefault(produced)}.Name(fixtureCluster)
	writeObject(b.t, buckets, name, object.Bytes)
	return name
}

// describe gives a pin's topic its settings, and the offsets of the group "billing".
func (b *backupFixture) describe(pin *framev1.Pin, overrides map[string]string, offsets ...int64) {
	pin.Settings = &framev1.TopicSettings{ReplicationFactor: 3, Overrides: overrides, OffsetsPartitions: 1}
	if b.groups == nil {
		b.pins.TopicDefaults = map[string]string{"min.insync.replicas": "1"}
		b.groups = &framev1.GroupSnapshotPart{Coverage: &framev1.SnapshotCoverage{
			EndedAtMs: b.stopped.UnixMilli(), OffsetsPartitions: 1, LeaderEpochs: map[int32]int32{0: 0},
		}}
		coordinator := b.addPartition("__consumer_offsets", 0)
		coordinator.BackedUp, coordinator.PartitionCount = false, 1
	}
	b.groups.Groups = append(b.groups.Groups, groupstoretest.Group("billing", [16]byte(pin.TopicId), offsets...))
	b.groups.Coverage.TopicIds = append(b.groups.Coverage.TopicIds, pin.TopicId)
}

// keepRunning makes the pins current. The pin set's own time stays unset, so that still no command waits.
func (b *backupFixture) keepRunning() {
	for _, pin := range b.pins.Partitions {
		pin.ReportedAtMs = time.Now().UnixMilli()
	}
}

// storePins stores the current pins, and the snapshot of the groups.
func (b *backupFixture) storePins() {
	writeObject(b.t, b.zones, fmt.Sprint(fixtureCluster, "/pins/1-", b.pinsSequence), catalog.MarshalChecksummed(b.pins))
	b.pinsSequence++
	if b.groups != nil {
		id := groupstore.ID{Broker: 1, StartedAtMs: b.stopped.UnixMilli()}
		writeObject(b.t, b.zones, id.PartName(fixtureCluster, 0), catalog.MarshalChecksummed(b.groups))
	}
}

// startTarget starts an empty cluster with Kafka's default retention, and returns its address.
func startTarget(t *testing.T) string {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(3))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	return cluster.ListenAddrs()[0]
}

// guideAccidents prepares the backup for each section of the manual that has a transcript.
var guideAccidents = map[string]func(*backupFixture){
	"Check the backup": func(b *backupFixture) {
		orders := b.addPartition("orders", 0)
		b.store(b.zones, orders, 500, time.Hour)
		b.store(b.zones, orders, 500, 0)
		b.keepRunning()
	},
	"Accept a lasting gap": func(b *backupFixture) {
		orders := b.addPartition("orders", 0)
		b.store(nil, orders, 40, time.Hour)
		b.store(b.zones, orders, 500, 0)
		orders.Uploaded = &framev1.UploadedRange{LocalLogStartOffset: 40}
		b.keepRunning()
	},
	"verify fails": func(b *backupFixture) {
		orders := b.addPartition("orders", 0)
		b.store(b.zones, orders, 500, time.Hour)
		b.store(b.zones, orders, 500, 0)
		payments := b.addPartition("payments", 0)
		b.store(nil, payments, 100, time.Hour)
		b.store(b.zones, payments, 200, 0)
		b.keepRunning()
	},
	"A topic is deleted": func(b *backupFixture) {
		orders := b.addPartition("orders", 0)
		b.store(b.zones, orders, 500, time.Hour)
		b.store(b.zones, b.addPartition("orders", 1), 480, time.Hour)
		b.describe(orders, map[string]string{"retention.ms": "-1"}, 400, 450)
		b.pins.DeletedTopics = []*framev1.DeletedTopic{{TopicId: orders.TopicId}}
	},
	"The cluster is lost": func(b *backupFixture) {
		orders, payments := b.addPartition("orders", 0), b.addPartition("payments", 0)
		b.store(b.zones, orders, 500, time.Hour)
		b.store([]string{b.archive}, payments, 300, 7*24*time.Hour)
		b.describe(orders, map[string]string{"max.message.bytes": "2000000"}, 400)
		b.describe(payments, map[string]string{"retention.ms": "-1"}, 300)
		orders.LogStartOffset, orders.FirstRequiredOffset = 100, 100
		b.pins.TopicDefaults["min.insync.replicas"] = "2"
	},
	"A group is reset or deleted": func(b *backupFixture) {
		orders := b.addPartition("orders", 0)
		orders.PartitionCount = 2
		b.describe(orders, nil, 400, 450)
	},
	"Records are deleted": func(b *backupFixture) {
		orders := b.addPartition("orders", 0)
		b.store(b.zones, orders, 500, time.Hour)
		orders.LogStartOffset, orders.FirstRequiredOffset = 400, 400
	},
	"A log is truncated": func(b *backupFixture) {
		orders := b.addPartition("orders", 0)
		orders.LeaderEpoch = 5
		b.store(b.zones, orders, 500, time.Hour)
		b.storePins()
		orders.LeaderEpoch, orders.HighWatermark = 6, 0
		b.store(b.zones, orders, 600, 0)
	},
}

// TestRecoveryGuide runs the manual's transcripts of the backup commands. It ignores times and alignment, and "..." stands for omitted lines.
func TestRecoveryGuide(t *testing.T) {
	block := regexp.MustCompile("(?s)```text\n\\$ (walbridge .*?)```")
	times := regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+Z|\w+ ago`)
	normalize := func(text string) string {
		return strings.Join(strings.Fields(times.ReplaceAllString(text, "TIME")), " ")
	}
	var tested []string
	var pages string
	for _, path := range []string{"guides/backup.md", "guides/replay.md", "runbook.md"} {
		pages += readFile(t, "../../docs/"+path)
	}
	for section := range strings.SplitSeq(pages, "\n#") {
		title, _, _ := strings.Cut(strings.TrimLeft(section, "# "), "\n")
		blocks := block.FindAllStringSubmatch(section, -1)
		if len(blocks) == 0 {
			continue
		}
		tested = append(tested, title)
		t.Run(title, func(t *testing.T) {
			b := newBackupFixture(t)
			guideAccidents[title](b)
			b.storePins()
			const documentedAddress = "broker-1:9092"
			address := startTarget(t)
			documentedBuckets := strings.NewReplacer("file://"+b.zones[0], "s3://a", "file://"+b.zones[1], "s3://b", "file://"+b.zones[2], "s3://c",
				"file://"+b.archive, "s3://archive")
			for _, match := range blocks {
				for transcript := range strings.SplitSeq(strings.ReplaceAll(match[1], documentedAddress, address), "\n$ ") {
					command, want, _ := strings.Cut(transcript, "\n")
					_, stdout, stderr := walbridge(t, append(strings.Fields(command)[1:], "--config", b.config)...)
					stdout, stderr = documentedBuckets.Replace(stdout), documentedBuckets.Replace(stderr)
					pattern := strings.ReplaceAll(regexp.QuoteMeta(normalize(want)), `\.\.\.`, ".*")
					require.Regexp(t, "^"+pattern+"$", normalize(stdout+stderr), "%s\n%s%s", command, stdout, stderr)
				}
			}
		})
	}
	require.ElementsMatch(t, slices.Collect(maps.Keys(guideAccidents)), tested)
}
