package trial

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/walbridge/walbridge/internal/sleep"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/cost/costmodel"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/recordbatch"
	"github.com/walbridge/walbridge/server/relay"
	"github.com/walbridge/walbridge/server/relay/batchstore"
	"github.com/walbridge/walbridge/server/relay/health"
	"github.com/walbridge/walbridge/server/relay/pointer"
)

const (
	// partitionCount is the number of partitions that the leader has. All of them have the same two followers, as in a
	// cluster of three brokers.
	partitionCount = 32
	// batchSize is the size of every record batch, in bytes.
	batchSize = costmodel.DefaultBatchSize
	// maxSectionBatches limits the batches of one partition in an object. An object can then have 32 MiB, which is more
	// than the relay ever requests.
	maxSectionBatches = 64
	// reportInterval is the time between two traffic reports of an agent.
	reportInterval = 500 * time.Millisecond
	// primingReports is the number of reports that are sent at once at the start. They fill the relay's moving averages,
	// so that the first record is paced like all later ones.
	primingReports = 30
)

// topicID is the id of the only modeled topic.
var topicID = bytes.Repeat([]byte{1}, 16)

// leader models a leader broker and its agent. Its producers append batches at a steady rate, and it uploads them at
// the interval that its relay requests.
type leader struct {
	relay     *relay.Relay
	followers []*follower
	// batchInterval is the time between two appended batches.
	batchInterval time.Duration
	// maxLateness is how long an upload may be overdue before the host counts as too slow for its batches.
	maxLateness time.Duration
	// content is maxSectionBatches batches. Every section is a prefix of it.
	content []byte

	// pacing is the relay's latest response in the session. hasPacing is closed when the first one arrives.
	pacing    atomic.Pointer[walbridgev1.SessionResponse]
	hasPacing chan struct{}
}

// newLeader returns a leader without followers. The rate is in bytes per second.
func newLeader(r *relay.Relay, rate float64, latencyTarget time.Duration) *leader {
	// The batch needs only a valid header. Encryption makes the stored bytes incompressible.
	batch := make([]byte, batchSize)
	binary.BigEndian.PutUint32(batch[recordbatch.LengthAt:], batchSize-recordbatch.LogOverhead)
	batch[recordbatch.MagicAt] = recordbatch.Magic
	return &leader{
		relay:         r,
		batchInterval: time.Duration(batchSize / rate * float64(time.Second)),
		maxLateness:   latencyTarget,
		content:       bytes.Repeat(batch, maxSectionBatches),
		hasPacing:     make(chan struct{}),
	}
}

// production is the result of [leader.run].
type production struct {
	// elapsed is how long the leader produced. It is less than the requested duration after an interruption.
	elapsed time.Duration
	// batches counts the uploaded batches, and skippedBatches those that the host was too slow to generate.
	batches        int
	skippedBatches int
}

// run produces for the duration or until ctx is done, and then waits until the followers have all records.
func (l *leader) run(ctx context.Context, duration time.Duration) production {
	select {
	case <-l.hasPacing:
	case <-ctx.Done():
		return production{}
	}
	var fetchers sync.WaitGroup
	for _, f := range l.followers {
		fetchers.Go(f.run)
	}
	var writes sync.WaitGroup
	result := l.produce(ctx, duration, &writes)
	writes.Wait()
	for _, f := range l.followers {
		close(f.queue)
	}
	fetchers.Wait()
	return result
}

// produce starts an upload at each interval. Batch n counts as appended n batch intervals after the start, regardless
// of when its upload begins, so that a stall shows in the delay.
func (l *leader) produce(ctx context.Context, duration time.Duration, writes *sync.WaitGroup) production {
	var result production
	start := time.Now()
	for result.elapsed < duration {
		interval := time.Duration(l.pacing.Load().GetCopyIntervalMicros()) * time.Microsecond
		due := min(result.elapsed+interval, duration)
		if sleep.For(ctx, due-time.Since(start)) != nil {
			break
		}
		result.elapsed = min(time.Since(start), duration)

		next := result.batches + result.skippedBatches
		end := int(result.elapsed / l.batchInterval)
		skipped := l.batchesToSkip(result.elapsed-due, end-next)
		result.skippedBatches += skipped
		next += skipped
		result.batches += end - next
		l.upload(start.Add(time.Duration(next+1)*l.batchInterval), end-next, writes)
	}
	return result
}

