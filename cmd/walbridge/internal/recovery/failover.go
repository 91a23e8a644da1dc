package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/internal/topiclist"
)

const (
	// These broker properties enable durable acks. DescribeConfigs returns their values only if the agent runs.
	acksKey   = "walbridge.durable.acks.enable"
	backupKey = "walbridge.backup.enable"
	topicsKey = "walbridge.backup.topics"
	// noTarget is the target of a partition that no broker can recover.
	noTarget = -1

	// pollInterval limits the load on the recovering brokers.
	pollInterval = time.Second
	// stepTimeout bounds the requests of one poll, so that a frozen target does not stall the others.
	stepTimeout = 15 * time.Second
	// describeAttempts limits the first requests, each of which may go to the frozen broker or to a busy one.
	describeAttempts = 6
	// controllerTimeout exceeds the 60 seconds for which a broker waits for the response of a frozen controller.
	controllerTimeout = 75 * time.Second
)

// Failover moves the RF=1 partitions of a dead broker to live ones. It only reassigns partitions and elects leaders;
// each new leader fences the old one and recovers the log from the buckets (ADR 31). All state is in the cluster's
// metadata, so an interrupted run can be repeated.
type Failover struct {
	Kafka    *kgo.Client
	BrokerID int32
	// Targets restricts the new leaders. Empty means all live brokers with durable acks.
	Targets []int32
	// DryRun reports the plan without changing the cluster.
	DryRun bool
	// Progress is as in [Job].
	Progress func(line func() string) (stop func())

	// selections has the topics with durable acks on each possible target, and load its number of partitions.
	selections map[int32]*regexp.Regexp
	load       map[int32]int
	compacted  map[string]bool  // by topic
	moves      map[string]*Move // by partition name
}

// Move is the state of one partition.
type Move struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Target is the new broker, or -1 if the partition stays offline because no target has durable acks for it.
	Target int32 `json:"target"`
	// Done reports that the target serves the partition and is its only replica.
	Done bool `json:"done"`
}

// FailoverReport is the result of a failover and the JSON output of its command.
type FailoverReport struct {
	// OK is false if a partition stays offline.
	OK         bool   `json:"ok"`
	DryRun     bool   `json:"dry_run,omitempty"`
	Partitions []Move `json:"partitions"`
	Error      string `json:"error,omitempty"`
}

// Run returns once the targets serve the partitions, or ctx is done. The report is nil if planning fails.
func (f *Failover) Run(ctx context.Context) (*FailoverReport, error) {
	cluster, err := f.describe(ctx)
	if err != nil {
		return nil, err
	}
	if err := f.findTargets(ctx, cluster); err != nil {
		return nil, err
	}
	if err := f.checkRegistered(ctx, cluster); err != nil {
		return nil, err
	}
	moves, err := f.plan(ctx, cluster)
	if err != nil {
		return nil, err
	}
	if !f.DryRun {
		err = f.execute(ctx)
	}
	if err == nil && slices.ContainsFunc(moves, func(m Move) bool { return m.Target == noTarget }) {
		err = errors.New("some partitions stay offline, because no live target has durable acks for their topics: " +
			"restart the broker, or use walbridge restore if it backed them up")
	}
	report := &FailoverReport{OK: err == nil, DryRun: f.DryRun, Partitions: moves}
	if err != nil {
		report.Error = err.Error()
	}
	return report, err
}

// describe returns the state of the cluster once the live brokers can reach the active controller.
func (f *Failover) describe(ctx context.Context) (*clusterState, error) {
	metadata, err := retryAfterTimeout(ctx, func(ctx context.Context) (kadm.Metadata, error) {
		return fetchMetadata(ctx, f.Kafka, f.BrokerID)
	})
	if err != nil {
		return nil, err
	}
	f.awaitController(ctx, metadata.Brokers.NodeIDs())
	return retryAfterTimeout(ctx, func(ctx context.Context) (*clusterState, error) {
		return describeCluster(ctx, f.Kafka, f.BrokerID)
	})
}

