package trial

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/walbridge/walbridge/command/trial/cooldown"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay"
	"github.com/walbridge/walbridge/server/relay/health"
	"github.com/walbridge/walbridge/server/relay/pointer"
)

// maxQueuedObjects limits the objects that wait for a follower. Normally the limit on their bytes applies first.
const maxQueuedObjects = 4096

// follower models a follower broker in another AZ, with one replica fetcher. It has one Fetch in flight at a time.
//
// A follower normally reads records from a bucket. Otherwise the leader sends them in its Fetch response: inline while the
// follower uses the relay, and directly during a cooldown. The trial counts both as inline bytes.
type follower struct {
	id     int32
	relay  *relay.Relay
	totals *followerTotals
	meter  *meter
	// queue holds the objects that the follower waits for, oldest first. The leader closes it.
	queue chan *object

	mu sync.Mutex
	// queuedBytes is the size of the objects in queue.
	queuedBytes int
	cooldown    cooldown.State
	// rounds has the duration of each successful fetch since the last takeReport, in microseconds. It models the relay's
	// round, which is the time from a response with pointers to the follower's next request.
	rounds []uint32
	// failedBytes is the size of the responses whose pointers could not be read since the last takeReport.
	failedBytes uint64
}

func newFollower(id int32, r *relay.Relay, totals *followerTotals, m *meter) *follower {
	return &follower{id: id, relay: r, totals: totals, meter: m, queue: make(chan *object, maxQueuedObjects)}
}

// offer passes an object to the follower before it is written, and reports whether the leader must list the follower as
// a reader in its upload. The leader skips an upload that has no readers. pacing is the latest response of the leader's
// relay, with its limits for uploads and fetches.
//
// If the object is not queued, the follower does not wait for the write. It has received the records inline, without delay.
func (f *follower) offer(o *object, pacing *walbridgev1.SessionResponse) (isReader bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.cooldown.IsActive(time.Now()):
		f.totals.addUndelayed(o, health.ReadFailed)
		return false
	case f.queuedBytes >= int(pacing.GetFetchBytes()) || len(f.queue) == cap(f.queue):
		f.totals.addUndelayed(o, health.CatchUp)
		return false
	case pacing.GetInlineReason() != "":
		// The relay currently declines uploads. It must still see this one, so that it notices when storing becomes
		// worthwhile again.
		f.totals.addUndelayed(o, health.Reason(pacing.GetInlineReason()))
		return true
	}
	f.queuedBytes += o.size()
	f.queue <- o
	return true
}

// run fetches the queued objects until the queue is closed. Each fetch waits for the oldest object, and includes the
// following objects that have been written by then.
func (f *follower) run() {
	next := <-f.queue
	for next != nil {
		<-next.written
		var response []*object
		for next != nil && next.isWritten() {
			response = append(response, next)
			next = f.pollQueue()
		}
		f.fetch(response)
		if next == nil {
			next = <-f.queue
		}
	}
}

// pollQueue returns the next object, or nil if the queue is empty.
func (f *follower) pollQueue() *object {
	select {
	case o := <-f.queue:
		return o
	default:
		return nil
	}
}

// fetch handles one Fetch response. If its pointers cannot be read, the follower receives their records inline.
func (f *follower) fetch(response []*object) {
	var stored []*object
	var pointers []pointer.Pointer
	size := 0
	for _, o := range response {
		size += o.size()
		if o.inlineReason != "" {
			f.totals.addInline(o, o.inlineReason)
			continue
		}
		stored = append(stored, o)
		pointers = append(pointers, o.pointers...)
	}
	f.mu.Lock()
	f.queuedBytes -= size
	f.mu.Unlock()
	if len(stored) == 0 {
		return
	}

	start := time.Now()
	records, err := f.relay.Read(context.Background(), pointers) // Read has its own timeout.
	if err != nil {
		f.meter.addError(opFetch, err)
		f.recordFailure(size)
		for _, o := range stored {
			f.totals.addInline(o, health.ReadFailed)
		}
		return
	}
	records.Free()
	f.recordSuccess(time.Since(start))
	for _, o := range stored {
		f.totals.addStored(o)
	}
}

func (f *follower) recordSuccess(round time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cooldown.RecordSuccess()
	f.rounds = append(f.rounds, uint32(round.Microseconds()))
}

func (f *follower) recordFailure(bytes int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failedBytes += uint64(bytes)
	f.cooldown.RecordFailure(time.Now())
}

// takeReport returns what the leader's agent has observed of this follower since the last call. The relay adapts its
// upload interval to the rounds, and probes its bucket after a failed read.
func (f *follower) takeReport() *walbridgev1.FollowerTraffic {
	f.mu.Lock()
	defer f.mu.Unlock()
	report := &walbridgev1.FollowerTraffic{
		BrokerId:    f.id,
		State:       &walbridgev1.FollowerState{},
		Fetchers:    1,
		RoundMicros: f.rounds,
	}
	if f.failedBytes > 0 {
		inlineBytes := map[string]uint64{string(health.ReadFailed): f.failedBytes}
		report.Topics = []*walbridgev1.ServedTopic{{TopicId: topicID, InlineBytes: inlineBytes}}
	}
	f.rounds = nil
	f.failedBytes = 0
	return report
}

// traffic counts the record bytes that the followers have received. Each byte counts once for each follower.
type traffic struct {
	// storedBytes were read from a bucket, through this many pointers.
	storedBytes float64
	pointers    float64
	// inlineBytes would have crossed AZs in a real cluster.
	inlineBytes map[health.Reason]float64
}

func (t traffic) totalBytes() float64 {
	total := t.storedBytes
	for _, bytes := range t.inlineBytes {
		total += bytes
	}
	return total
}

// inlineShare returns the fraction of the bytes that were sent inline, or 0 if there were no bytes.
func (t traffic) inlineShare() float64 {
	if t.totalBytes() == 0 {
		return 0
	}
	return 1 - t.storedBytes/t.totalBytes()
}

// followerTotals accumulates the results of all followers. The zero value is ready for concurrent use.
type followerTotals struct {
	// delays has the time from each batch's append until a follower had it.
	delays histogram

	mu       sync.Mutex
	received traffic
}

// addStored records that a follower has just read an object from a bucket.
func (t *followerTotals) addStored(o *object) {
	t.addDelays(o)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.received.storedBytes += float64(o.size())
	t.received.pointers += float64(len(o.pointers))
}

// addInline records that a follower has waited for an object, and has just received its records inline.
func (t *followerTotals) addInline(o *object, reason health.Reason) {
	t.addDelays(o)
	t.addInlineBytes(o.size(), reason)
}

// addUndelayed records that a follower has received an object's records inline as soon as they were appended.
func (t *followerTotals) addUndelayed(o *object, reason health.Reason) {
	for range o.batches {
		t.delays.add(0)
	}
	t.addInlineBytes(o.size(), reason)
}

func (t *followerTotals) addDelays(o *object) {
	oldest := time.Since(o.firstAppend)
	for i := range o.batches {
		t.delays.add(oldest - time.Duration(i)*o.batchInterval)
	}
}

func (t *followerTotals) addInlineBytes(bytes int, reason health.Reason) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.received.inlineBytes == nil {
		t.received.inlineBytes = map[health.Reason]float64{}
	}
	t.received.inlineBytes[reason] += float64(bytes)
}

// traffic returns a snapshot of the received bytes.
func (t *followerTotals) traffic() traffic {
	t.mu.Lock()
	defer t.mu.Unlock()
	snapshot := t.received
	snapshot.inlineBytes = maps.Clone(t.received.inlineBytes)
	return snapshot
}
