package savings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// minSampled is the fraction of a partition's lifetime in the measurement that its samples must span. It tolerates a
// leader election during the first or last sample of a long measurement.
const minSampled = 0.95

// hedgeDelay is the time after which a request for any broker is also sent to the next one.
const hedgeDelay = 2 * time.Second

// sample is the state of the cluster's logs at one time.
type sample struct {
	at time.Time
	// leaders has all partitions in the metadata, and logs has those whose leader responded.
	leaders map[Partition]int32
	logs    map[Partition]Log
	// failures has the error of each broker that failed a request.
	failures map[int32]error
	// hidden has the topics with logs that are not in the metadata.
	hidden map[string]bool
}

// takeSample returns an error if no log could be sampled, or if ctx is done.
func takeSample(ctx context.Context, client *kgo.Client) (sample, error) {
	response, err := requestAny(ctx, client, func() kmsg.Request { return kmsg.NewPtrMetadataRequest() })
	if err != nil {
		return sample{}, fmt.Errorf("fetch metadata: %w", err)
	}
	metadata := response.(*kmsg.MetadataResponse)
	if len(metadata.Topics) == 0 {
		return sample{}, errors.New("no topic is visible: either the cluster has none, or the user lacks the " +
			"permission to Describe topics. It needs Describe on the cluster, and Describe and DescribeConfigs on " +
			"all topics")
	}
	s := sample{
		at: time.Now(), leaders: map[Partition]int32{}, logs: map[Partition]Log{}, failures: map[int32]error{},
		hidden: map[string]bool{},
	}
	isVisible, replicas := map[string]bool{}, map[Partition][]int32{}
	led := map[int32]map[string][]int32{} // partition numbers by leader and topic
	for _, b := range metadata.Brokers {
		led[b.NodeID] = map[string][]int32{}
	}
	for _, t := range metadata.Topics {
		if t.Topic == nil {
			continue
		}
		isVisible[*t.Topic] = true
		for _, p := range t.Partitions {
			id := Partition{*t.Topic, p.Partition}
			s.leaders[id], replicas[id] = p.Leader, p.Replicas
			if topics, ok := led[p.Leader]; ok {
				topics[id.Topic] = append(topics[id.Topic], id.Number)
			}
		}
	}

	var mu sync.Mutex
	var wg sync.WaitGroup
	for broker, topics := range led {
		wg.Go(func() {
			sizes, ends, brokerErr := sampleBroker(ctx, client.Broker(int(broker)), topics)
			mu.Lock()
			defer mu.Unlock()
			if brokerErr != nil {
				s.failures[broker] = brokerErr
			}
			for p, size := range sizes {
				if end, ok := ends[p]; ok {
					s.logs[p] = Log{Leader: broker, Replicas: replicas[p], End: end, Size: size}
				} else if !isVisible[p.Topic] && p.Topic != "__cluster_metadata" { // The KRaft log is not a topic.
					s.hidden[p.Topic] = true
				}
			}
		})
	}
	wg.Wait()
	switch {
	case ctx.Err() != nil:
		return sample{}, ctx.Err()
	case len(s.logs) > 0:
		return s, nil
	case len(s.failures) == 0:
		return sample{}, errors.New("no partition has an available leader")
	}
	first := slices.Min(slices.Collect(maps.Keys(s.failures)))
	return sample{}, fmt.Errorf("no log could be sampled; broker %d: %w", first, s.failures[first])
}

// sampleBroker returns the sizes in bytes of all logs on a broker, and the end offsets of the given partitions.
func sampleBroker(
	ctx context.Context, broker *kgo.Broker, topics map[string][]int32,
) (sizes, ends map[Partition]int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	// The client's own retries would spend the whole timeout on a broker that refuses connections.
	response, err := broker.Request(ctx, kmsg.NewPtrDescribeLogDirsRequest())
	if err != nil { // The connection may have been closed since the last sample.
		response, err = broker.Request(ctx, kmsg.NewPtrDescribeLogDirsRequest())
	}
	if err != nil {
		return nil, nil, err
	}
	dirs := response.(*kmsg.DescribeLogDirsResponse)
	if err = kerr.ErrorForCode(dirs.ErrorCode); err != nil && !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return nil, nil, err
	}
	if len(dirs.Dirs) == 0 { // Before version 3, an authorization failure has no error code.
		return nil, nil, errors.New("cannot read log sizes without the permission to Describe the cluster")
	}
	sizes, ends = map[Partition]int64{}, map[Partition]int64{}
	for _, dir := range dirs.Dirs {
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				if !p.IsFuture { // The target of a move between log directories.
					sizes[Partition{t.Topic, p.Partition}] = p.Size
				}
			}
		}
	}
	if response, err = broker.RetriableRequest(ctx, endOffsetsRequest(topics)); err != nil {
		return nil, nil, err
	}
	for _, t := range response.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				ends[Partition{t.Topic, p.Partition}] = p.Offset
			}
		}
	}
	return sizes, ends, nil
}