// retryAfterTimeout gives each attempt stepTimeout, and repeats only the attempts that exceed it.
func retryAfterTimeout[T any](ctx context.Context, attempt func(context.Context) (T, error)) (T, error) {
	for n := 1; ; n++ {
		attemptCtx, cancel := context.WithTimeout(ctx, stepTimeout)
		result, err := attempt(attemptCtx)
		hasTimedOut := attemptCtx.Err() != nil
		cancel()
		if err == nil || !hasTimedOut || n == describeAttempts {
			return result, err
		}
	}
}

// awaitController sends a request to the controller through every live broker at once, and waits for the responses.
//
// The failed broker may have been the active controller, and may be frozen with its connections open. A live broker
// then forwards its next request over such a connection, and switches to the new controller only after that request has
// timed out, 60 seconds later. The client sends each controller request to a random broker. Without this function, the
// brokers would therefore start their waits one after another, and the waits would add up.
func (f *Failover) awaitController(ctx context.Context, brokers []int32) {
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	stopProgress := f.Progress(func() string { return "waiting for the brokers to reach the active controller" })
	defer stopProgress()

	var requests sync.WaitGroup
	for _, id := range brokers {
		requests.Go(func() {
			request := kmsg.NewPtrListPartitionReassignmentsRequest()
			request.Topics = []kmsg.ListPartitionReassignmentsRequestTopic{} // nil would select all topics.
			// An error also ends the broker's wait. If the cause persists, the following requests report it.
			_, _ = request.RequestWith(ctx, f.Kafka.Broker(int(id)))
		})
	}
	requests.Wait()
}

