package relay

import (
	"math"
	"testing"
	"time"

	"github.com/walbridge/walbridge/server/relay/cost"
)

func TestSavingsRateCoversLastMinute(t *testing.T) {
	prices := cost.Prices{cost.CrossZone: {USD: 0.02}, cost.Writes: {USD: 0.001}}
	var s savings
	if got := s.perHour(prices, usageSample{at: time.Now()}); got != 0 {
		t.Errorf("$%v an hour before anything was measured", got)
	}
	// One idle hour, then 100 GB avoided and 1,000 writes per minute.
	at, usage := time.Now(), cost.Usage{}
	for minute := time.Duration(0); minute < 2*time.Hour; minute += savingsStep {
		s.record(usageSample{at.Add(minute), usage})
		if minute >= time.Hour {
			usage[cost.CrossZone] -= 100 << 30 * savingsStep.Minutes()
			usage[cost.Writes] += 1000 * savingsStep.Minutes()
		}
	}
	got, want := s.perHour(prices, usageSample{at.Add(2 * time.Hour), usage}), 60*(100*0.02-0.001)
	if math.Abs(got-want) > 1e-6 {
		t.Errorf("$%v an hour, want %v", got, want)
	}
}

// Topics beyond the limit are aggregated, not dropped.
func TestTopicsAreBounded(t *testing.T) {
	r := Relay{router: newRouter(Options{}, nil)}
	const extra = 5
	for i := range maxTopics + extra {
		r.stats.topics.get([16]byte{1, byte(i), byte(i >> 8)}).fetched += 7
	}
	var others uint64
	all := r.Topics()
	for _, topic := range all {
		if topic.GetTopicId() == "" {
			others = topic.GetInlineBytes()
		}
	}
	if len(all) != maxTopics+1 || others != extra*7 {
		t.Errorf("%d topics, %d aggregated bytes", len(all), others)
	}
}
