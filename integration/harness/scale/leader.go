package scale

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/internal/sleep"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/pointer"
)

// ClusterID is the modeled cluster's id.
const ClusterID = "scale"

const reportInterval = 500 * time.Millisecond

// Section is the batches of a partition from one number to another, exclusive.
type Section struct {
	Partition, From, To int
	Readers             []int32
}

// Daemons makes the calls of the leader's and the followers' agents.
type Daemons interface {
	// Copy returns a pointer for each section, or nil if the leader's daemon has not stored them.
	Copy(ctx context.Context, sections []Section) []pointer.Pointer
	// Fetch returns the number of bytes that a follower's daemon has read.
	Fetch(ctx context.Context, follower int32, pointers []pointer.Pointer) (int, error)
}

// Traffic counts what the followers have received.
type Traffic struct {
	// Records is the bytes of all records, and Inline of those that crossed AZs.
	Records, Inline float64
	// Pointers and Headers are the other cross-AZ bytes. Stock Kafka has at least as many headers, because it returns
	// a response for every append.
	Pointers, Headers float64
}

// Leader is the model. It mirrors the agent's classes RelayPolicy, UploadIndex, Fetcher and LocalFetchers. It has no
// upload timeout, because a daemon answers in time, and no fallback of a lagging follower: callers check the lag instead.
type Leader struct {
	Workload
	arrivals []arrival
	fetchers []*fetcher
	appended chan struct{} // wakes upload
	reports  int

	mu         sync.Mutex
	partitions []partition
	pacing     *walbridgev1.SessionResponse
	produced   [topics]int // batches since the last report
	traffic    Traffic
	start      time.Time
	err        error
}

type partition struct {
	batches  []batch
	uploaded int
	fetchers []*fetcher // in the order of their ids
}

type batch struct {
	appended time.Time
	// replicated is when the last follower got it.
	replicated time.Time
	replicas   int
	// run is nil until its upload has ended.
	run *run
}

// run is the result of uploading a partition's batches up to an end. It is sent inline to the fetchers without a pointer.
type run struct {
	end      int
	pointers map[int32]pointer.Pointer
}

// isStored reports whether the fetcher gets a pointer. The run may be nil.
func (r *run) isStored(f *fetcher) bool { return r != nil && r.pointers[f.id].Object != nil }

// NewLeader returns a leader that has not started.
func NewLeader(w Workload) *Leader {
	w = w.withDefaults()
	l := &Leader{
		Workload: w, arrivals: w.arrivals(), partitions: make([]partition, w.Partitions), appended: make(chan struct{}, 1),
		pacing: &walbridgev1.SessionResponse{},
	}
	byThread := map[[2]int]*fetcher{}
	for p, followers := range w.followers() {
		for _, id := range followers {
			key := [2]int{int(id), p % w.Fetchers}
			if byThread[key] == nil {
				byThread[key] = newFetcher(l, int32(len(l.fetchers)), id)
				l.fetchers = append(l.fetchers, byThread[key])
			}
			f := byThread[key]
			f.partitions, l.partitions[p].fetchers = append(f.partitions, p), append(l.partitions[p].fetchers, f)
		}
		slices.SortFunc(l.partitions[p].fetchers, func(a, b *fetcher) int { return cmp.Compare(a.id, b.id) })
	}
	return l
}

// Topic returns the id and the name of a partition's topic.
func (l *Leader) Topic(partition int) (id []byte, name string) {
	topic := partition % topics
	return append(make([]byte, 15), byte(1+topic)), fmt.Sprint("topic", topic)
}

// primingReports precede the traffic, and describe it, so that the daemon's moving averages need no warm-up.
const primingReports = 30

