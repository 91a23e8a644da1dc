package scale

import (
	"context"
	"fmt"
	"time"

	"github.com/walbridge/walbridge/command/trial/cooldown"
	"github.com/walbridge/walbridge/internal/sleep"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
	"github.com/walbridge/walbridge/server/relay/pointer"
)

// The limits of a relayed fetch.
const responseBytes, inlinePartitionBytes = 32 << 20, 1 << 20

// Assumed times: one way between zones, and the follower's handling of a response and of each of its bytes.
const (
	hopTime, responseTime = 500 * time.Microsecond, 500 * time.Microsecond
	byteTime              = 3 * time.Nanosecond
)

// The sizes of the parts of a Fetch request and its response, in bytes.
const (
	// fetchHeader includes TCP/IP.
	fetchHeader = 300
	// A partition with records appears in the response, in the next request, and in a response with its new high
	// watermark. So does its topic.
	partitionHeader, topicHeader = 38 + 33 + 38, 3 * 18
	pointerSize, objectSize      = 32, 110
)

// fetcher is a follower's replica fetcher thread. The leader's lock guards its fields.
type fetcher struct {
	leader     *Leader
	id, broker int32
	partitions []int
	news       chan struct{}
	next       map[int]int // the next batch of each partition
	// first is the index of the partition that is read first. Kafka moves those that had records to the end.
	first int

	backlog                  int
	isCatchingUp, readFailed bool
	cooldown                 cooldown.State
	pausedUntil              time.Time
	served                   *walbridgev1.FollowerTraffic
}

func newFetcher(l *Leader, id, broker int32) *fetcher {
	f := &fetcher{leader: l, id: id, broker: broker, news: make(chan struct{}, 1), next: map[int]int{}}
	f.served = f.newReport()
	return f
}

func (f *fetcher) newReport() *walbridgev1.FollowerTraffic {
	return &walbridgev1.FollowerTraffic{BrokerId: f.broker, State: &walbridgev1.FollowerState{}, Fetchers: 1}
}

// isReader reports whether the fetcher would read an upload.
func (f *fetcher) isReader() bool {
	return f.acceptsPointers() && !f.isCatchingUp
}

func (f *fetcher) acceptsPointers() bool {
	return !f.readFailed && !f.cooldown.IsActive(time.Now())
}

func (f *fetcher) withholdsNothing() bool {
	return !f.isReader() || f.leader.pacing.GetInlineReason() != ""
}

// addBacklog reports whether more stored bytes fit into the next response.
func (f *fetcher) addBacklog(bytes int) bool {
	f.backlog += bytes
	f.isCatchingUp = f.isCatchingUp || f.backlog > responseBytes
	return !f.isCatchingUp
}

// response holds the end of the batches of each partition with records.
type response struct {
	ends     map[int]int
	pointers []pointer.Pointer
	// stored is the bytes that the pointers cover. skipped is those of them that precede a fetch offset.
	inline, stored, skipped int
}

func (f *fetcher) run(ctx context.Context, daemons Daemons) {
	l := f.leader
	for {
		r, pause := f.respond()
		if pause > 0 && sleep.For(ctx, pause) == nil || len(r.ends) == 0 && await(ctx, f.news) {
			continue
		}
		sent := time.Now()
		if sleep.For(ctx, l.scaled(hopTime)) != nil {
			return
		}
		var read int
		var err error
		if len(r.pointers) > 0 {
			read, err = daemons.Fetch(ctx, f.broker, r.pointers)
		}
		_ = sleep.For(ctx, l.scaled(responseTime+time.Duration(r.inline+read)*byteTime))
		f.receive(r, read, err)
		_ = sleep.For(ctx, l.scaled(hopTime))
		if len(r.pointers) > 0 && err == nil {
			l.mu.Lock()
			f.served.RoundMicros = append(f.served.RoundMicros, uint32(time.Since(sent).Microseconds()))
			l.mu.Unlock()
		}
	}
}

// respond returns what the leader has for the fetcher now, or else how long the fetcher is still paused.
func (f *fetcher) respond() (r response, pause time.Duration) {
	l := f.leader
	l.mu.Lock()
	defer l.mu.Unlock()
	if pause = time.Until(f.pausedUntil); pause > 0 {
		return r, pause
	}
	r.ends = map[int]int{}
	for i, first := 0, f.first; i < len(f.partitions) && r.inline+r.stored < responseBytes; i++ {
		p := f.partitions[(first+i)%len(f.partitions)]
		if end := f.read(&r, p); end > f.next[p] {
			r.ends[p], f.first = end, (first+i+1)%len(f.partitions)
		}
	}
	if len(r.ends) > 0 {
		f.backlog, f.isCatchingUp = 0, f.isCatchingUp && r.inline+r.stored >= responseBytes/2
	}
	return r, 0
}

// read adds a partition's records to the response, and returns their end.
func (f *fetcher) read(r *response, partition int) int {
	l, from := f.leader, f.next[partition]
	p, end := &l.partitions[partition], from
	if from == len(p.batches) {
		return from
	}
	first := p.batches[from].run
	isStored := first.isStored(f)
	if !f.acceptsPointers() || !isStored && f.withholdsNothing() {
		end = min(len(p.batches), from+max(1, inlinePartitionBytes/l.BatchSize))
		r.inline += (end - from) * l.BatchSize
		return end
	}
	for end < len(p.batches) && (end-from)*l.BatchSize < responseBytes {
		next := p.batches[end].run
		if next == nil || next.isStored(f) != isStored {
			break
		}
		if end = next.end; isStored {
			r.pointers = append(r.pointers, next.pointers[f.id])
		}
	}
	if !isStored {
		r.inline += (end - from) * l.BatchSize
		return end
	}
	r.stored += (end - from) * l.BatchSize
	for i := from - 1; i >= 0 && p.batches[i].run == first; i-- {
		r.skipped += l.BatchSize
	}
	return end
}

// receive appends the response's records, except for those whose read has failed.
func (f *fetcher) receive(r response, read int, err error) {
	l, now, objects := f.leader, time.Now(), map[*pointer.Object]bool{}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range r.pointers {
		objects[p.Object] = true
	}
	l.traffic.Pointers += float64(pointerSize*len(r.pointers) + objectSize*len(objects))
	l.traffic.Headers += float64(fetchHeader + partitionHeader*len(r.ends) + topicHeader*min(topics, len(r.ends)))
	l.traffic.Inline += float64(r.inline)
	if f.readFailed {
		f.served.Topics = []*walbridgev1.ServedTopic{{InlineBytes: map[string]uint64{string(health.ReadFailed): uint64(r.inline)}}}
	}
	f.readFailed = err != nil
	if f.readFailed {
		f.cooldown.RecordFailure(now)
	} else if len(r.pointers) > 0 {
		f.cooldown.RecordSuccess()
		if read != r.stored+r.skipped {
			l.err = fmt.Errorf("broker %d has read %d bytes instead of %d", f.broker, read, r.stored+r.skipped)
		}
	}
	for partition, end := range r.ends {
		p := &l.partitions[partition]
		if err != nil && p.batches[f.next[partition]].run.isStored(f) {
			continue
		}
		for i := f.next[partition]; i < end; i++ {
			if p.batches[i].replicas++; p.batches[i].replicas == len(p.fetchers) {
				p.batches[i].replicated = now
			}
		}
		l.traffic.Records += float64((end - f.next[partition]) * l.BatchSize)
		f.next[partition] = end
	}
}
