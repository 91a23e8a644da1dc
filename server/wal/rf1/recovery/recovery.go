// Package recovery prepares a new leader's log of a partition with durable acks: it fences the earlier leaders, reads
// their sections, and streams the changes that make the local log match (ADR 31).
package recovery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/wal/catalog"
	"github.com/walbridge/walbridge/server/wal/catalog/storedlog"
	"github.com/walbridge/walbridge/server/wal/rf1/fence"
)

const (
	// maxScans limits the recoveries that hold a catalog in memory. A long one must not block all others.
	maxScans = 2
	// maxFailures is the number of consecutive logs with a read error after which the call fails. Each attempt takes
	// seconds, and the likely cause is a bucket outage.
	maxFailures = 10
	// chunkBytes and maxRanges keep a response within gRPC's message limit.
	chunkBytes, maxRanges = 256 << 10, 1000
)

var errLoss = errors.New("committed records cannot be recovered from the buckets")

// Options configures a Recoverer. All fields are required.
type Options struct {
	Guard *fence.Guard
	Store catalog.Store
	// MaxOpenTime is how long an object accepts frames after it is opened.
	MaxOpenTime time.Duration
	Logger      *slog.Logger
}

// Recoverer recovers the logs of one broker. It is safe for concurrent use.
type Recoverer struct {
	opts  Options
	scans *semaphore.Weighted
}

// New returns a Recoverer.
func New(opts Options) *Recoverer {
	opts.Store = catalog.WithIndexCache(opts.Store)
	return &Recoverer{opts, semaphore.NewWeighted(maxScans)}
}

// Send passes a response to the agent. It must be safe for concurrent use.
type Send = func(*walbridgev1.ReadTailsResponse) error

// scope is the set of objects that may have records which a local log lacks.
type scope int

const (
	noObjects     scope = iota
	recentObjects       // this broker's, since the checkpoint
	allObjects          // this broker's and those of all claimants
)

// job is the recovery of one log.
type job struct {
	*walbridgev1.LocalLog
	index     uint32
	partition fence.Partition
	claim     fence.Claim
	history   fence.History
	scope     scope
	send      Send

	plan      plan
	committed int64
	// unread has the records that remain to be sent.
	unread   catalog.Selection
	finished bool
	// isWaiting is set if the job has succeeded, and its last response waits for the record of a release or resumption.
	isWaiting bool
}

// Recover implements ReadTails of wal.proto. Every topic_id must have 16 bytes.
func (r *Recoverer) Recover(ctx context.Context, logs []*walbridgev1.LocalLog, send Send) error {
	var jobs []*job
	for i, l := range logs {
		j := &job{
			LocalLog: l, index: uint32(i), send: send,
			partition: fence.Partition{TopicID: [16]byte(l.GetTopicId()), ID: l.GetPartition()},
			claim: fence.Claim{
				LeaderEpoch: l.GetLeaderEpoch(), Broker: r.opts.Guard.ID, BrokerEpoch: l.GetBrokerEpoch(),
				HighWatermark: l.GetHighWatermark(),
			},
		}
		jobs = append(jobs, j)
	}
	jobs, err := r.skipUnclaimed(ctx, jobs)
	if err != nil {
		return err
	}
	claims := map[fence.Partition]fence.Claim{}
	for _, j := range jobs {
		claims[j.partition] = j.claim
	}
	histories, err := r.opts.Guard.Claim(ctx, claims)
	if err != nil {
		return err
	}
	for _, j := range jobs {
		j.history = histories[j.partition]
		j.scope = j.narrowestScope()
	}
	for s := noObjects; s <= allObjects; s++ {
		batch := slices.DeleteFunc(slices.Clone(jobs), func(j *job) bool { return j.scope != s })
		if err := errors.Join(r.recoverBatch(quorum.Bulk(ctx), s, batch), r.finishWaiting(ctx, batch)); err != nil {
			return err
		}
	}
	return nil
}

// skipUnclaimed finishes the optional jobs whose partitions have no durable acks, and returns the others.
func (r *Recoverer) skipUnclaimed(ctx context.Context, jobs []*job) ([]*job, error) {
	err := forEach(jobs, func(j *job) error {
		if !j.GetOnlyIfClaimed() {
			return nil
		}
		h, err := r.opts.Guard.History(ctx, j.partition)
		if j.finished = err == nil && (len(h.Claims) == 0 || h.IsReleased() && !j.GetHasStaleReplica()); j.finished {
			return j.sendDone()
		}
		return err
	})
	return slices.DeleteFunc(jobs, func(j *job) bool { return j.finished }), err
}

// finishWaiting records that durable acks end or begin again, and then sends the last responses.
func (r *Recoverer) finishWaiting(ctx context.Context, jobs []*job) error {
	return forEach(jobs, func(j *job) error {
		record := r.opts.Guard.Resume
		if !j.isWaiting {
			return nil
		} else if j.GetRelease() {
			record = r.opts.Guard.Release
		}
		if err := record(ctx, j.partition, j.history); err != nil {
			return err
		}
		return j.sendDone()
	})
}