// checkRegistered fails if the cluster does not know the broker, so that a wrong ID is not reported as a success.
func (f *Failover) checkRegistered(ctx context.Context, cluster *clusterState) error {
	if slices.ContainsFunc(cluster.partitions, func(p partitionState) bool { return slices.Contains(p.Replicas, f.BrokerID) }) {
		return nil
	}
	request := kmsg.NewPtrDescribeClusterRequest()
	request.IncludeFencedBrokers = true
	response, err := request.RequestWith(ctx, f.Kafka)
	if err == nil {
		err = kerr.ErrorForCode(response.ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("list the registered brokers: %w", err)
	}
	var ids []int32
	for _, b := range response.Brokers {
		ids = append(ids, b.NodeID)
	}
	if slices.Contains(ids, f.BrokerID) || response.Version < 2 { // Before Kafka 4.0, fenced brokers are omitted.
		return nil
	}
	return fmt.Errorf("broker %d is not registered and has no partitions; the registered brokers are %v", f.BrokerID, ids)
}

// findTargets sets f.selections. It fails if there is no target, or if one in f.Targets is unsuitable.
func (f *Failover) findTargets(ctx context.Context, cluster *clusterState) error {
	configs, err := kadm.NewClient(f.Kafka).DescribeBrokerConfigs(ctx, cluster.brokers...)
	if err != nil {
		return fmt.Errorf("describe the brokers' configuration: %w", err)
	}
	f.selections = map[int32]*regexp.Regexp{}
	for _, id := range cluster.brokers {
		acks, upload := findConfig(configs, fmt.Sprint(id), acksKey), findConfig(configs, fmt.Sprint(id), backupKey)
		if !isTrue(acks) || acks.Source != kmsg.ConfigSourceStaticBrokerConfig || !isTrue(upload) ||
			len(f.Targets) > 0 && !slices.Contains(f.Targets, id) {
			continue
		}
		topics := findConfig(configs, fmt.Sprint(id), topicsKey)
		if f.selections[id], err = topiclist.Compile(topics.MaybeValue()); err != nil {
			return fmt.Errorf("%s of broker %d: %w; replace it with RE2 syntax, such as a list of topic names, and repeat this command", topicsKey, id, err)
		}
	}
	const requirement = "the agent with walbridge.durable.acks.enable=true and walbridge.backup.enable=true"
	for _, id := range f.Targets {
		if f.selections[id] == nil {
			return fmt.Errorf("target %d is not a live broker that runs %s", id, requirement)
		}
	}
	if len(f.selections) == 0 {
		return errors.New("no live broker runs " + requirement)
	}
	return nil
}

// findConfig returns the zero value if the key is not set.
func findConfig(configs kadm.ResourceConfigs, resource, key string) kadm.Config {
	found, _ := configs.On(resource, nil) // An unknown resource has no values.
	if i := slices.IndexFunc(found.Configs, func(c kadm.Config) bool { return c.Key == key }); i >= 0 {
		return found.Configs[i]
	}
	return kadm.Config{}
}

func isTrue(c kadm.Config) bool { return strings.EqualFold(strings.TrimSpace(c.MaybeValue()), "true") }

// needsFailover reports whether p is an RF=1 partition of the broker that is offline or not completely moved.
func (p partitionState) needsFailover(broker int32) bool {
	final := p.replicasWithout(p.removing)
	switch {
	case !slices.Contains(p.Replicas, broker):
		return false
	case p.isOffline():
		return len(final) == 1 || len(p.replicasWithout(p.adding)) == 1
	default:
		return slices.Equal(final, []int32{p.Leader})
	}
}

// plan returns the moves, and indexes them in f.moves.
func (f *Failover) plan(ctx context.Context, cluster *clusterState) ([]Move, error) {
	partitions := slices.DeleteFunc(cluster.partitions, func(p partitionState) bool {
		return !p.needsFailover(f.BrokerID)
	})
	topics := kadm.TopicsSet{}
	for _, p := range partitions {
		topics.Add(p.Topic)
	}
	configs, err := kadm.NewClient(f.Kafka).DescribeTopicConfigs(ctx, topics.Topics()...)
	if err != nil {
		return nil, fmt.Errorf("describe the topics' configuration: %w", err)
	}
	f.load, f.compacted, f.moves = map[int32]int{}, map[string]bool{}, map[string]*Move{}
	moves := make([]Move, len(partitions))
	for i, p := range partitions {
		policy := findConfig(configs, p.Topic, "cleanup.policy").Value
		f.compacted[p.Topic] = policy == nil || strings.Contains(*policy, "compact")
		moves[i] = Move{Topic: p.Topic, Partition: p.Partition, Target: f.chooseTarget(p, cluster.brokers)}
		f.moves[p.String()] = &moves[i]
	}
	return moves, nil
}

// chooseTarget keeps the target of an earlier run if it can. Otherwise it balances the number of partitions.
func (f *Failover) chooseTarget(p partitionState, live []int32) (target int32) {
	candidates := slices.DeleteFunc(slices.Clone(live), func(id int32) bool {
		return f.selections[id] == nil || !f.selections[id].MatchString(p.Topic)
	})
	switch assigned := p.replicasWithout(p.removing)[0]; {
	case !p.isOffline():
		target = p.Leader
	case len(candidates) == 0 || f.compacted[p.Topic] || strings.HasPrefix(p.Topic, "__"):
		target = noTarget
	case slices.Contains(candidates, assigned):
		target = assigned
	default:
		target = slices.MinFunc(candidates, func(a, b int32) int { return cmp.Compare(f.load[a], f.load[b]) })
	}
	f.load[target]++
	return target
}

// execute repeats step until all moves are done.
func (f *Failover) execute(ctx context.Context) error {
	var pending, recovered atomic.Int64
	pending.Store(int64(len(f.moves)))
	defer f.Progress(func() string {
		return fmt.Sprintf("%d of %d partitions to go, %d MiB on the targets",
			pending.Load(), len(f.moves), recovered.Load()>>20)
	})()
	for {
		n, err := f.step(ctx)
		kafkaErr, isKafkaErr := errors.AsType[*kerr.Error](err)
		switch {
		case isKafkaErr && !kafkaErr.Retriable, errors.Is(err, errBrokerAlive):
			return err
		case err == nil && n == 0:
			return nil
		case err == nil:
			pending.Store(int64(n))
			recovered.Store(f.bytesOnTargets(ctx))
		}
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return errors.Join(fmt.Errorf("%w. The targets continue to recover; walbridge status shows what "+
				"blocks them. Repeat this command to complete the failover", context.Cause(ctx)), err)
		}
	}
}

