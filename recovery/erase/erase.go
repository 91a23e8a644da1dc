// Package erase removes from the backup the records that Kafka has deleted from one topic, without waiting for their expiry (ADR 6).
//
// Kafka states the goal, and the stored pins give the permission (witnesses.go). A round searches every window in every bucket
// (round.go), and rewrites those that have such records (window.go). The erasure is one more collector, which the daemons know nothing
// of. It infers nothing from their state, and succeeds only when a search has found nothing.
package erase

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/internal/sleep"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/compact"
)

const (
	// MinPause exceeds the time for which another collector's copy can be in progress.
	MinPause = compact.Timeout + 5*time.Minute
	// usualRounds is the length of an undisturbed erasure: a search, the rewrite of the zonal windows, and the proof.
	usualRounds = 3
	// maxRounds ends an erasure whose records keep coming back.
	maxRounds = 12
)

// Topic describes the topic that Kafka has under a name. It is the zero value if no topic has that name.
type Topic struct {
	ID catalog.TopicID
	// LogStartOffsets is indexed by partition number.
	LogStartOffsets []int64
}

// Exists reports whether a topic has the name.
func (t Topic) Exists() bool { return t.ID != catalog.TopicID{} }

// logStart returns 0 for a partition that the topic does not have.
func (t Topic) logStart(partition int32) int64 {
	if partition < 0 || int(partition) >= len(t.LogStartOffsets) {
		return 0
	}
	return t.LogStartOffsets[partition]
}

// Options configures an Eraser. Fields without a default are required.
type Options struct {
	ClusterID string
	// Topic is the name of the topic. The erasure covers every topic that has had this name.
	Topic string
	// Describe returns the topic's state in Kafka. It must fail unless Kafka states every log start offset, or that the topic does not
	// exist. It is called concurrently.
	Describe func(context.Context) (Topic, error)
	// Zones are the zonal buckets, and Quorum is the daemons' write quorum. By default, that is a majority.
	Zones  []backends.Zone
	Quorum int
	// LocalZone names the bucket that is read first. By default, it is the first one.
	LocalZone string
	// Archive is nil if the daemons have none.
	Archive *backends.Zone
	// Pause is the shortest time between two rounds. A success proves nothing unless it is at least MinPause. It must also exceed the time for
	// which an object accepts writes, or a rewrite can lose an upload.
	Pause time.Duration
	// DryRun selects one round that changes nothing.
	DryRun bool
	// Observer receives the progress.
	Observer Observer
}

// Observer receives the events of an erasure, one at a time.
type Observer interface {
	// Requested receives Kafka's state at the request.
	Requested(Topic)
	// Disagreed receives the reason why the pins are read again, and the time at which that ends.
	Disagreed(reason error, until time.Time)
	// Searched receives the result of a round.
	Searched(Round)
	// Pausing receives the last round, and the time of the next one.
	Pausing(last Round, until time.Time)
}

// Eraser runs one erasure. Several may run at once, also on different hosts, and then share the rewrites.
type Eraser struct {
	opts      Options
	compactor *compact.Compactor
	// store reads every bucket, so its listings fail unless all buckets respond.
	store catalog.Store
	// requested precedes the first request to Kafka.
	requested time.Time
	witnesses *witnesses
	// current is the round in progress, or nil.
	current atomic.Pointer[round]
}

// New returns an Eraser. Call Run once to start it.
func New(opts Options) (*Eraser, error) {
	compactor, err := compact.New(opts.Zones, opts.LocalZone, opts.Archive)
	if err != nil {
		return nil, err
	}
	return &Eraser{opts: opts, compactor: compactor, store: compactor.Source()}, nil
}

// Progress returns the state of the round in progress, if there is one. It may be called concurrently with Run.
func (e *Eraser) Progress() (_ Round, isSearching bool) {
	r := e.current.Load()
	if r == nil {
		return Round{}, false
	}
	return r.result(), true
}

// Run erases the records. If it returns nil, no bucket has a batch that Kafka had deleted when Run was called, except after a dry run.
//
// A daemon may be copying an object while a round deletes it. That copy is stored within the pause, so the next round finds it. An
// interrupted earlier run may have deleted objects too, so the first round is never the last.
func (e *Eraser) Run(ctx context.Context) (err error) {
	e.requested = time.Now()
	e.witnesses, err = consultWitnesses(ctx, e.opts)
	if err != nil {
		return err
	}
	if err := e.witnesses.replaced.findSuccessors(ctx, e.store, e.opts, e.witnesses.goal); err != nil {
		return err
	}
	var previous *round
	for {
		r, err := e.runRound(ctx, previous)
		if err != nil {
			return err
		}
		result := r.result()
		e.opts.Observer.Searched(result)
		switch {
		case e.opts.DryRun:
			return cmp.Or(result.Err, e.witnesses.replaced.checkNoneKept())
		case previous == nil:
		case result.HasFoundNothing() && previous.result().HasLeftNothing():
			return cmp.Or(e.storeMarkers(ctx), e.witnesses.replaced.checkNoneKept())
		case result.Err != nil && previous.result().Err != nil:
			return result.Err
		case result.Number == maxRounds:
			return fmt.Errorf("the buckets still change after %d rounds: stop what copies old objects into them, and run this command again", maxRounds)
		}
		previous = r
		pause := e.opts.Pause
		if result.Number >= usualRounds {
			// Erasures of two topics copy each other's records for as long as they rewrite a window at the same time.
			pause += rand.N(pause / 2)
		}
		e.opts.Observer.Pausing(result, time.Now().Add(pause))
		if err := sleep.For(ctx, pause); err != nil {
			return err
		}
	}
}

// IsCompacted reports whether the topic that exists is compacted, or has copies. Call it after a successful Run.
func (e *Eraser) IsCompacted() bool {
	return catalog.IsCopied(e.witnesses.pins.Of(e.witnesses.goal.ID, 0))
}

// KnowsDeletedTopic reports whether the pins list a topic of the name as deleted. Call it after a successful Run.
func (e *Eraser) KnowsDeletedTopic() bool { return len(e.witnesses.deletedTopics()) > 0 }

// storeMarkers tells readers that the erased records are not lost.
func (e *Eraser) storeMarkers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	var markers []*framev1.ErasureMarker
	for _, id := range e.witnesses.deletedTopics() {
		markers = append(markers, &framev1.ErasureMarker{TopicId: id[:], TopicDeleted: true})
	}
	goal := e.witnesses.goal
	if slices.ContainsFunc(goal.LogStartOffsets, func(offset int64) bool { return offset > 0 }) {
		markers = append(markers, &framev1.ErasureMarker{TopicId: goal.ID[:], LogStartOffsets: goal.LogStartOffsets})
	}
	for _, marker := range markers {
		err := retry(ctx, func() error {
			name := catalog.ErasureMarkerName(e.opts.ClusterID, catalog.TopicID(marker.GetTopicId()), e.requested)
			return writeToAll(ctx, e.opts.Zones, name, catalog.MarshalChecksummed(marker))
		})
		if err != nil {
			return fmt.Errorf("the records are erased, but readers may report them as lost, so run this command again: %w", err)
		}
	}
	return nil
}

func writeToAll(ctx context.Context, zones []backends.Zone, name string, content []byte) error {
	for _, z := range zones {
		if err := backends.Write(backends.WithAtomicWrite(ctx), z.Bucket, name, content); err != nil {
			return fmt.Errorf("zone %s: %w", z.Name, err)
		}
	}
	return nil
}
