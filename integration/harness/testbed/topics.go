package testbed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
)

// convergenceTimeout bounds each wait for a cluster state.
const convergenceTimeout = 3 * time.Minute

// CreateTopic creates a topic with a replica in each zone and evenly spread leaders, and waits for a full ISR.
func (t *Testbed) CreateTopic(ctx context.Context, name string, partitions int, configs map[string]string) error {
	var replicas [][]int32
	for id := range partitions {
		replicas = append(replicas, t.replicasLedBy(id%len(t.Zones)))
	}
	return t.CreateTopicOn(ctx, name, configs, replicas...)
}

// CreateTopicLedBy is CreateTopic with one leader for all partitions.
func (t *Testbed) CreateTopicLedBy(ctx context.Context, name string, partitions int, leader int32) error {
	return t.CreateTopicOn(ctx, name, nil, slices.Repeat([][]int32{t.replicasLedBy(int(leader) - 1)}, partitions)...)
}

// replicasLedBy returns all broker IDs, starting with the broker in the given zone.
func (t *Testbed) replicasLedBy(zone int) (replicas []int32) {
	for i := range t.Zones {
		replicas = append(replicas, int32(t.Zones[(zone+i)%len(t.Zones)].Broker.ID))
	}
	return replicas
}

// CreateTopicOn is CreateTopic with a partition for each list of replicas, the leader first.
func (t *Testbed) CreateTopicOn(ctx context.Context, name string, configs map[string]string, replicas ...[]int32) error {
	if err := kafka.CreateTopic(ctx, t.client, name, configs, replicas...); err != nil {
		return err
	}
	return t.AwaitInSync(ctx, name)
}

// AwaitInSync waits until every partition has a full ISR and its preferred leader. It triggers elections as needed.
func (t *Testbed) AwaitInSync(ctx context.Context, topic string) error {
	return AwaitInSync(ctx, t.Admin(), topic)
}

// AwaitInSync is [Testbed.AwaitInSync] for any cluster.
func AwaitInSync(ctx context.Context, admin *kadm.Client, topic string) error {
	return await.Until(ctx, convergenceTimeout, "the replicas of "+topic+" are in sync", func(ctx context.Context) error {
		partitions, err := describeTopic(ctx, admin, topic)
		if err != nil {
			return err
		}
		return checkInSync(ctx, admin, topic, partitions)
	})
}

// checkInSync fails unless every partition has a full ISR and its preferred leader. If only leaders differ, it triggers their elections.
func checkInSync(ctx context.Context, admin *kadm.Client, topic string, partitions []kadm.PartitionDetail) error {
	elect := kadm.TopicsSet{}
	for _, p := range partitions {
		if len(p.ISR) != len(p.Replicas) {
			return fmt.Errorf("%s-%d: ISR %v, replicas %v", topic, p.Partition, p.ISR, p.Replicas)
		}
		if p.Leader != p.Replicas[0] {
			elect.Add(topic, p.Partition)
		}
	}
	if len(elect) == 0 {
		return nil
	}
	if _, err := admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, elect); err != nil {
		return err
	}
	return fmt.Errorf("%s has non-preferred leaders", topic)
}

// StartReassignment starts a reassignment of every partition of the topic. The first replica is the preferred leader.
func (t *Testbed) StartReassignment(ctx context.Context, topic string, replicas func(partition int32) []int32) error {
	partitions, err := t.partitions(ctx, topic)
	if err != nil {
		return err
	}
	var request kadm.AlterPartitionAssignmentsReq
	for _, p := range partitions {
		request.Assign(topic, p.Partition, replicas(p.Partition))
	}
	responses, err := t.Admin().AlterPartitionAssignments(ctx, request)
	if err = errors.Join(err, responses.Error()); err != nil {
		return fmt.Errorf("move replicas of %s: %w", topic, err)
	}
	return nil
}

// Reassign reassigns every partition of the topic to the replicas, leader first, and waits for a full ISR.
func (t *Testbed) Reassign(ctx context.Context, topic string, replicas ...int32) error {
	return t.ReassignEach(ctx, topic, func(int32) []int32 { return replicas })
}

