package gc

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"golang.org/x/time/rate"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/internal/sleep"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

const (
	// reportInterval is the time between two reports of the agent.
	reportInterval = time.Second
	// reportTTL is the age at which a report no longer shows which brokers are live.
	reportTTL = 30 * time.Second
	// changeInterval and changeBurst limit the writes of changed pins, because requests are billed.
	changeInterval = 10 * time.Second
	changeBurst    = 10
	// searchInterval is how often the daemon of a broker without the backup checks whether its cluster has pins.
	searchInterval = time.Hour
)

// pinsWrite describes a successful write of the broker's pins.
type pinsWrite struct {
	sequence int64
	// started is the time at which the write began. It is zero before the daemon's first write.
	started time.Time
	state   map[pinState]bool
}

// pinState is what a report states about a partition or a deleted topic, except for the high watermark and the time.
type pinState struct {
	topicID                 string
	partition, epoch        int32
	logStart, firstRequired int64
	isBackedUp, isDeleted   bool
}

func stateOf(report *framev1.PinSet) map[pinState]bool {
	state := map[pinState]bool{}
	for _, pin := range report.GetPartitions() {
		state[pinState{
			topicID:       string(pin.GetTopicId()),
			partition:     pin.GetPartition(),
			epoch:         pin.GetLeaderEpoch(),
			logStart:      pin.GetLogStartOffset(),
			firstRequired: pin.GetFirstRequiredOffset(),
			isBackedUp:    pin.GetBackedUp(),
		}] = true
	}
	for _, deleted := range report.GetDeletedTopics() {
		state[pinState{topicID: string(deleted.GetTopicId()), isDeleted: true}] = true
	}
	return state
}

// runPinWrites stores the reported pins every Interval, and sooner if more than a high watermark has changed. A restore
// cannot tell whether a new partition is complete until its pin is stored, so this loop does not wait for GC's passes.
func (c *Collector) runPinWrites(ctx context.Context) {
	limiter := rate.NewLimiter(rate.Every(changeInterval), changeBurst)
	var last pinsWrite
	var lastSearch time.Time
	for {
		if sleep.For(ctx, reportInterval) != nil {
			return
		}
		if c.opts.Report().IsBackupDisabled && !c.hasFoundPins.Load() && time.Since(lastSearch) >= searchInterval {
			lastSearch = time.Now()
			_, _ = c.readPins(ctx) // The next search retries. A daemon with windows also reads the pins in every pass.
		}
		report := c.report().Pins
		if report == nil || c.isSuperseded() {
			continue
		}
		isDue := time.Since(last.started) >= Interval || !maps.Equal(stateOf(report), last.state)
		if !isDue || !limiter.Allow() {
			continue
		}
		write, err := c.writePins(ctx, report, last)
		if err == nil {
			last = write
			c.hasFoundPins.Store(true)
		}
		c.setError(ctx, &c.pinsErr, err, "retention pins are stored again", func() {
			c.opts.Logger.Warn("cannot store the retention pins; GC retains the backup", "err", err)
		})
	}
}

// report returns the agent's last report, or the zero value in a cluster that has never had a backup. The pins of an old
// report remain valid, but its list of live brokers does not: the daemon would adopt a broker that has returned since.
func (c *Collector) report() Report {
	report := c.opts.Report()
	if report.IsBackupDisabled && !c.hasFoundPins.Load() {
		return Report{}
	}
	if !report.isCurrent() {
		report.LiveBrokers = nil
	}
	return report
}

// isSuperseded reports whether the last pass has found a newer daemon for this broker.
func (c *Collector) isSuperseded() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return errors.Is(c.haltErr, ErrSuperseded)
}

// writePins stores a report. Its sequence number exceeds that of the last write by the seconds since then, as
// [catalog.PinHistory] requires.
func (c *Collector) writePins(ctx context.Context, report *framev1.PinSet, last pinsWrite) (pinsWrite, error) {
	if err := catalog.CheckPins(report); err != nil {
		return pinsWrite{}, fmt.Errorf("the agent's report is invalid: %w", err)
	}
	started := time.Now()
	var minSequence int64
	if !last.started.IsZero() {
		minSequence = last.sequence + int64(started.Sub(last.started)/time.Second)
	}

	ctx, cancel := context.WithTimeout(ctx, claimsTimeout)
	defer cancel()
	pins, err := catalog.ReadPins(ctx, c.opts.Zonal, c.opts.ClusterID)
	if err != nil {
		return pinsWrite{}, err
	}
	update := pins.Update(c.opts.BrokerID, report, minSequence, c.inspector.deletionExpiry(c.opts.Retention))
	if err := backends.Write(ctx, c.opts.Zonal, update.Name, update.Content); err != nil {
		return pinsWrite{}, fmt.Errorf("store retention pins: %w", err)
	}
	return pinsWrite{sequence: update.Sequence, started: started, state: stateOf(report)}, nil
}

func (c *Collector) readPins(ctx context.Context) (*catalog.PinHistory, error) {
	ctx, cancel := context.WithTimeout(ctx, claimsTimeout)
	defer cancel()
	pins, err := catalog.ReadPinHistory(ctx, c.opts.Zonal, c.opts.ClusterID, c.opts.Retention)
	if err == nil && !pins.Latest.IsEmpty() {
		c.hasFoundPins.Store(true)
	}
	return pins, err
}

// planPins reads the pins of all brokers, and plans the deletion of this broker's obsolete pins objects. GC acts only on
// stored pins, so that a restore can distinguish expired records from lost ones. The caller must hold c.planMu.
func (c *Collector) planPins(ctx context.Context, plan *Plan) {
	pins, err := c.readPins(ctx)
	if err != nil {
		plan.pinsErr = err
		return
	}
	obsolete := pins.Obsolete(c.opts.BrokerID)
	for i := range c.opts.Zones {
		plan.zones[i].objects = append(plan.zones[i].objects, obsolete...)
	}

	err = c.confirmPins(&pins.Latest)
	switch {
	case err == nil:
		plan.pins = pins
	case errors.Is(err, ErrRolledBack):
		plan.pinsErr = err
	default:
		plan.unconfirmedErr = err
	}
}
