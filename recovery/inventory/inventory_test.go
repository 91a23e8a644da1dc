package inventory

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
)

const day = 24 * time.Hour

func readAllTopics(t *testing.T, f *catalogtest.Fixture) []Topic {
	topics, err := Read(t.Context(), catalog.New(catalogtest.Cluster, f.Quorum(), func(catalog.Partition) bool { return true }), day)
	require.NoError(t, err)
	return topics
}

// storeReport stores a report of a broker whose daemons have run for the given time, and returns the resulting pins.
func storeReport(
	t *testing.T, f *catalogtest.Fixture, broker int32, uptime time.Duration, report *framev1.PinSet, e catalog.DeletionExpiry,
) *catalog.Pins {
	pins, err := catalog.ReadPins(t.Context(), f.Quorum(), catalogtest.Cluster)
	require.NoError(t, err)
	update := pins.Update(broker, report, int64(uptime/time.Second), e)
	for zone := range f.Buckets {
		f.Put(zone, update.Name, update.Content)
	}
	pins, err = catalog.ReadPins(t.Context(), f.Quorum(), catalogtest.Cluster)
	require.NoError(t, err)
	return pins
}

// reportOf returns the current report of the leader of one of two partitions.
func reportOf(partition int32, highWatermark int64) *framev1.PinSet {
	now := time.Now().UnixMilli()
	return &framev1.PinSet{ReportedAtMs: now, Partitions: []*framev1.Pin{{
		TopicId: catalogtest.TopicID[:], Topic: catalogtest.Topic, Partition: partition, PartitionCount: 2,
		HighWatermark: highWatermark, BackedUp: true, ReportedAtMs: now,
	}}}
}

// Broker 2 is decommissioned just after a topic's deletion, so its pins of that topic stay forever. GC deletes the records.
func TestTopicExpiresAlthoughItsLeaderIsDecommissioned(t *testing.T) {
	deleted := &framev1.PinSet{DeletedTopics: []*framev1.DeletedTopic{{TopicId: catalogtest.TopicID[:]}}}
	erased := catalog.DeletionExpiry{MinAge: 2 * day, IsComplete: true}
	for name, firstReport := range map[string]*framev1.PinSet{"another broker remains": deleted, "a new broker replaces it": {}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := catalogtest.New(t)
				storeReport(t, f, 2, 0, reportOf(0, 5), erased)
				storeReport(t, f, 2, 2*day, deleted, erased)
				storeReport(t, f, 1, 0, firstReport, erased)
				for uptime := day; uptime < 6*day; uptime += day {
					storeReport(t, f, 1, uptime, &framev1.PinSet{}, erased)
					require.Empty(t, readAllTopics(t, f), uptime)
				}
			})
		})
	}
}

// Nothing has been uploaded for hours when a topic is created. One leader stores its pin before the other.
func TestNewTopicInAnIdleCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := catalogtest.New(t)
		storeReport(t, f, 1, 0, reportOf(0, 0), catalog.DeletionExpiry{})
		time.AfterFunc(10*time.Second, func() { storeReport(t, f, 2, 0, reportOf(1, 0), catalog.DeletionExpiry{}) })
		defer time.Sleep(time.Minute)
		require.False(t, readAllTopics(t, f)[0].looksIncomplete())
	})
}

// The asynchronous upload lags behind a new pin. With many brokers, some partition of a topic is always in that state.
func TestPartitionsAreCompleteAtDifferentReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := catalogtest.New(t)
		upload := func(partition int32, offset int64) {
			f.PutFrame(nil, f.Section(partition, catalogtest.Batch(0, offset), offset, offset+1))
		}
		upload(0, 0)
		storeReport(t, f, 1, 0, reportOf(0, 2), catalog.DeletionExpiry{})
		storeReport(t, f, 2, 0, reportOf(1, 2), catalog.DeletionExpiry{})
		start := time.Now()
		time.AfterFunc(500*time.Millisecond, func() {
			upload(1, 0)
			storeReport(t, f, 1, 0, reportOf(0, 4), catalog.DeletionExpiry{})
		})
		topic := readAllTopics(t, f)[0]
		require.False(t, topic.looksIncomplete())
		require.WithinDuration(t, start, topic.Logs[0].EvidenceTime, 0, "the later pin counts records that the log lacks")
	})
}

// putPins stores a broker's pins in all buckets.
func putPins(f *catalogtest.Fixture, broker int32, uptime time.Duration, set *framev1.PinSet) {
	for zone := range f.Buckets {
		f.Put(zone, fmt.Sprintf("c/pins/%d-%d", broker, int64(uptime/time.Second)), catalog.MarshalChecksummed(set))
	}
}