// Recv waits for the agent's next request to the leader's daemon. It is for one goroutine.
func (l *Leader) Recv(ctx context.Context) (*walbridgev1.SessionRequest, error) {
	if l.reports++; l.reports > primingReports && sleep.For(ctx, reportInterval) != nil {
		return nil, ctx.Err()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	r := &walbridgev1.SessionRequest{
		Enabled: true, Racks: map[int32]string{},
		Traffic: &walbridgev1.TrafficReport{
			IntervalMillis: uint32(reportInterval.Milliseconds()), ReplicaFetchers: uint32(l.Fetchers),
		},
	}
	for i := range int32(l.Brokers) {
		r.Racks[LeaderID+i] = Rack(LeaderID + i)
	}
	shares := l.shares()
	for topic := range min(topics, l.Partitions) {
		t, followers := &walbridgev1.TopicTraffic{Rule: walbridgev1.TopicRule_TOPIC_RULE_LISTED, Relayed: true}, map[int32]uint32{}
		t.TopicId, t.Name = l.Topic(topic)
		batches := float64(l.produced[topic])
		for p := topic; p < l.Partitions; p += topics {
			if t.Partitions++; l.start.IsZero() {
				batches += shares[p] * l.Rate / float64(l.BatchSize*l.TimeScale) * reportInterval.Seconds()
			}
			for _, f := range l.partitions[p].fetchers {
				followers[f.broker]++
			}
		}
		t.Bytes, t.EligibleBatches = uint64(batches*float64(l.BatchSize)), uint64(math.Round(batches))
		t.EligibleBytes, l.produced[topic] = t.Bytes, 0
		for id, count := range followers {
			t.Followers = append(t.Followers, &walbridgev1.TopicFollower{BrokerId: id, Partitions: count})
		}
		r.Traffic.Topics = append(r.Traffic.Topics, t)
	}
	for _, f := range l.fetchers {
		r.Followers, f.served = append(r.Followers, f.served), f.newReport()
	}
	return r, nil
}

// Rack returns the rack of a broker.
func Rack(broker int32) string { return zoneName(int(broker-LeaderID) % zones) }

func zoneName(zone int) string { return fmt.Sprintf("zone-%c", 'a'+zone) }

// Send applies a response of the leader's daemon.
func (l *Leader) Send(r *walbridgev1.SessionResponse) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pacing = r
	return nil
}

// Run produces the workload and replicates it until ctx is done. It returns an error if a daemon has returned the wrong
// number of bytes.
func (l *Leader) Run(ctx context.Context, daemons Daemons) error {
	l.mu.Lock()
	l.start = time.Now()
	l.mu.Unlock()
	var running sync.WaitGroup
	running.Go(func() { l.upload(ctx, daemons) })
	for _, f := range l.fetchers {
		running.Go(func() { f.run(ctx, daemons) })
	}
	l.produce(ctx)
	running.Wait()
	return l.err
}

func (l *Leader) produce(ctx context.Context) {
	const tick = 499_979 * time.Nanosecond // Its multiples do not coincide with those of the upload interval.
	for left := l.arrivals; len(left) > 0 && sleep.For(ctx, max(l.scaled(tick), l.scaled(left[0].at)-time.Since(l.start))) == nil; {
		l.mu.Lock()
		for now := time.Now(); len(left) > 0 && l.scaled(left[0].at) <= now.Sub(l.start); left = left[1:] {
			p, topic := &l.partitions[left[0].partition], left[0].partition%topics
			p.batches, l.produced[topic] = append(p.batches, batch{appended: now}), l.produced[topic]+1
			for _, f := range p.fetchers {
				if f.withholdsNothing() {
					wake(f.news)
				}
			}
		}
		l.mu.Unlock()
		wake(l.appended)
	}
}

// upload divides the new batches into objects of similar size, at the daemon's interval.
func (l *Leader) upload(ctx context.Context, daemons Daemons) {
	const combiners = 32
	var copies errgroup.Group
	copies.SetLimit(combiners)
	defer func() { _ = copies.Wait() }()
	for await(ctx, l.appended) {
		start := time.Now()
		sections, queued, pacing := l.scan()
		for len(sections) > 0 {
			limit := float64(queued) / max(1, math.Round(float64(queued*l.BatchSize)/float64(pacing.GetObjectBytes())))
			count, taken := 1, sections[0].To-sections[0].From
			for ; count < len(sections) && float64(taken+sections[count].To-sections[count].From) <= limit; count++ {
				taken += sections[count].To - sections[count].From
			}
			object := sections[:count]
			copies.Go(func() error { l.copy(ctx, daemons, object, pacing.GetCopyPerReader()); return nil })
			sections, queued = sections[count:], queued-taken
		}
		_ = sleep.For(ctx, time.Duration(pacing.GetCopyIntervalMicros())*time.Microsecond-time.Since(start))
	}
}