// batchesToSkip returns how many of the waiting batches are dropped because their upload is late. Without this, a slow
// host would send ever larger uploads instead of reporting a lower rate.
func (l *leader) batchesToSkip(lateness time.Duration, waiting int) int {
	if lateness <= l.maxLateness {
		return 0
	}
	return min(int(lateness/l.batchInterval), waiting)
}

// upload divides consecutive batches into objects of about the size that the relay requests, and writes the objects in
// parallel, as the agent does. firstAppend is when the first batch was appended.
func (l *leader) upload(firstAppend time.Time, batches int, writes *sync.WaitGroup) {
	if batches == 0 {
		return
	}
	pacing := l.pacing.Load()
	objects := int(math.Round(float64(batches*batchSize) / float64(pacing.GetObjectBytes())))
	objects = max(objects, 1)
	for i := range objects {
		from := batches * i / objects
		to := batches * (i + 1) / objects
		o := &object{
			firstAppend:   firstAppend.Add(time.Duration(from) * l.batchInterval),
			batchInterval: l.batchInterval,
			batches:       to - from,
			written:       make(chan struct{}),
		}
		var readers []int32
		for _, f := range l.followers {
			if f.offer(o, pacing) {
				readers = append(readers, f.id)
			}
		}
		if len(readers) == 0 {
			continue
		}
		// Write returns within the relay's timeout, which bounds the number of these goroutines.
		writes.Go(func() {
			o.pointers, o.inlineReason = l.relay.Write(l.sections(o.batches, readers))
			close(o.written)
		})
	}
}

// sections distributes a number of batches evenly over the partitions.
func (l *leader) sections(batches int, readers []int32) []batchstore.Section {
	sections := make([]batchstore.Section, min(batches, partitionCount))
	for i := range sections {
		from := batches * i / len(sections)
		to := batches * (i + 1) / len(sections)
		content := l.content[:(to-from)*batchSize]
		entry := &framev1.Entry{TopicId: topicID, Partition: int32(i), Length: uint32(len(content))}
		sections[i] = batchstore.Section{Section: frame.Section{Entry: entry, Chunks: [][]byte{content}}, Readers: readers}
	}
	return sections
}

// object is consecutive batches that the leader passes to one call of [relay.Relay.Write].
type object struct {
	firstAppend   time.Time
	batchInterval time.Duration
	batches       int

	// written is closed when the write has returned. Then either pointers or inlineReason is set.
	written      chan struct{}
	pointers     []pointer.Pointer
	inlineReason health.Reason
}

func (o *object) size() int { return o.batches * batchSize }

func (o *object) isWritten() bool {
	select {
	case <-o.written:
		return true
	default:
		return false
	}
}

// session takes the place of the gRPC stream between the leader's agent and its daemon.
type session struct {
	grpc.ServerStream
	ctx    context.Context
	leader *leader
	// reports counts the calls of Recv.
	reports int
}

// Send receives the relay's pacing.
func (s *session) Send(pacing *walbridgev1.SessionResponse) error {
	previous := s.leader.pacing.Swap(pacing)
	if previous == nil {
		close(s.leader.hasPacing)
	}
	return nil
}

// Recv waits for the agent's next traffic report.
func (s *session) Recv() (*walbridgev1.SessionRequest, error) {
	s.reports++
	if s.reports > primingReports && sleep.For(s.ctx, reportInterval) != nil {
		return nil, s.ctx.Err()
	}
	batches := uint64(reportInterval / s.leader.batchInterval)
	topic := &walbridgev1.TopicTraffic{
		TopicId:         topicID,
		Name:            "trial",
		Rule:            walbridgev1.TopicRule_TOPIC_RULE_LISTED,
		Relayed:         true,
		Partitions:      partitionCount,
		Bytes:           batches * batchSize,
		EligibleBytes:   batches * batchSize,
		EligibleBatches: batches,
	}
	request := &walbridgev1.SessionRequest{
		Enabled: true,
		Racks:   map[int32]string{},
		Traffic: &walbridgev1.TrafficReport{
			IntervalMillis:  uint32(reportInterval.Milliseconds()),
			ReplicaFetchers: 1,
			Topics:          []*walbridgev1.TopicTraffic{topic},
		},
	}
	for id := range int32(brokerCount) {
		request.Racks[id] = fmt.Sprintf("rack-%d", id)
	}
	for _, f := range s.leader.followers {
		topic.Followers = append(topic.Followers, &walbridgev1.TopicFollower{BrokerId: f.id, Partitions: partitionCount})
		request.Followers = append(request.Followers, f.takeReport())
	}
	return request, nil
}
