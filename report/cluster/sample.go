package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// hedgeDelay is the time after which a request that any broker can serve is also sent to the next broker.
	hedgeDelay = 2 * time.Second
	// metadataLog is the name of KRaft's log. A broker lists it among its logs, but it is not a topic.
	metadataLog = "__cluster_metadata"
)

// sample is the state of the cluster's logs at one time.
type sample struct {
	at      time.Time
	brokers []kmsg.MetadataResponseBroker
	// partitions has all partitions in the metadata.
	partitions map[PartitionID]partitionMetadata
	// visibleTopics and topicsByID have all topics in the metadata.
	visibleTopics map[string]bool
	topicsByID    map[[16]byte]string
	// logs has the partitions whose leader has responded.
	logs map[PartitionID]Log
	// failures has the error of each broker whose request has failed, by broker id.
	failures map[int32]error
	// hiddenTopics has the topics that have a log on some broker, but are not in the metadata.
	hiddenTopics map[string]bool
}

// partitionMetadata has the ids of the brokers that the metadata names for a partition.
type partitionMetadata struct {
	leader   int32
	replicas []int32
	isr      []int32
	// adding has those of the replicas that a reassignment is adding.
	adding []int32
}

// partitionNumbers lists some partitions by topic.
type partitionNumbers map[string][]int32

// takeSample queries all brokers in parallel. Some of them may fail. It returns an error only if it could not sample any log,
// or if ctx is done.
func takeSample(ctx context.Context, client *kgo.Client) (*sample, error) {
	response, err := requestFromAnyBroker(ctx, client, func() kmsg.Request { return kmsg.NewPtrMetadataRequest() })
	if err != nil {
		return nil, fmt.Errorf("fetch metadata: %w", err)
	}
	metadata := response.(*kmsg.MetadataResponse)
	if len(metadata.Topics) == 0 {
		return nil, errors.New("no topic is visible: either the cluster has none, or the user lacks the permission to Describe " +
			"topics. The user needs Describe on the cluster, and Describe and DescribeConfigs on all topics")
	}

	s := newSample(metadata)
	partitionsByLeader := s.partitionsByLeader()
	logsByBroker := map[int32]brokerLogs{}
	var mu sync.Mutex // It guards the maps that the goroutines change.
	var requests sync.WaitGroup
	for _, broker := range metadata.Brokers {
		id := broker.NodeID
		requests.Go(func() {
			logs, brokerErr := sampleBroker(ctx, client.Broker(int(id)), partitionsByLeader[id])
			mu.Lock()
			defer mu.Unlock()
			if brokerErr != nil {
				s.failures[id] = brokerErr
				return
			}
			logsByBroker[id] = logs
		})
	}
	requests.Wait()
	s.findAddingReplicas(ctx, client)
	s.addLogs(logsByBroker)

	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case len(s.logs) > 0:
		return s, nil
	case len(s.failures) == 0:
		return nil, errors.New("no partition has an available leader")
	}
	failedBrokers := slices.Sorted(maps.Keys(s.failures))
	first := failedBrokers[0]
	return nil, fmt.Errorf("no log could be sampled; broker %d: %w", first, s.failures[first])
}

// newSample returns a sample that has the metadata, but no logs yet.
func newSample(metadata *kmsg.MetadataResponse) *sample {
	s := &sample{
		at:            time.Now(),
		brokers:       metadata.Brokers,
		topicsByID:    map[[16]byte]string{},
		partitions:    map[PartitionID]partitionMetadata{},
		visibleTopics: map[string]bool{},
		logs:          map[PartitionID]Log{},
		failures:      map[int32]error{},
		hiddenTopics:  map[string]bool{},
	}
	for _, topic := range metadata.Topics {
		if topic.Topic == nil {
			continue
		}
		s.visibleTopics[*topic.Topic] = true
		s.topicsByID[topic.TopicID] = *topic.Topic
		for _, partition := range topic.Partitions {
			id := PartitionID{Topic: *topic.Topic, Number: partition.Partition}
			s.partitions[id] = partitionMetadata{leader: partition.Leader, replicas: partition.Replicas, isr: partition.ISR}
		}
	}
	return s
}

