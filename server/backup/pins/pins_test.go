package pins

// Package gc tests the writes and the rollback guard by their effect on the records.

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/quorum"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
)

// leaderOf returns the pins of a broker that leads one partition.
func leaderOf(epoch int32) *framev1.PinSet {
	return &framev1.PinSet{Partitions: []*framev1.Pin{{TopicId: catalogtest.TopicID[:], LeaderEpoch: epoch}}}
}

func newKeeper(store catalog.Store, report *Report) *Keeper {
	return New(Options{ClusterID: catalogtest.Cluster, BrokerID: 1, Store: store, Retention: time.Hour, Report: func() Report { return *report }})
}

// Broker 2 has stored the pin of epoch 5.
func TestRead(t *testing.T) {
	for name, tc := range map[string]struct {
		report                  Report
		atOnce, afterSixMinutes error
	}{
		"the broker leads nothing":     {report: Report{Pins: &framev1.PinSet{}}},
		"the broker is a later leader": {report: Report{Pins: leaderOf(6)}},
		"no report":                    {atOnce: ErrUnconfirmed, afterSixMinutes: ErrUnconfirmed},
		"a stopped former leader":      {report: Report{Pins: leaderOf(4), Age: time.Minute}, atOnce: ErrUnconfirmed, afterSixMinutes: ErrUnconfirmed},
		"a live former leader":         {report: Report{Pins: leaderOf(4)}, atOnce: ErrUnconfirmed, afterSixMinutes: ErrRolledBack},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := catalogtest.New(t)
				for zone := range f.Buckets {
					f.Put(zone, "c/pins/2-0", catalog.MarshalChecksummed(leaderOf(5)))
				}
				k := newKeeper(f.Quorum(), &tc.report)
				for _, want := range []error{tc.atOnce, tc.afterSixMinutes} {
					reading := k.Read(t.Context())
					require.ErrorIs(t, reading.Err, want)
					require.Equal(t, want == nil, reading.Usable != nil)
					time.Sleep(6 * time.Minute)
				}
			})
		})
	}
}

// atomicOnly is a bucket that rejects each write that a crash could tear.
type atomicOnly struct{ backends.Bucket }

func (b atomicOnly) Create(ctx context.Context, name string) (backends.Writer, error) {
	if !backends.IsAtomicWrite(ctx) {
		return nil, backends.ErrDenied
	}
	return b.Bucket.Create(ctx, name)
}

// Pins that are torn in a quorum of buckets would count as corrupt, and stop a restore.
func TestPinsAreWrittenAtomically(t *testing.T) {
	f := catalogtest.New(t)
	for zone, bucket := range f.Buckets {
		f.Buckets[zone] = atomicOnly{bucket}
	}
	_, err := newKeeper(f.Quorum(), &Report{}).write(t.Context(), leaderOf(1), pinsWrite{}, catalog.DeletionExpiry{})
	require.NoError(t, err)
}

// Retired brokers' pins stay forever. Read one after the other, they would take longer than requestTimeout.
func TestPinsOfManyBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bucket := catalogtest.NewModeledBucket(latency.Standard)
		for id := int32(2); id <= 600; id++ {
			for _, sequence := range []int{0, 3600} {
				require.NoError(t, bucket.Store(fmt.Sprintf("c/pins/%d-%d", id, sequence), catalog.MarshalChecksummed(leaderOf(id))))
			}
		}
		store, err := quorum.New([]backends.Zone{{Name: "regional", Bucket: bucket}}, quorum.Relaxed)
		require.NoError(t, err)
		reading := newKeeper(store, &Report{Pins: &framev1.PinSet{}}).Read(t.Context())
		require.NoError(t, reading.Err)
		require.EqualValues(t, 600, reading.Usable.Latest.Of(catalogtest.TopicID, 0).GetLeaderEpoch())
	})
}

func TestACopyMayBeginOnlyOnceItsPinIsStored(t *testing.T) {
	f := catalogtest.New(t)
	own, begun, waiting := catalogtest.CopiedPin(1, 10), catalogtest.CopyPin(1, 1, 10), catalogtest.CopyPin(2, 1, 10)
	own.LacksCopySinceMs, waiting.Uploaded = new(own.GetReportedAtMs()-catalog.CopyDeadline.Milliseconds()), nil
	report := &framev1.PinSet{Partitions: []*framev1.Pin{own, begun, waiting}}
	k := newKeeper(f.Quorum(), &Report{})
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := k.write(canceled, report, pinsWrite{}, catalog.DeletionExpiry{})
	require.Error(t, err)
	require.Zero(t, k.Copies())

	_, err = k.write(t.Context(), report, pinsWrite{}, catalog.DeletionExpiry{})
	require.NoError(t, err)
	require.Equal(t, Copies{Pinned: [][]byte{waiting.GetTopicId()}, Overdue: []string{"orders-0"}}, k.Copies())

	_, err = k.write(t.Context(), &framev1.PinSet{}, pinsWrite{}, catalog.DeletionExpiry{})
	require.NoError(t, err)
	require.Zero(t, k.Copies(), "the broker no longer leads the partition")
}

// An isolated former leader still reports its copy.
func TestAReleasedCopyIsNoRollback(t *testing.T) {
	f := catalogtest.New(t)
	released := catalogtest.CopyPin(1, 1, 10)
	stored := &framev1.PinSet{DeletedTopics: []*framev1.DeletedTopic{{TopicId: released.GetTopicId()}}}
	for zone := range f.Buckets {
		f.Put(zone, "c/pins/2-0", catalog.MarshalChecksummed(stored))
	}
	k := newKeeper(f.Quorum(), &Report{Pins: &framev1.PinSet{Partitions: []*framev1.Pin{released}}})
	require.NoError(t, k.Read(t.Context()).Err)
}

func TestANewGroupIsStoredAtOnce(t *testing.T) {
	withGroups := func(groups ...*framev1.GroupOffsets) map[pinState]bool {
		report := leaderOf(1)
		report.Partitions[0].CommittedOffsets = &framev1.CommittedOffsets{Topics: []*framev1.TopicOffsets{{Groups: groups}}}
		return stateOf(report)
	}
	first := withGroups(&framev1.GroupOffsets{Group: "billing", Offsets: []int64{1}})
	require.NotEqual(t, withGroups(), first)
	require.Equal(t, first, withGroups(&framev1.GroupOffsets{Group: "billing", Offsets: []int64{2}}))
}
