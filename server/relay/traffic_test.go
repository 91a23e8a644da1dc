package relay

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/cost"
	"github.com/walbridge/walbridge/server/cost/costmodel"
	"github.com/walbridge/walbridge/server/relay/health"
)

// The saving in the status and in the metrics is the price of this usage.
func TestUsageIsNetOfPointersAndReads(t *testing.T) {
	r := Relay{opts: Options{Zones: []backends.Zone{{Name: "a"}, {Name: "b"}}}}
	md := &metadata{rack: "a", racks: map[int32]string{2: "b", 3: "a"}}
	serve := func(follower int32, pointerBytes uint64, topic *walbridgev1.ServedTopic) {
		r.recordServed(md, []*walbridgev1.FollowerTraffic{{
			BrokerId: follower, State: &walbridgev1.FollowerState{}, PointerBytes: pointerBytes, Topics: []*walbridgev1.ServedTopic{topic},
		}})
	}
	serve(2, 30, &walbridgev1.ServedTopic{InlineBytes: map[string]uint64{"read_failed": 500}})
	require.Zero(t, r.sampleUsage().usage[cost.CrossZone], "pointers whose reads failed avoid nothing")

	serve(2, 20, &walbridgev1.ServedTopic{StoredBytes: 1000, DirectBytes: 7000})
	serve(3, 20, &walbridgev1.ServedTopic{StoredBytes: 1000}) // This follower is in the leader's zone.
	r.stats.addRequest("a", 100)
	r.stats.addRequest("b", 200)
	want := cost.Usage{cost.CrossZone: -950, cost.Reads: 2, cost.Read: 300, cost.BucketCrossZone: 200}
	require.Equal(t, want, r.sampleUsage().usage)
	require.EqualValues(t, 8500, r.traffic.total().replicated())
}

// An old failure must leave the verdict, and a long-running daemon must not accumulate samples.
func TestFlowKeepsOnlyTheLatestSamples(t *testing.T) {
	f := &flow{bytes: counters{}}
	for i := range uint64(2 * health.MaxSamples) {
		f.addStored(i)
		f.endSample()
	}
	require.Len(t, f.samples, health.MaxSamples)
	require.EqualValues(t, health.MaxSamples, f.samples[0].Relayed)
}

// The agent abandons a read after 300 ms without a heartbeat, so the first read after an idle period must start them at once.
func TestReadStartsFrequentHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := Relay{responseDue: make(chan struct{}, 1)}
		for range 2 {
			require.Equal(t, time.Second, r.heartbeatInterval())
			r.markActive(time.Now())
			require.Len(t, r.responseDue, 1)
			<-r.responseDue

			time.Sleep(activePeriod - time.Nanosecond)
			require.Equal(t, 100*time.Millisecond, r.heartbeatInterval())
			r.markActive(time.Now())
			require.Empty(t, r.responseDue)
			time.Sleep(activePeriod)
		}
	})
}

// Otherwise followers would wait for uploads that a suspended daemon never stores.
func TestPacingReportsASuspensionAndFitsTheBuffer(t *testing.T) {
	route := &walbridgev1.BucketRoute{State: walbridgev1.BucketRouteState_BUCKET_ROUTE_STATE_NAT}
	r := Relay{opts: Options{
		Policy:      costmodel.New(cost.Storage{}, 0, time.Hour),
		BufferSize:  8 << 20,
		BucketRoute: func() *walbridgev1.BucketRoute { return route },
	}}
	require.EqualValues(t, health.NATRoute, r.pacing().GetInlineReason())
	require.EqualValues(t, 2<<20, r.pacing().GetFetchBytes())
	route = nil
	require.EqualValues(t, health.StoreUnavailable, r.pacing().GetInlineReason(), "the store is not running")
}