// partitionsByLeader returns the partitions that each broker leads, by broker id.
func (s *sample) partitionsByLeader() map[int32]partitionNumbers {
	byLeader := map[int32]partitionNumbers{}
	for id, partition := range s.partitions {
		if byLeader[partition.leader] == nil {
			byLeader[partition.leader] = partitionNumbers{}
		}
		led := byLeader[partition.leader]
		led[id.Topic] = append(led[id.Topic], id.Number)
	}
	return byLeader
}

// findAddingReplicas marks the replicas that a reassignment is adding. After a failure, they count as ordinary replicas.
func (s *sample) findAddingReplicas(ctx context.Context, client *kgo.Client) {
	underReplicated := kadm.TopicsSet{}
	for id, partition := range s.partitions {
		if len(partition.isr) < len(partition.replicas) {
			underReplicated.Add(id.Topic, id.Number)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, optionalTimeout)
	defer cancel()
	reassignments, _ := kadm.NewClient(client).ListPartitionReassignments(ctx, underReplicated) // It sends nothing for an empty set.
	reassignments.Each(func(reassignment kadm.ListPartitionReassignmentsResponse) {
		id := PartitionID{Topic: reassignment.Topic, Number: reassignment.Partition}
		partition, exists := s.partitions[id]
		if exists {
			partition.adding = reassignment.AddingReplicas
			s.partitions[id] = partition
		}
	})
}

// addLogs records the log of each partition on its leader, and the topics that only the logs reveal.
func (s *sample) addLogs(byBroker map[int32]brokerLogs) {
	for broker, logs := range byBroker {
		for id, size := range logs.sizes {
			end, isLeader := logs.endOffsets[id]
			if isLeader {
				partition := s.partitions[id]
				s.logs[id] = Log{
					Leader: broker, Replicas: partition.steadyReplicas(), End: end, Size: size, Copies: partition.copies(id, byBroker),
				}
			} else if !s.visibleTopics[id.Topic] && id.Topic != metadataLog {
				s.hiddenTopics[id.Topic] = true
			}
		}
	}
}

// steadyReplicas returns the replicas without the followers that a reassignment is adding.
func (p partitionMetadata) steadyReplicas() []int32 {
	isAdding := func(id int32) bool { return id != p.leader && slices.Contains(p.adding, id) }
	return slices.DeleteFunc(slices.Clone(p.replicas), isAdding)
}

// copies returns the state of the partition's log on each follower.
func (p partitionMetadata) copies(id PartitionID, byBroker map[int32]brokerLogs) []Copy {
	var copies []Copy
	for _, broker := range p.replicas {
		if broker == p.leader {
			continue
		}
		replica := Copy{Broker: broker, IsInSync: slices.Contains(p.isr, broker), Size: unknownSize}
		logs, hasResponded := byBroker[broker]
		if hasResponded {
			replica.Size = logs.sizes[id]
		}
		copies = append(copies, replica)
	}
	return copies
}

// brokerLogs is what one broker has returned about its logs.
type brokerLogs struct {
	// sizes has the size in bytes of every log on the broker, including those of followers and of hidden topics.
	sizes map[PartitionID]int64
	// endOffsets has the offset of the next record, for the partitions that the broker leads.
	endOffsets map[PartitionID]int64
}

// sampleBroker queries one broker. led has the partitions that the broker leads according to the metadata.
func sampleBroker(ctx context.Context, broker *kgo.Broker, led partitionNumbers) (brokerLogs, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	sizes, err := readLogSizes(ctx, broker)
	if err != nil {
		return brokerLogs{}, err
	}
	endOffsets, err := readEndOffsets(ctx, broker, led)
	if err != nil {
		return brokerLogs{}, err
	}
	return brokerLogs{sizes: sizes, endOffsets: endOffsets}, nil
}

// readLogSizes returns the size of every log on a broker, in bytes.
func readLogSizes(ctx context.Context, broker *kgo.Broker) (map[PartitionID]int64, error) {
	// The client's own retries would spend the whole timeout on a broker that refuses connections. So this retries just once,
	// in case the connection has been closed since the previous sample.
	response, err := broker.Request(ctx, kmsg.NewPtrDescribeLogDirsRequest())
	if err != nil {
		response, err = broker.Request(ctx, kmsg.NewPtrDescribeLogDirsRequest())
	}
	if err != nil {
		return nil, err
	}
	logDirs := response.(*kmsg.DescribeLogDirsResponse)

	// An unauthorized request returns no directories. It also returns an error code, but only from version 3 of the response.
	err = kerr.ErrorForCode(logDirs.ErrorCode)
	if err != nil && !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return nil, err
	}
	if len(logDirs.Dirs) == 0 {
		return nil, errors.New("cannot read log sizes without the permission to Describe the cluster; with IAM on Amazon " +
			"MSK, allow kafka-cluster:DescribeCluster and kafka-cluster:DescribeClusterDynamicConfiguration")
	}

	sizes := map[PartitionID]int64{}
	for _, dir := range logDirs.Dirs {
		for _, topic := range dir.Topics {
			for _, partition := range topic.Partitions {
				if partition.IsFuture { // This is the incomplete copy of a log that is moving to another directory.
					continue
				}
				sizes[PartitionID{Topic: topic.Topic, Number: partition.Partition}] = partition.Size
			}
		}
	}
	return sizes, nil
}