// forEach runs a step that makes bucket requests for several jobs at once, and returns the first error.
func forEach(jobs []*job, step func(*job) error) error {
	var group errgroup.Group
	group.SetLimit(fence.Concurrency)
	for _, j := range jobs {
		group.Go(func() error { return step(j) })
	}
	return group.Wait()
}

func (j *job) isFirstClaim() bool {
	return !slices.ContainsFunc(j.history.Claims, func(c fence.Claim) bool { return c != j.claim })
}

func (j *job) narrowestScope() scope {
	c := j.GetCheckpoint()
	if len(j.GetGaps()) > 0 {
		return allObjects
	}
	if c == nil {
		// Without another claim no ack was durable. An empty log may have a backup from before durable acks.
		if j.isFirstClaim() && (j.GetLeaderEpoch() == 0 || j.GetEndOffset() > j.GetStartOffset()) {
			return noObjects
		}
		return allObjects
	}
	s := noObjects // The checkpoint is exact if this process wrote it and has led ever since.
	for _, o := range j.history.Claims {
		switch {
		case o.LeaderEpoch < c.GetLeaderEpoch():
		case o.Broker != j.claim.Broker:
			return allObjects
		case o.BrokerEpoch != c.GetBrokerEpoch():
			s = recentObjects
		}
	}
	return s
}

// recoverBatch recovers logs from the objects of one scope, or widens their scope if those do not suffice.
func (r *Recoverer) recoverBatch(ctx context.Context, s scope, jobs []*job) error {
	found := &scan{pins: &catalog.Pins{}}
	if s != noObjects && len(jobs) > 0 {
		err := r.scans.Acquire(ctx, 1)
		if err != nil {
			return err
		}
		defer r.scans.Release(1)
		if found, err = r.scan(ctx, s, jobs); err != nil {
			return err
		}
	}
	var reading []*job
	for _, j := range jobs {
		stored := found.describe(j)
		j.plan = reconcile(j.local(), stored)
		j.committed = max(stored.committed, j.plan.acked)
		if s != allObjects && (len(j.plan.lost) > 0 || j.plan.end < j.GetCheckpoint().GetEndOffset()) {
			j.scope = allObjects
			continue
		}
		if len(j.plan.tail) > 0 {
			j.unread = catalog.Selection{
				Log: found.logs[j.partition], Range: storedlog.Range{First: j.plan.tail[0].First, Last: j.plan.end - 1},
			}
		}
		if err := r.begin(ctx, j); err != nil {
			return err
		}
		if !j.finished {
			reading = append(reading, j)
		}
	}
	// Partitions share objects, so reading them together is much cheaper. After an error, read each on its own.
	if r.read(ctx, reading...) == nil {
		return nil
	}
	failures := 0
	for _, j := range reading {
		if err := r.read(ctx, j); err == nil {
			failures = 0
		} else if failures++; failures == maxFailures || j.finish(err) != nil {
			return err
		}
	}
	return nil
}

func (j *job) local() localLog {
	l := localLog{
		start: j.GetStartOffset(), end: j.GetEndOffset(), durableEnd: j.GetCheckpoint().GetMatchingEndOffset(),
		isFirstClaim: j.isFirstClaim(), isTakeover: j.GetHasStaleReplica() && j.GetLeaderEpoch() > 0,
		mayLackAcks: j.GetStaleReplicaLacksDurableAcks() || j.history.IsReleased() && j.history.ReleasedBy != j.claim.Broker,
		isReleased:  j.history.IsReleased(),
	}
	for _, e := range j.GetLineage() {
		l.epochs = append(l.epochs, storedlog.Epoch{Epoch: e.GetEpoch(), Start: e.GetStartOffset()})
	}
	for _, gap := range j.GetGaps() {
		l.gaps = append(l.gaps, storedlog.Range{First: gap.GetFirst(), Last: gap.GetLast()})
	}
	return l
}

// begin sends the truncation, and finishes the job if the tail is empty.
func (r *Recoverer) begin(ctx context.Context, j *job) error {
	p, err := j.plan, j.history.Check(j.claim)
	reason := "not stored"
	if p.isOpenEnded || p.end == 0 {
		reason = "and possibly later ones: the previous leader may not have had durable acks"
	}
	for _, lost := range p.lost {
		if err == nil {
			err = r.lose(ctx, j, lost, reason)
		}
	}
	if err == nil {
		err = r.checkReplacement(ctx, j)
	}
	isTransient := j.isFirstClaim() || j.GetStaleReplicaLacksDurableAcks()
	if errors.Is(err, errLoss) && isTransient && p.acked > j.claim.HighWatermark {
		// The next leader epoch lacks this evidence, and must not take these records for unacknowledged.
		claim := j.claim
		claim.HighWatermark = p.acked
		if _, failure := r.opts.Guard.Claim(ctx, map[fence.Partition]fence.Claim{j.partition: claim}); failure != nil {
			return failure
		}
	}
	if err != nil {
		return j.finish(err)
	}
	if p.restart || p.from < j.GetEndOffset() || len(p.tail) > 0 {
		m := &walbridgev1.ReadTailsResponse{Log: j.index, StartOffset: &p.from, Restart: p.restart}
		if err := j.send(m); err != nil {
			return err
		}
	}
	if len(p.tail) == 0 {
		return j.finish(nil)
	}
	return nil
}

