package gc

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"time"

	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/pins"
)

// snapshot is the loop's state at one moment, for all other goroutines. It is never modified.
type snapshot struct {
	// picker is that of the last pass. Its time is zero before the first pass.
	picker  picker
	windows []*windowFacts
	// oldestDue is the time since which the most overdue scheduled work has been waiting, or zero.
	oldestDue                 time.Time
	zonalBytes, archivedBytes int64

	// haltErr and backupErr are HaltErr and WindowErr in Status.
	haltErr, backupErr error
	// bucketErrs has the errors of the last pass in each bucket, and lastSuccess the time of the last pass without one.
	bucketErrs  map[*bucket]error
	lastSuccess map[*bucket]time.Time

	forPins pins.GCState
	// relayBrokers lists the brokers whose relayed objects this daemon deletes.
	relayBrokers []int32

	// replaced is closed when the loop has published the next snapshot.
	replaced chan struct{}
}

var errTooManyWindows = errors.New("the brokers that are down or retired have more windows than fit into memory, so some are not collected")

// listingErr returns the failure because of which the table may lack windows, or nil.
func (c *Collector) listingErr() error {
	if c.lister.allTiers.err == nil && c.table.isFull {
		return errTooManyWindows
	}
	return c.lister.allTiers.err
}

// publish publishes the state after a pass, or after its listing, unless ctx is canceled.
func (c *Collector) publish(ctx context.Context, p *pass) {
	if ctx.Err() != nil {
		return
	}
	previous := c.snapshot.Load()
	s := &snapshot{
		picker:   c.picker(p),
		windows:  c.table.all(),
		haltErr:  p.listing.haltErr,
		replaced: make(chan struct{}),
	}
	c.describeWindows(s, p)
	c.describeBuckets(s, previous, p)
	c.snapshot.Store(s)
	close(previous.replaced)
	c.logChanges(previous, s)
}

// describeWindows sets the fields of a snapshot that depend on all windows.
func (c *Collector) describeWindows(s *snapshot, p *pass) {
	areAllInspected := true
	hasFailures := false
	var corruption error
	for _, w := range s.windows {
		s.zonalBytes += w.content.zonalBytes
		s.archivedBytes += w.content.archivedBytes
		if !w.dueSince.IsZero() {
			s.oldestDue = earlier(cmp.Or(s.oldestDue, w.dueSince), w.dueSince)
		}
		// A younger window can only have topics whose deletion is recent.
		if w.content.readAt.IsZero() && !p.now.Before(w.oldAt) {
			areAllInspected = false
		}
		if w.failure != nil {
			hasFailures = true
			corruption = cmp.Or(corruption, w.failure.corruption)
		}
	}

	if !errors.Is(p.pins.Err, pins.ErrUnconfirmed) {
		s.backupErr = p.pins.Err
	}
	s.backupErr = cmp.Or(s.backupErr, c.listingErr(), corruption)
	if s.backupErr == nil && hasFailures {
		s.backupErr = c.table.lastErr
	}

	s.forPins.HasNewerDaemon = errors.Is(s.haltErr, ErrNewerDaemon)
	s.forPins.Deletions = catalog.DeletionExpiry{
		MinAge:       c.policy.retention + c.policy.handoverTime,
		StoredTopics: c.table.storedTopics(p.now, s.lag(p.now)),
		IsComplete:   areAllInspected && c.listingErr() == nil && c.lister.allTiers.hasAllBrokers,
	}
}

// describeBuckets sets the fields of a snapshot that depend on the listing.
func (c *Collector) describeBuckets(s, previous *snapshot, p *pass) {
	s.bucketErrs = p.bucketErrs
	s.lastSuccess = map[*bucket]time.Time{}
	maps.Copy(s.lastSuccess, previous.lastSuccess)
	for _, b := range c.buckets {
		if s.haltErr == nil && s.bucketErrs[b] == nil {
			s.lastSuccess[b] = time.Now()
		}
	}

	if !s.forPins.HasNewerDaemon {
		s.relayBrokers = []int32{c.opts.BrokerID}
	}
	for _, broker := range p.listing.brokers {
		if broker.isAdopted() && broker.hasRelayedData {
			s.relayBrokers = append(s.relayBrokers, broker.id)
		}
	}
}

func (s *snapshot) lag(now time.Time) time.Duration {
	if s.oldestDue.IsZero() {
		return 0
	}
	return now.Sub(s.oldestDue)
}

// logChanges logs the beginning and the end of each kind of failure.
func (c *Collector) logChanges(previous, s *snapshot) {
	logger := c.opts.Logger
	hasCauseChanged := previous.forPins.HasNewerDaemon != s.forPins.HasNewerDaemon
	switch {
	case s.haltErr != nil && (previous.haltErr == nil || hasCauseChanged):
		logger.Warn("GC is halted; expired objects are not being deleted", "err", s.haltErr)
	case s.haltErr == nil && previous.haltErr != nil:
		logger.Info("GC resumed")
	}
	switch {
	case s.backupErr != nil && previous.backupErr == nil:
		logger.Warn("GC of the backup failed; it is retained", "err", s.backupErr)
	case s.backupErr == nil && previous.backupErr != nil:
		logger.Info("GC of the backup resumed")
	}
}
