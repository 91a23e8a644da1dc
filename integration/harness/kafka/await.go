package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/integration/harness/await"
)

// metadataTimeout limits the wait for a change of the cluster metadata.
const metadataTimeout = 2 * time.Minute

// AwaitFenced waits until the metadata of b no longer lists a stopped broker.
func (b *Broker) AwaitFenced(ctx context.Context, stopped *Broker) error {
	client, err := NewClient([]string{b.Address()})
	if err != nil {
		return err
	}
	defer client.Close()
	return await.Until(ctx, metadataTimeout, "the broker's session expires", func(ctx context.Context) error {
		metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client.SeedBrokers()[0])
		if err != nil {
			return err
		}
		if slices.ContainsFunc(metadata.Brokers, func(m kmsg.MetadataResponseBroker) bool { return int(m.NodeID) == stopped.ID }) {
			return fmt.Errorf("broker %d is not fenced", stopped.ID)
		}
		return nil
	})
}

// AwaitLeaders connects to b, and waits until every partition of the topics has a leader. It runs an unclean election where
// necessary, as the restore guide does.
func (b *Broker) AwaitLeaders(ctx context.Context, topics ...string) error {
	client, err := NewClient([]string{b.Address()}, kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return err
	}
	defer client.Close()
	return AwaitLeaders(ctx, kadm.NewClient(client), topics...)
}

// AwaitLeaders is [Broker.AwaitLeaders] for any cluster.
func AwaitLeaders(ctx context.Context, admin *kadm.Client, topics ...string) error {
	return await.Until(ctx, metadataTimeout, "all partitions have a leader", func(ctx context.Context) error {
		details, err := admin.ListTopics(ctx, topics...)
		if err != nil {
			return err
		}
		leaderless := kadm.TopicsSet{}
		details.EachPartition(func(p kadm.PartitionDetail) {
			if p.Leader < 0 {
				leaderless.Add(p.Topic, p.Partition)
			}
		})
		if len(leaderless) > 0 {
			_, err = admin.ElectLeaders(ctx, kadm.ElectLiveReplica, leaderless)
			return errors.Join(fmt.Errorf("leaderless: %v", leaderless), err)
		}
		ends, err := admin.ListEndOffsets(ctx, topics...)
		return errors.Join(err, ends.Error())
	})
}
