package pins

// Package gc tests the writes by their effect on the records.

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/quorum"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/fork"
)

// leaderOf returns the pins of a broker that leads one partition.
func leaderOf(epoch int32) *framev1.PinSet {
	return &framev1.PinSet{Partitions: []*framev1.Pin{{TopicId: catalogtest.TopicID[:], LeaderEpoch: epoch}}}
}

func newKeeper(store catalog.Store, report *Report) *Keeper {
	return New(Options{ClusterID: catalogtest.Cluster, BrokerID: 1, Store: store, Retention: time.Hour, Report: func() Report { return *report }})
}

func TestRead(t *testing.T) {
	stored := &framev1.Mark{Offset: 10, Epoch: 1, AppendTimeMs: 1000}
	other := &framev1.Mark{Offset: 10, Epoch: 1, AppendTimeMs: 2000}
	withLog := func(found *framev1.Mark) *walbridgev1.BrokerProcess {
		return &walbridgev1.BrokerProcess{ReadsMarks: true, Applied: found, Found: []*framev1.Mark{found}}
	}
	for name, tc := range map[string]struct {
		process *walbridgev1.BrokerProcess
		pins    *framev1.PinSet
		want    error
	}{
		"the same history":       {process: withLog(stored), pins: &framev1.PinSet{Mark: stored}},
		"no pins are reported":   {process: withLog(stored), want: ErrUnconfirmed},
		"another history":        {process: withLog(other), pins: &framev1.PinSet{Mark: other}, want: ErrUnconfirmed},
		"the broker is behind":   {process: withLog(&framev1.Mark{Offset: 9}), pins: &framev1.PinSet{}, want: ErrUnconfirmed},
		"an agent without marks": {pins: &framev1.PinSet{}, want: ErrNoMark},
	} {
		t.Run(name, func(t *testing.T) {
			f := catalogtest.New(t)
			for zone := range f.Buckets {
				f.Put(zone, "c/pins/2-0", catalog.MarshalChecksummed(&framev1.PinSet{Mark: stored}))
			}
			k := newKeeper(f.Quorum(), &Report{Pins: tc.pins})
			k.opts.Fork = fork.NewDetector(catalogtest.Cluster, 1, nil, k.opts.Logger)
			k.opts.Fork.Observe(tc.process)
			reading := k.Read(t.Context())
			require.ErrorIs(t, reading.Err, tc.want)
			require.Equal(t, tc.want == nil, reading.Usable != nil)
		})
	}
}

// readCounter counts the objects that are fetched.
type readCounter struct {
	catalog.Store
	reads atomic.Int32
}

func (c *readCounter) ReadValid(ctx context.Context, name string, length int, off int64, valid func([]byte) error) ([]byte, error) {
	c.reads.Add(1)
	return c.Store.ReadValid(ctx, name, length, off, valid)
}

func TestWritesAndGCFetchEachObjectOnce(t *testing.T) {
	f := catalogtest.New(t)
	put := func(name string, epoch int32) {
		for zone := range f.Buckets {
			f.Put(zone, name, catalog.MarshalChecksummed(leaderOf(epoch)))
		}
	}
	put("c/pins/2-0", 4)
	put("c/pins/2-7200", 5)
	store := &readCounter{Store: f.Quorum()}
	k := newKeeper(store, &Report{Pins: &framev1.PinSet{}})
	latestEpoch := func() int32 { return k.Read(t.Context()).Usable.Latest.Of(catalogtest.TopicID, 0).GetLeaderEpoch() }
	require.EqualValues(t, 5, latestEpoch())
	require.EqualValues(t, 5, latestEpoch())
	require.EqualValues(t, 2, store.reads.Load())

	put("c/pins/2-7260", 6)
	require.EqualValues(t, 6, latestEpoch())
	_, err := k.write(t.Context(), &framev1.PinSet{}, pinsWrite{}, catalog.DeletionExpiry{})
	require.NoError(t, err)
	require.EqualValues(t, 3, store.reads.Load())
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

func TestChangedSettingsAreStoredAtOnce(t *testing.T) {
	withRetention := func(retention string, highWatermark int64) map[pinState]bool {
		report := leaderOf(1)
		report.Partitions[0].HighWatermark = highWatermark
		report.Partitions[0].Settings = &framev1.TopicSettings{Overrides: map[string]string{"retention.ms": retention, "segment.ms": "1"}}
		return stateOf(report)
	}
	require.Equal(t, withRetention("1", 0), withRetention("1", 10))
	require.NotEqual(t, withRetention("1", 0), withRetention("2", 0))
}