// scan returns the new sections that have readers, sorted by them, and their number of batches.
func (l *Leader) scan() (sections []Section, batches int, _ *walbridgev1.SessionResponse) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.partitions {
		p := &l.partitions[i]
		if p.uploaded == len(p.batches) {
			continue
		}
		s := Section{Partition: i, From: p.uploaded, To: len(p.batches)}
		for _, f := range p.fetchers {
			if f.isReader() {
				s.Readers = append(s.Readers, f.id)
			}
		}
		if p.uploaded = s.To; len(s.Readers) == 0 {
			l.publish(s, nil)
		} else {
			sections, batches = append(sections, s), batches+s.To-s.From
		}
	}
	slices.SortFunc(sections, func(a, b Section) int {
		appended := func(s Section) time.Time { return l.partitions[s.Partition].batches[s.From].appended }
		return cmp.Or(slices.Compare(a.Readers, b.Readers), appended(a).Compare(appended(b)), cmp.Compare(a.Partition, b.Partition))
	})
	return sections, batches, l.pacing
}

func (l *Leader) copy(ctx context.Context, daemons Daemons, sections []Section, isPerReader bool) {
	entries := sections
	if isPerReader {
		entries = nil
		for _, s := range sections {
			for i := range s.Readers {
				entries = append(entries, Section{s.Partition, s.From, s.To, s.Readers[i : i+1]})
			}
		}
		slices.SortStableFunc(entries, func(a, b Section) int { return cmp.Compare(a.Readers[0], b.Readers[0]) })
	}
	stored := map[int]map[int32]pointer.Pointer{} // by partition and reader
	for i, p := range daemons.Copy(ctx, entries) {
		if stored[entries[i].Partition] == nil {
			stored[entries[i].Partition] = map[int32]pointer.Pointer{}
		}
		for _, id := range entries[i].Readers {
			stored[entries[i].Partition][id] = p
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range sections {
		l.publish(s, stored[s.Partition])
	}
}

// publish records the result of an upload. The caller holds mu.
func (l *Leader) publish(s Section, stored map[int32]pointer.Pointer) {
	p, r := &l.partitions[s.Partition], &run{s.To, stored}
	for _, f := range p.fetchers {
		if r.isStored(f) && !f.addBacklog((s.To-s.From)*l.BatchSize) {
			delete(stored, f.id)
		}
		wake(f.news)
	}
	for i := s.From; i < s.To; i++ {
		p.batches[i].run = r
	}
}

// Pause stops the replica fetchers of one follower for an unscaled duration.
func (l *Leader) Pause(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.fetchers {
		if f.broker == l.fetchers[0].broker {
			f.pausedUntil = time.Now().Add(l.scaled(d))
		}
	}
}

// Traffic returns the totals since the start.
func (l *Leader) Traffic() Traffic {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.traffic
}

// Latency returns a quantile of the time until all followers had a batch, for the batches that were appended in a period
// after the start. All times are unscaled. A batch that is not replicated yet counts as an hour.
func (l *Leader) Latency(from, to time.Duration, quantile float64) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []time.Duration
	for _, p := range l.partitions {
		for _, b := range p.batches {
			if at := b.appended.Sub(l.start); at >= l.scaled(from) && at < l.scaled(to) {
				all = append(all, cmp.Or(b.replicated, b.appended.Add(time.Hour)).Sub(b.appended))
			}
		}
	}
	if slices.Sort(all); len(all) == 0 {
		return 0
	}
	return all[int(quantile*float64(len(all)-1))] / time.Duration(l.TimeScale)
}

// Recovery returns how long after a time the latency became normal for good: the median of every 250 ms is at most 1.5
// times that of the second before the disturbance. All times are unscaled, and since the start.
func (l *Leader) Recovery(disturbed, ended time.Duration) time.Duration {
	const window = 250 * time.Millisecond
	normal, recovered := l.Latency(disturbed-time.Second, disturbed-window, 0.5), ended
	for at := ended; at < l.Duration; at += window {
		if l.Latency(at, at+window, 0.5) > normal*3/2 {
			recovered = at + window
		}
	}
	return recovered - ended
}

func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// await and sleep return false if ctx is done first.
func await(ctx context.Context, c chan struct{}) bool {
	select {
	case <-c:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}