// ReassignEach is Reassign with other replicas for each partition.
func (t *Testbed) ReassignEach(ctx context.Context, topic string, replicas func(partition int32) []int32) error {
	if err := t.StartReassignment(ctx, topic, replicas); err != nil {
		return err
	}
	return await.Until(ctx, convergenceTimeout, "the replicas of "+topic+" have moved", func(ctx context.Context) error {
		// Both checks use one response. Another could come from a broker for which the old replicas are still in sync.
		partitions, err := describeTopic(ctx, t.Admin(), topic)
		if err != nil {
			return err
		}
		for _, p := range partitions {
			if !slices.Equal(p.Replicas, replicas(p.Partition)) {
				return fmt.Errorf("%s-%d has replicas %v", topic, p.Partition, p.Replicas)
			}
		}
		return checkInSync(ctx, t.Admin(), topic, partitions)
	})
}

// ElectUnclean triggers unclean leader elections until the broker leads every partition of the topic.
func (t *Testbed) ElectUnclean(ctx context.Context, topic string, leader int32) error {
	condition := fmt.Sprintf("broker %d leads %s", leader, topic)
	return await.Until(ctx, convergenceTimeout, condition, func(ctx context.Context) error {
		partitions, err := describeTopic(ctx, t.Admin(), topic)
		if err != nil {
			return err
		}
		elect := kadm.TopicsSet{}
		for _, p := range partitions {
			if p.Leader != leader {
				elect.Add(topic, p.Partition)
			}
		}
		if len(elect) == 0 {
			return nil
		}
		results, err := t.Admin().ElectLeaders(ctx, kadm.ElectLiveReplica, elect)
		return cmp.Or(err, fmt.Errorf("elections: %v", results))
	})
}

// SwapLogDirs moves each of the broker's replicas of the topic to its other log directory, and waits for completion.
// The broker must have two log directories.
func (t *Testbed) SwapLogDirs(ctx context.Context, z *Zone, topic string) error {
	broker, dirs := int32(z.Broker.ID), z.Broker.LogDirs
	partitions, err := t.partitions(ctx, topic)
	if err != nil {
		return err
	}
	all := kadm.TopicsSet{}
	for _, p := range partitions {
		all.Add(topic, p.Partition)
	}
	before, err := t.Admin().DescribeBrokerLogDirs(ctx, broker, all)
	if err != nil {
		return fmt.Errorf("log directories of broker %d: %w", broker, err)
	}
	var request kadm.AlterReplicaLogDirsReq
	wanted := map[int32]string{}
	before.EachPartition(func(p kadm.DescribedLogDirPartition) {
		to := dirs[0]
		if p.Dir == to {
			to = dirs[1]
		}
		wanted[p.Partition] = to
		request.Add(to, kadm.TopicsSet{topic: {p.Partition: {}}})
	})
	responses, err := t.Admin().AlterBrokerReplicaLogDirs(ctx, broker, request)
	responses.Each(func(r kadm.AlterReplicaLogDirsResponse) { err = errors.Join(err, r.Err) })
	if err != nil {
		return fmt.Errorf("move replicas of %s on broker %d: %w", topic, broker, err)
	}
	return await.Until(ctx, convergenceTimeout, "the replicas of "+topic+" are in other directories", func(ctx context.Context) error {
		now, err := t.Admin().DescribeBrokerLogDirs(ctx, broker, all)
		if err != nil {
			return err
		}
		now.EachPartition(func(p kadm.DescribedLogDirPartition) {
			if p.IsFuture || p.Dir != wanted[p.Partition] {
				err = fmt.Errorf("%s-%d is in %s, future: %t", topic, p.Partition, p.Dir, p.IsFuture)
			}
		})
		return err
	})
}

// partitions is like describeTopic, but waits for a new topic's metadata to propagate.
func (t *Testbed) partitions(ctx context.Context, topic string) (partitions []kadm.PartitionDetail, err error) {
	err = await.Until(ctx, convergenceTimeout, "the metadata includes "+topic, func(ctx context.Context) (err error) {
		partitions, err = describeTopic(ctx, t.Admin(), topic)
		return err
	})
	return partitions, err
}

// describeTopic returns the topic's partitions from any broker's metadata.
func describeTopic(ctx context.Context, admin *kadm.Client, topic string) ([]kadm.PartitionDetail, error) {
	topics, err := admin.ListTopics(ctx, topic)
	if err == nil {
		err = topics[topic].Err
	}
	if err != nil {
		return nil, fmt.Errorf("partitions of %s: %w", topic, err)
	}
	return topics[topic].Partitions.Sorted(), nil
}