// logFrom returns the pins of a leader whose log ends at offset 22.
func logFrom(leaderEpoch int32, logStart int64) *framev1.PinSet {
	return &framev1.PinSet{Partitions: []*framev1.Pin{{
		TopicId: catalogtest.TopicID[:], Topic: catalogtest.Topic, LeaderEpoch: leaderEpoch, BackedUp: true,
		LogStartOffset: logStart, FirstRequiredOffset: logStart, HighWatermark: 22,
	}}}
}

// missingWithDeleted returns the missing offsets of the only log, including those that Kafka has deleted.
func missingWithDeleted(t *testing.T, f *catalogtest.Fixture) (missing storedlog.Ranges) {
	l := readAllTopics(t, f)[0].Logs[0]
	l.IncludeDeleted()
	for _, gap := range l.Plan().Missing {
		missing = append(missing, gap.Range)
	}
	return missing
}

// The leader changed a day ago. Broker 1's pins of that hour no longer have the partition, and broker 2's do not have it yet. The
// offsets below 10 had expired long before.
func TestExpiredRecordsAreNotMissingADayAfterALeaderChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := catalogtest.New(t)
		f.PutBatches(0, 12, 5, nil)
		putPins(f, 1, 0, logFrom(0, 10))
		putPins(f, 1, time.Hour, &framev1.PinSet{})
		putPins(f, 1, day, &framev1.PinSet{})
		putPins(f, 2, 0, &framev1.PinSet{})
		putPins(f, 2, time.Hour, logFrom(1, 10))
		putPins(f, 2, day-time.Minute, logFrom(1, 20))
		require.Equal(t, storedlog.Ranges{{First: 10, Last: 11}}, missingWithDeleted(t, f))
	})
}

// The buckets have the offsets from 12 on. A marker explains only the offsets that the latest pin shows as deleted.
func TestErasureMarkerOfALog(t *testing.T) {
	markerOf := func(offset int64) []byte {
		return catalog.MarshalChecksummed(&framev1.ErasureMarker{TopicId: catalogtest.TopicID[:], LogStartOffsets: []int64{offset}})
	}
	for name, test := range map[string]struct {
		logStart    int64
		markers     [][]byte
		wantMissing storedlog.Ranges
	}{
		"no marker":                   {20, nil, storedlog.Ranges{{First: 0, Last: 11}}},
		"the records were erased":     {20, [][]byte{markerOf(4), markerOf(12)}, nil},
		"later records are lost":      {20, [][]byte{markerOf(10)}, storedlog.Ranges{{First: 10, Last: 11}}},
		"the last marker is torn":     {20, [][]byte{markerOf(10), markerOf(12)[:5]}, storedlog.Ranges{{First: 10, Last: 11}}},
		"Kafka has the offsets again": {2, [][]byte{markerOf(12)}, storedlog.Ranges{{First: 2, Last: 11}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := catalogtest.New(t)
			f.PutBatches(0, 12, 5, nil)
			putPins(f, 1, 0, logFrom(0, test.logStart))
			for i, marker := range test.markers {
				f.Put(i, catalog.ErasureMarkerName(catalogtest.Cluster, catalogtest.TopicID, time.Unix(int64(i), 0)), marker)
			}
			require.Equal(t, test.wantMissing, missingWithDeleted(t, f), name)
		})
	}
}

// An erased topic has pins, but no records. Its marker hides it only while the pins list it as deleted.
func TestErasureMarkerOfADeletedTopic(t *testing.T) {
	for isDeleted, wantTopics := range map[bool]int{true: 0, false: 1} {
		synctest.Test(t, func(t *testing.T) {
			f := catalogtest.New(t)
			set := logFrom(0, 0)
			if isDeleted {
				set.DeletedTopics = []*framev1.DeletedTopic{{TopicId: catalogtest.TopicID[:]}}
			}
			putPins(f, 1, 0, set)
			require.Len(t, readAllTopics(t, f), 1)

			marker := catalog.MarshalChecksummed(&framev1.ErasureMarker{TopicId: catalogtest.TopicID[:], TopicDeleted: true})
			f.Put(0, catalog.ErasureMarkerName(catalogtest.Cluster, catalogtest.TopicID, time.Now()), marker)
			require.Len(t, readAllTopics(t, f), wantTopics)
		})
	}
}

func TestUnselectedTopicsOmitOnlyKafkasOwn(t *testing.T) {
	report := &framev1.PinSet{}
	for i, name := range []string{"__debezium-heartbeat", "__consumer_offsets", "__remote_log_metadata"} {
		id := catalog.TopicID{byte(i + 1)}
		report.Partitions = append(report.Partitions, &framev1.Pin{TopicId: id[:], Topic: name, PartitionCount: 1})
	}
	pins := storeReport(t, catalogtest.New(t), 1, 0, report, catalog.DeletionExpiry{})
	require.Equal(t, map[catalog.TopicID]string{{1}: "__debezium-heartbeat"}, UnselectedTopics(pins))
}