// checkReplacement reads the stored records that replace local ones in the repair of a gap. Only a read detects
// corruption, and after the truncation the intact copy would be gone.
func (r *Recoverer) checkReplacement(ctx context.Context, j *job) error {
	replaced, ok := j.unread.Intersect(storedlog.Range{First: j.plan.from, Last: j.GetEndOffset() - 1})
	if !ok || len(j.plan.tail) == 0 || len(j.GetGaps()) == 0 || j.GetAcceptLoss() {
		return nil
	}
	ended := false
	selections := []catalog.Selection{{Log: j.unread.Log, Range: replaced}}
	return catalog.ReadBatches(ctx, r.opts.Store, selections, func(_ int, c catalog.Chunk) error {
		if ended = ended || j.wasInFlight(c); ended || c.Lost == nil {
			return nil
		}
		return r.lose(ctx, j, c.Range, c.Lost.Error())
	})
}

// wasInFlight reports whether a chunk is lost because its upload never reached a quorum. If so, neither it nor a later
// record was acknowledged.
func (j *job) wasInFlight(c catalog.Chunk) bool {
	return c.Lost != nil && c.First >= j.committed && !c.Durable && !errors.Is(c.Lost, backends.ErrChecksum)
}

// read sends the unread records of the unfinished jobs, and finishes them unless it returns an error.
func (r *Recoverer) read(ctx context.Context, jobs ...*job) error {
	jobs = slices.DeleteFunc(slices.Clone(jobs), func(j *job) bool { return j.finished })
	var selections []catalog.Selection
	for _, j := range jobs {
		selections = append(selections, j.unread)
	}
	err := catalog.ReadBatches(ctx, r.opts.Store, selections, func(i int, c catalog.Chunk) error {
		if jobs[i].finished {
			return nil
		}
		return r.sendChunk(ctx, jobs[i], c)
	})
	for _, j := range jobs {
		if err == nil && !j.finished {
			err = j.finish(errors.New("the stored records have changed since they were listed"))
		}
	}
	return err
}

func (r *Recoverer) sendChunk(ctx context.Context, j *job, c catalog.Chunk) error {
	switch {
	case c.Lost == nil:
	case j.wasInFlight(c):
		return j.finish(nil)
	default:
		if err := r.lose(ctx, j, c.Range, c.Lost.Error()); err != nil {
			return j.finish(err)
		}
	}
	for chunk := range slices.Chunk(c.Batches, chunkBytes) {
		m := &walbridgev1.ReadTailsResponse{Log: j.index, Chunk: chunk, Crc32C: backends.Checksum(chunk)}
		if err := j.send(m); err != nil {
			return err
		}
	}
	if j.unread.First = c.Last + 1; c.Last >= j.unread.Last {
		return j.finish(nil)
	}
	return nil
}

// finish sends the last response for a log, or leaves that to finishWaiting. It returns an error only if sending fails.
func (j *job) finish(failure error) error {
	j.finished = true
	if failure != nil {
		return j.send(&walbridgev1.ReadTailsResponse{Log: j.index, Error: failure.Error(), DataLoss: errors.Is(failure, errLoss)})
	}
	if j.isWaiting = j.GetRelease() || j.history.IsReleased(); j.isWaiting {
		return nil
	}
	return j.sendDone()
}

func (j *job) sendDone() error {
	m := &walbridgev1.ReadTailsResponse{Log: j.index, Done: true}
	for _, d := range j.plan.durable[:min(len(j.plan.durable), maxRanges)] {
		m.Durable = append(m.Durable, &walbridgev1.OffsetRange{First: d.First, Last: d.Last})
	}
	return j.send(m)
}

// lose returns an error that wraps errLoss, unless an operator has accepted the loss.
func (r *Recoverer) lose(ctx context.Context, j *job, gap storedlog.Range, reason string) error {
	if !j.GetAcceptLoss() {
		return fmt.Errorf("%w: offsets %d to %d (%s)", errLoss, gap.First, gap.Last, reason)
	}
	r.opts.Logger.Error("data loss: recovering an RF=1 partition without committed records, as an operator accepted",
		"partition", j.partition.String(), "first_offset", gap.First, "last_offset", gap.Last, "err", reason)
	end := j.plan.end
	if gap.Last+1 >= end { // The log ends at the gap.
		end = min(end, gap.First)
	}
	return r.opts.Guard.AcceptLoss(ctx, j.partition, j.GetLeaderEpoch(), min(max(j.committed, gap.Last+1), end))
}
