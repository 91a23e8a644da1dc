// Package audit checks that a broker's windows have the offsets that its agent has uploaded, and asks the agent to upload the missing
// ones again. It reads only listings and summaries, and changes nothing in the buckets.
//
// An [Auditor] checks after the daemon's start, and then daily. If it finds gaps, it goes through these steps:
//
//  1. It reads the windows a second time, against a later report. Only the offsets that both reads miss are a gap.
//  2. The responses to the agent's reports carry a request for the gaps within the local logs, until the agent has accepted it.
//     The agent replaces the damaged copy of a compacted partition as a whole.
//  3. When the agent has finished, the Auditor checks again. Only that check closes a gap.
//
// A gap that is left after a finished request counts as lost. Only the next daily check requests it again, so that no fault can keep
// the agent uploading.
//
// A copy in progress cannot be judged, but a loss may have hit it too. So another check follows when such copies have ended.
//
// Once it has nothing to request, the Auditor also searches for the tiered records that precede the broker's uploads (tiered.go).
package audit

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/walbridge/walbridge/internal/sleep"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

const (
	// Interval is the time between two checks of an intact backup.
	Interval = 24 * time.Hour
	// retryInterval is the time after a failed check. It is long, because a check that fails at its end has paid for all requests.
	retryInterval = 15 * time.Minute
	// settleTime is the time after its start by which a broker leads its usual partitions. By default, Kafka moves leaders back
	// every five minutes.
	settleTime = 15 * time.Minute
	// checkTimeout bounds one check. Reading a year of minutes from a regional bucket takes about two hours.
	checkTimeout = 12 * time.Hour
	// pollInterval is the time between two reports of the agent.
	pollInterval = time.Second
)

// Report is what the agent has last reported.
type Report struct {
	// Pins is nil until the agent has reported any.
	Pins *walbridgev1.RetentionPins
	// Progress is nil unless the pins are current.
	Progress *walbridgev1.AgentReport
}

// uploads returns the pins of the partitions that the broker uploads. A complete copy counts as a partition of its own.
func (r Report) uploads() map[catalog.Partition]*framev1.Pin {
	isDeleted := map[string]bool{}
	for _, id := range r.Pins.GetDeletedTopicIds() {
		isDeleted[string(id)] = true
	}
	uploads := map[catalog.Partition]*framev1.Pin{}
	for _, pin := range r.Pins.GetPartitions() {
		id := pin.GetTopicId()
		isJudged := pin.GetUploaded() != nil && (pin.GetCopy() == nil || catalog.IsCompleteCopy(pin))
		if isJudged && len(id) == len(catalog.TopicID{}) && !isDeleted[string(id)] {
			uploads[catalog.Partition{Topic: pin.GetTopic(), ID: pin.GetPartition(), TopicID: catalog.TopicID(id)}] = pin
		}
	}
	return uploads
}

// copiesInProgress returns the set of the copies that have begun, and are not complete.
func (r Report) copiesInProgress() map[catalog.TopicID]bool {
	copies := map[catalog.TopicID]bool{}
	for _, pin := range r.Pins.GetPartitions() {
		if pin.GetCopy() != nil && pin.GetUploaded() != nil && !catalog.IsCompleteCopy(pin) && len(pin.GetTopicId()) == len(catalog.TopicID{}) {
			copies[catalog.TopicID(pin.GetTopicId())] = true
		}
	}
	return copies
}

// Options configures an Auditor. Fields without a default are required.
type Options struct {
	ClusterID string
	BrokerID  int32
	// Store reads the zonal buckets and the archive as one bucket.
	Store  catalog.Store
	Report func() Report
	// Logger defaults to discarding all output.
	Logger *slog.Logger
	// Registerer registers the walbridge_backup_* metrics. Default: none.
	Registerer prometheus.Registerer
}

// Auditor checks one broker's backup. Its exported methods are safe for concurrent use.
type Auditor struct {
	opts Options
	// isRequested is set by CheckSoon.
	isRequested atomic.Bool
	// offered is the request that the agent has yet to accept, or nil.
	offered atomic.Pointer[walbridgev1.ReuploadRequest]
	// result is never nil. Its content does not change.
	result atomic.Pointer[result]

	// Only Run uses the remaining fields.

	// nextCheck is when the next check is due. At first it is zero.
	nextCheck time.Time
	// reupload is the request that no check has followed yet, or nil.
	reupload *reupload
	// firstChecked has the partitions of the first check, until the broker has settled.
	firstChecked map[catalog.Partition]*framev1.Pin
	settledAt    time.Time
	// unjudged has the copies that were in progress at the last check, if another check must follow them.
	unjudged map[catalog.TopicID]bool
}