// step advances each move as far as the cluster's state allows, and returns the number of unfinished ones. The
// reassignment is completed last, because the old broker deletes its log if it returns after that.
func (f *Failover) step(ctx context.Context) (pending int, err error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	cluster, err := describeCluster(ctx, f.Kafka, f.BrokerID)
	if err != nil {
		return 0, err
	}
	var revert, assign kadm.AlterPartitionAssignmentsReq
	var elect kadm.TopicsSet
	recovering := map[int32][]partitionState{} // by leader
	for _, p := range cluster.partitions {
		m := f.moves[p.String()]
		if m == nil || m.Done || m.Target == noTarget {
			continue
		}
		pending++
		switch {
		case !p.isOffline():
			m.Target = p.Leader
			recovering[p.Leader] = append(recovering[p.Leader], p)
		case !slices.Contains(cluster.brokers, m.Target):
			m.Target = f.chooseTarget(p, cluster.brokers)
		default:
			if !slices.Equal(p.replicasWithout(p.removing), []int32{m.Target}) {
				assign.Assign(p.Topic, p.Partition, []int32{m.Target})
			}
			elect.Add(p.Topic, p.Partition)
		}
	}
	for leader, partitions := range recovering {
		for _, p := range f.serving(ctx, leader, partitions) {
			if len(p.Replicas) == 1 {
				f.moves[p.String()].Done = true
				pending--
				continue
			}
			// If the target was already a replica, Kafka still waits for the one that an earlier reassignment added.
			if slices.ContainsFunc(p.adding, func(id int32) bool { return id != leader }) {
				revert.CancelAssign(p.Topic, p.Partition)
			}
			assign.Assign(p.Topic, p.Partition, []int32{leader}) // Kafka checks for completion only on a change.
		}
	}
	admin := kadm.NewClient(f.Kafka)
	for _, request := range []kadm.AlterPartitionAssignmentsReq{revert, assign} {
		responses, err := admin.AlterPartitionAssignments(ctx, request)
		if err := cmp.Or(err, responses.Error()); err != nil {
			return 0, fmt.Errorf("reassign partitions: %w", err)
		}
	}
	if len(elect) > 0 { // An empty set would select all partitions. The next step detects failed elections.
		if _, err := admin.ElectLeaders(ctx, kadm.ElectLiveReplica, elect); err != nil {
			return 0, fmt.Errorf("elect leaders: %w", err)
		}
	}
	return pending, nil
}

// serving returns the partitions that their leader has recovered. It rejects ListOffsets for the others.
func (f *Failover) serving(ctx context.Context, leader int32, partitions []partitionState) []partitionState {
	const latest, earliest = -1, -2
	byTopic := map[string][]kmsg.ListOffsetsRequestTopicPartition{}
	for _, p := range partitions {
		timestamp := int64(latest)
		if len(p.Replicas) > 1 { // Below min.insync.replicas, the latest offset is unavailable until the move is complete.
			timestamp = earliest
		}
		byTopic[p.Topic] = append(byTopic[p.Topic], kmsg.ListOffsetsRequestTopicPartition{
			Partition: p.Partition, CurrentLeaderEpoch: p.LeaderEpoch, Timestamp: timestamp,
		})
	}
	request := kmsg.NewPtrListOffsetsRequest()
	for topic, list := range byTopic {
		request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: topic, Partitions: list})
	}
	response, err := request.RequestWith(ctx, f.Kafka.Broker(int(leader)))
	if err != nil {
		return nil // If the leader has failed, the controller will fence it.
	}
	var served kadm.TopicsSet
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				served.Add(t.Topic, p.Partition)
			}
		}
	}
	return slices.DeleteFunc(partitions, func(p partitionState) bool { return !served.Lookup(p.Topic, p.Partition) })
}

// bytesOnTargets returns the size of the moved logs. It is only for display, and omits targets that do not respond.
func (f *Failover) bytesOnTargets(ctx context.Context) (bytes int64) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var moved kadm.TopicsSet
	for _, m := range f.moves {
		moved.Add(m.Topic, m.Partition)
	}
	brokers, _ := kadm.NewClient(f.Kafka).DescribeAllLogDirs(ctx, moved)
	brokers.Each(func(dir kadm.DescribedLogDir) { bytes += dir.Size() })
	return bytes
}
