package gc

import (
	"context"
	"slices"
	"time"

	"golang.org/x/time/rate"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

const (
	// reportInterval is the time between two reports of the agent.
	reportInterval = time.Second
	// earlyPassInterval and earlyPassBurst limit the passes that new pins start, because listings are billed.
	earlyPassInterval = 30 * time.Second
	earlyPassBurst    = 5
)

// leaderWatcher starts a pass early if the broker leads a new partition, or starts or stops the backup of a partition. A
// restore cannot tell whether such a partition is complete until a pass has stored its pin.
type leaderWatcher struct {
	report  func() Report
	known   map[leadership]bool
	limiter *rate.Limiter
}

// leadership is a pin without its offsets.
type leadership struct {
	topicID          string
	partition, epoch int32
	isBackedUp       bool
}

func leadershipOf(pin *framev1.Pin) leadership {
	return leadership{string(pin.GetTopicId()), pin.GetPartition(), pin.GetLeaderEpoch(), pin.GetBackedUp()}
}

func newLeaderWatcher(report func() Report) *leaderWatcher {
	return &leaderWatcher{report: report, limiter: rate.NewLimiter(rate.Every(earlyPassInterval), earlyPassBurst)}
}

// reset makes the reported pins the known ones. Call it before a pass.
func (w *leaderWatcher) reset() {
	w.known = map[leadership]bool{}
	for _, pin := range w.report().Pins.GetPartitions() {
		w.known[leadershipOf(pin)] = true
	}
}

// await returns at the next tick, when a new pin is reported, or when ctx is canceled.
func (w *leaderWatcher) await(ctx context.Context, tick <-chan time.Time) {
	isNew := func(pin *framev1.Pin) bool { return !w.known[leadershipOf(pin)] }
	for {
		select {
		case <-time.After(reportInterval):
		case <-tick:
			return
		case <-ctx.Done():
			return
		}
		if slices.ContainsFunc(w.report().Pins.GetPartitions(), isNew) && w.limiter.Allow() {
			return
		}
	}
}