// result is the outcome of the checks so far.
type result struct {
	// checkedAt is the start of the last check that has succeeded, or zero.
	checkedAt time.Time
	// err is the error of the last check.
	err error
	// missing has the offsets that this check has not found.
	missing offsets
	// tried has those of them for which the agent had finished a request.
	tried offsets
	// tiered covers the offsets before the uploads.
	tiered tieredSearch
}

// New returns an Auditor. Call Run to start it.
func New(opts Options) *Auditor {
	opts.Logger = cmp.Or(opts.Logger, slog.New(slog.DiscardHandler))
	a := &Auditor{opts: opts}
	a.result.Store(&result{})
	if opts.Registerer != nil {
		opts.Registerer.MustRegister(collector{a})
	}
	return a
}

// CheckSoon makes a check due. Call it when there is a sign of a loss.
func (a *Auditor) CheckSoon() { a.isRequested.Store(true) }

// Request returns the request for the response to the agent's report, or nil.
func (a *Auditor) Request() *walbridgev1.ReuploadRequest { return a.offered.Load() }

// Run checks the backup whenever that is due, until ctx is canceled. A broker that uploads nothing causes no request to the buckets.
func (a *Auditor) Run(ctx context.Context) {
	for sleep.For(ctx, pollInterval) == nil {
		report := a.opts.Report()
		if report.Progress != nil && a.isDue(report) && report.Progress.GetPartitions() > 0 {
			a.check(ctx, report)
		}
	}
}

// isDue follows the agent's work on the last request, and reports whether a check should begin.
func (a *Auditor) isDue(report Report) bool {
	isScheduled := !time.Now().Before(a.nextCheck)
	if a.reupload != nil {
		a.reupload.follow(report.Progress)
		if a.reupload.state != offered {
			a.offered.Store(nil)
		}
		return a.reupload.hasEnded() && (a.result.Load().err == nil || isScheduled)
	}
	return isScheduled || a.isRequested.Load() || a.hasSettledWithNewPartitions(report) || a.haveUnjudgedEnded(report)
}

// haveUnjudgedEnded reports whether the last check has left copies to a later one, and none of them is in progress any more.
func (a *Auditor) haveUnjudgedEnded(report Report) bool {
	if len(a.unjudged) == 0 || a.result.Load().err != nil {
		return false
	}
	for id := range report.copiesInProgress() {
		if a.unjudged[id] {
			return false
		}
	}
	return true
}

// hasSettledWithNewPartitions reports at most once that the broker has come to lead partitions that the first check did not cover.
func (a *Auditor) hasSettledWithNewPartitions(report Report) bool {
	checked := a.firstChecked
	if checked == nil || time.Now().Before(a.settledAt) {
		return false
	}
	a.firstChecked = nil
	for partition := range report.uploads() {
		if checked[partition] == nil {
			return true
		}
	}
	return false
}

// check runs one check, publishes its result, and offers a request for the gaps that an upload may close.
func (a *Auditor) check(ctx context.Context, report Report) {
	uploads := report.uploads()
	if len(uploads) == 0 { // The pins are unknown so far, or the agent is too old.
		return
	}
	wasRequested := a.isRequested.Swap(false)
	started, previous := time.Now(), a.result.Load()
	missing, err := a.findConfirmed(ctx, uploads, previous.missing)
	if err != nil {
		a.recordFailure(ctx, err)
		return
	}

	tried, wanted := previous.tried, missing.onDisk(uploads)
	if a.reupload != nil {
		if a.reupload.state == finished {
			tried = tried.union(a.reupload.offsets).union(missing.inSuccessorsOf(a.reupload.offsets))
		}
		wanted = wanted.minus(tried)
	}
	tiered := previous.tiered
	if wasRequested || len(missing.minus(previous.missing)) > 0 {
		tiered.searched = nil // The buckets may have lost other brokers' windows too.
	}
	if len(wanted) == 0 { // The search can take hours, in which the wanted records could leave the disk.
		tiered, err = a.searchTiered(ctx, uploads, tiered)
	}
	if err != nil {
		a.recordFailure(ctx, err)
		return
	}

	current := &result{checkedAt: started, missing: missing, tried: tried.intersect(missing), tiered: tiered}
	a.logChanges(previous, current)
	a.result.Store(current)
	// A check that only follows copies, and finds nothing, ends the series. Otherwise frequent elections would keep it going.
	isSeriesOver := len(a.unjudged) > 0 && !wasRequested && started.Before(a.nextCheck) && len(wanted) == 0
	pending := report.copiesInProgress()
	if isSeriesOver {
		maps.DeleteFunc(pending, func(id catalog.TopicID, _ bool) bool { return !a.unjudged[id] })
	}
	a.unjudged = pending
	a.nextCheck = started.Add(Interval)
	if previous.checkedAt.IsZero() {
		a.firstChecked, a.settledAt = uploads, started.Add(settleTime)
	}
	a.reupload = nil
	if len(wanted) > 0 {
		a.reupload = newReupload(wanted)
		a.offered.Store(a.reupload.request)
	}
}