// readEndOffsets returns the offset of the next record in each of the given partitions. It leaves out a partition for which the
// broker returns an error, for example because it is no longer the leader.
func readEndOffsets(ctx context.Context, broker *kgo.Broker, partitions partitionNumbers) (map[PartitionID]int64, error) {
	response, err := broker.RetriableRequest(ctx, newEndOffsetsRequest(partitions))
	if err != nil {
		return nil, err
	}
	endOffsets := map[PartitionID]int64{}
	for _, topic := range response.(*kmsg.ListOffsetsResponse).Topics {
		for _, partition := range topic.Partitions {
			if partition.ErrorCode == 0 {
				endOffsets[PartitionID{Topic: topic.Topic, Number: partition.Partition}] = partition.Offset
			}
		}
	}
	return endOffsets, nil
}

func newEndOffsetsRequest(partitions partitionNumbers) *kmsg.ListOffsetsRequest {
	const latestTimestamp = -1 // In ListOffsets, this timestamp selects the end of the log.
	request := kmsg.NewPtrListOffsetsRequest()
	for name, numbers := range partitions {
		topic := kmsg.NewListOffsetsRequestTopic()
		topic.Topic = name
		for _, number := range numbers {
			partition := kmsg.NewListOffsetsRequestTopicPartition()
			partition.Partition = number
			partition.Timestamp = latestTimestamp
			topic.Partitions = append(topic.Partitions, partition)
		}
		request.Topics = append(request.Topics, topic)
	}
	return request
}

// requestFromAnyBroker returns the first response from any broker. It sends the request to one broker after another, and moves
// on after a failure or after hedgeDelay, without canceling the earlier requests. If no broker responds within requestTimeout,
// it returns the first error. The client's own routing is not used, because it can spend the whole timeout on one unreachable
// broker.
//
// newRequest must return a new value each time, because several requests can be in flight at once.
func requestFromAnyBroker(ctx context.Context, client *kgo.Client, newRequest func() kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	type result struct {
		response kmsg.Response
		err      error
	}
	brokers := slices.Concat(client.SeedBrokers(), client.DiscoveredBrokers())
	results := make(chan result, len(brokers)) // No goroutine blocks, even after this function has returned.

	var firstErr error
	started := 0
	failed := 0
	for failed < len(brokers) {
		if started < len(brokers) {
			broker := brokers[started]
			started++
			go func() {
				response, err := broker.RetriableRequest(ctx, newRequest())
				results <- result{response: response, err: err}
			}()
		}
		select {
		case finished := <-results:
			if finished.err == nil {
				return finished.response, nil
			}
			failed++
			if firstErr == nil {
				firstErr = finished.err
			}
		case <-time.After(hedgeDelay):
		case <-ctx.Done():
			if firstErr != nil {
				return nil, firstErr
			}
			return nil, ctx.Err()
		}
	}
	return nil, firstErr
}
