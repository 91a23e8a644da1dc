package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// The explanation includes routes and fallbacks that ended before the demo did, each on one line.
func TestExplainLowSaving(t *testing.T) {
	var d diagnosis
	for _, reason := range []string{"low volume: 1.38 MB/s", "low volume: 2.5 MB/s"} {
		d.observe(&walbridgev1.RelayStatus{
			Routes: []*walbridgev1.TopicRoute{{Topic: bulkTopic, Reason: reason}},
		}, 3*time.Second)
	}
	d.observe(&walbridgev1.RelayStatus{
		Routes: []*walbridgev1.TopicRoute{{Topic: bulkTopic, Relayed: true, Reason: "automatic"}},
		Peers:  []*walbridgev1.RelayPeer{{BrokerId: 2, FallbackReason: "overdue"}},
	}, time.Second)
	follower := &walbridgev1.RelayPeer{StoredBytes: 5e6, InlineBytes: map[string]uint64{"store_timeout": 2e6}}
	d.observe(&walbridgev1.RelayStatus{
		Routes: []*walbridgev1.TopicRoute{{Topic: bulkTopic, Relayed: true, Reason: "automatic"}},
		Peers:  []*walbridgev1.RelayPeer{follower, follower},
	}, 3*time.Second)
	want := []string{
		"the bulk producers achieved 3.0 of 6 MB/s; the machine is probably overloaded",
		"clicks: direct (low volume: 2.5 MB/s) for 6.0 of 10.0 s",
		"clicks: relayed (automatic) for 4.0 of 10.0 s",
		"broker 2 fetched directly (overdue) for 1.0 of 10.0 s",
		"the leader sent 4.0 MB inline (reason: store_timeout)",
	}
	require.Equal(t, want, d.explain(sample{duration: 10 * time.Second, bulk: make(latencies, 30e6/bulkRecordBytes)}, 6))
	require.EqualValues(t, 10_000_000, d.storedBytes())
}