func endOffsetsRequest(topics map[string][]int32) *kmsg.ListOffsetsRequest {
	const latest = -1
	request := kmsg.NewPtrListOffsetsRequest()
	for name, numbers := range topics {
		t := kmsg.NewListOffsetsRequestTopic()
		t.Topic = name
		for _, number := range numbers {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp = number, latest
			t.Partitions = append(t.Partitions, p)
		}
		request.Topics = append(request.Topics, t)
	}
	return request
}

// requestAny returns the first response of any broker. It tries the next broker after a failure or after hedgeDelay.
// The client's own routing can spend the whole timeout on one unreachable broker.
func requestAny(ctx context.Context, client *kgo.Client, newRequest func() kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	type result struct {
		response kmsg.Response
		err      error
	}
	brokers := slices.Concat(client.SeedBrokers(), client.DiscoveredBrokers())
	results := make(chan result, len(brokers))
	var firstErr error
	for started, failed := 0, 0; failed < len(brokers); {
		if started < len(brokers) {
			broker := brokers[started]
			started++
			go func() {
				response, err := broker.RetriableRequest(ctx, newRequest())
				results <- result{response, err}
			}()
		}
		select {
		case r := <-results:
			if r.err == nil {
				return r.response, nil
			}
			firstErr, failed = cmp.Or(firstErr, r.err), failed+1
		case <-time.After(hedgeDelay):
		case <-ctx.Done():
			return nil, cmp.Or(firstErr, ctx.Err())
		}
	}
	return nil, firstErr
}

// span is the time from the first to the last observation.
type span struct{ first, last time.Time }

func (s *span) extend(to time.Time) { s.first, s.last = cmp.Or(s.first, to), to }
func (s *span) seconds() float64    { return s.last.Sub(s.first).Seconds() }

// gapTracker finds the data that is missing from a series of samples. Missing samples between two good ones are no gap,
// because [Meter] uses differences.
type gapTracker struct {
	partitions map[Partition]*history
	// hidden counts the samples in which a topic was hidden.
	hidden map[string]int
}

type history struct {
	listed, sampled span
	// leader and err describe the last failed request.
	leader int32
	err    error
}

func (g *gapTracker) add(s sample) {
	if g.partitions == nil {
		g.partitions, g.hidden = map[Partition]*history{}, map[string]int{}
	}
	for topic := range s.hidden {
		g.hidden[topic]++
	}
	for p, leader := range s.leaders {
		if g.partitions[p] == nil {
			g.partitions[p] = &history{}
		}
		h := g.partitions[p]
		h.listed.extend(s.at)
		if _, ok := s.logs[p]; ok {
			h.sampled.extend(s.at)
		} else if err := s.failures[leader]; err != nil {
			h.leader, h.err = leader, err
		}
	}
}

// annotate returns the load with its gaps.
func (g *gapTracker) annotate(l Load) Load {
	// The metadata lags behind the creation and deletion of logs, so one sample does not prove that a topic is hidden.
	hidden := maps.Clone(g.hidden)
	maps.DeleteFunc(hidden, func(_ string, samples int) bool { return samples < 2 })
	l.FailedBrokers = map[int32]error{}
	for p, h := range g.partitions {
		delete(hidden, p.Topic)
		if h.sampled.seconds() >= minSampled*h.listed.seconds() {
			continue
		}
		l.Incomplete = append(l.Incomplete, p.Topic)
		if h.err != nil {
			l.FailedBrokers[h.leader] = h.err
		}
	}
	l.Incomplete, l.Hidden = sortedSet(l.Incomplete), slices.Sorted(maps.Keys(hidden))
	return l
}