// recordFailure keeps the gaps of the last check, and schedules another one.
func (a *Auditor) recordFailure(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	failed := *a.result.Load()
	if failed.err == nil {
		a.opts.Logger.Warn("cannot check the backup, so a loss can go unnoticed; retrying", "err", err, "delay", retryInterval)
	}
	failed.err = err
	failed.tiered.searched = nil // The failed check may have been the response to a sign of a loss.
	a.result.Store(&failed)
	a.nextCheck = time.Now().Add(retryInterval)
}

// findConfirmed returns the missing offsets. It confirms those that are not known yet with a second read, because a log may have been
// truncated or deleted during the first.
func (a *Auditor) findConfirmed(ctx context.Context, uploads map[catalog.Partition]*framev1.Pin, known offsets) (offsets, error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	missing, err := a.findMissing(ctx, uploads)
	if err != nil || len(missing) == 0 {
		return missing, err
	}
	stored, err := catalog.NewPinsReader(a.opts.Store, a.opts.ClusterID, a.opts.BrokerID).Read(ctx)
	if err != nil {
		return nil, err
	}
	missing = missing.inLog(stored.WithoutStale(uploads))
	if len(missing.minus(known)) == 0 {
		return missing, nil
	}
	stillMissing, err := a.findMissing(ctx, a.opts.Report().uploads())
	return missing.intersect(stillMissing), err
}

// findMissing returns the uploaded offsets that the broker's windows lack. The agent has reported the pins before the windows are
// listed, so an upload that is behind or in flight leaves no gap.
func (a *Auditor) findMissing(ctx context.Context, uploads map[catalog.Partition]*framev1.Pin) (offsets, error) {
	stored, err := catalog.ReadBroker(ctx, a.opts.Store, a.opts.ClusterID, a.opts.BrokerID, uploads)
	if err != nil {
		return nil, err
	}
	missing := offsets{}
	for partition, pin := range uploads {
		log := stored.Log(partition)
		log.Offsets, _ = log.Offsets.Intersect(uploadedRange(pin))
		verdict, _ := log.Current(log.Plan())
		for _, gap := range verdict.Missing {
			if !gap.IsSkipped {
				missing[partition] = missing[partition].Add(gap.Range)
			}
		}
	}
	return missing, nil
}

func (a *Auditor) logChanges(previous, current *result) {
	if tiered := current.tiered.missing.minus(previous.tiered.missing); len(tiered) > 0 {
		summary := tiered.summarize()
		a.opts.Logger.Warn("the backup lacks records that are only in tiered storage, so no upload can close the gap. Run walbridge backup verify",
			"offsets", summary.GetOffsets(), "first", summary.GetFirstRanges())
	}
	before, after := previous.missing, current.missing
	found := after.minus(before)
	switch {
	case len(found) > 0:
		summary := found.summarize()
		a.opts.Logger.Warn("the buckets have lost uploaded records; the broker uploads those on its disk again. Run walbridge doctor",
			"offsets", summary.GetOffsets(), "first", summary.GetFirstRanges())
	case len(before) > 0 && len(after) == 0:
		a.opts.Logger.Info("the gaps in the backup are closed")
	case len(before) == 0:
		a.opts.Logger.Info("checked the backup; the buckets have all uploaded records")
	}
}
