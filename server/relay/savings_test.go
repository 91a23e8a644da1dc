package relay

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/cost"
	"github.com/walbridge/walbridge/server/relay/health"
)

func TestSavingsRateCoversLastMinute(t *testing.T) {
	prices := cost.Prices{cost.CrossZone: {USD: 0.02}, cost.Writes: {USD: 0.001}}
	var s savings
	require.Zero(t, s.perHour(prices, usageSample{at: time.Now()}), "before anything was measured")
	// One idle hour, then 100 GB avoided and 1,000 writes per minute.
	at, usage := time.Now(), cost.Usage{}
	for minute := time.Duration(0); minute < 2*time.Hour; minute += savingsStep {
		s.record(usageSample{at.Add(minute), usage})
		if minute >= time.Hour {
			usage[cost.CrossZone] -= 100 << 30 * savingsStep.Minutes()
			usage[cost.Writes] += 1000 * savingsStep.Minutes()
		}
	}
	require.InDelta(t, 60*(100*0.02-0.001), s.perHour(prices, usageSample{at.Add(2 * time.Hour), usage}), 1e-6)
}

// Topics beyond the limit are aggregated, not dropped.
func TestTopicsAreBounded(t *testing.T) {
	var r Relay
	const extra = 5
	for i := range maxTopics + extra {
		r.traffic.addTopics([]*walbridgev1.ServedTopic{
			{TopicId: []byte{1, byte(i), byte(i >> 8)}, InlineBytes: map[string]uint64{"catch_up": 7}},
		})
	}
	all := r.Topics()
	require.Len(t, all, maxTopics+1)
	others := slices.IndexFunc(all, func(topic *walbridgev1.RelayTopic) bool { return topic.GetTopicId() == "" })
	require.EqualValues(t, extra*7, all[others].GetInlineBytes())
}

func TestFollowerThatNeverSwitchesRoutesIsAFault(t *testing.T) {
	f := &flow{}
	table := &topicTable{topics: map[topicID]topic{{}: {TopicTraffic: &walbridgev1.TopicTraffic{Relayed: true}}}}
	all := traffic{flows: map[int32]*flow{2: f}}
	for second := range 2 * health.MaxSamples {
		require.Equal(t, second >= health.MaxSamples, f.directCause(&walbridgev1.ServedTopic{}, table).Reason.IsFault(), second)
		all.endSample()
	}
	all.endSample()
	require.Equal(t, health.CatchUp, f.directCause(&walbridgev1.ServedTopic{}, table).Reason, "after a sample without such fetches")
}
