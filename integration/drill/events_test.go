//go:build integration

package drill_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/oracle"
)

// event is something that can happen to a topic that exists.
type event struct {
	weight     int
	isPossible bool
	run        func(context.Context) error
}

// undergoEvent draws one of the events that are possible now.
func (l *life) undergoEvent(ctx context.Context) error {
	if l.topic.IsDeleted {
		return nil
	}
	if err := l.endTransaction(ctx); err != nil {
		return err
	}
	isSelected := !l.topic.IsDeselected
	return l.undergoOneOf(ctx, append(l.routineEvents(), []event{
		{3, l.canTrim(), l.deleteRecords},
		{2, isSelected, l.sufferWrongRetention},
		{2, !l.isSynchronous, l.toggleSelection},
		{1, len(l.topic.Readers) > 0, l.abandonGroups},
		{1, true, l.deleteTopic},
		{2, isSelected, l.reuseName},
		{1, isSelected, l.deleteAndRecover},
		{2, isSelected, l.deleteUnderProducer},
	}...))
}

// routineEvents returns the events that are no accidents.
func (l *life) routineEvents() []event {
	return []event{
		{2, true, func(context.Context) error { return nil }},
		{5, true, l.elect},
		{2, true, l.replaceReplica},
		{2, true, l.addPartitions},
		{1, true, l.changeSetting},
		{3, !l.isTiered, l.changePolicy},
	}
}

func (l *life) canTrim() bool { return l.topic.Settings()["cleanup.policy"] != "compact" }

// undergoOneOf draws one of the possible events by its weight.
func (l *life) undergoOneOf(ctx context.Context, events []event) error {
	var tickets []event
	for _, e := range events {
		if e.isPossible {
			tickets = append(tickets, slices.Repeat([]event{e}, e.weight)...)
		}
	}
	return pick(l.random, tickets...).run(ctx)
}

// elect gives most partitions another leader. An unreplicated partition moves to the other broker.
func (l *life) elect(ctx context.Context) error {
	l.logf("leaders change")
	return l.reassign(ctx, func(replicas []int32) []int32 {
		if chance(l.random, 25) {
			return replicas
		}
		return swapped(replicas)
	})
}

// swapped exchanges the two brokers in a list of replicas.
func swapped(replicas []int32) (others []int32) {
	for _, broker := range replicas {
		others = append(others, 3-broker)
	}
	return others
}

// replaceReplica lets a new replica fetch each log, and then lead.
func (l *life) replaceReplica(ctx context.Context) error {
	l.logf("a new replica takes over each partition")
	if err := l.reassign(ctx, func(replicas []int32) []int32 { return replicas[:1] }); err != nil {
		return err
	}
	return l.reassign(ctx, func(replicas []int32) []int32 { return append(swapped(replicas[:1]), replicas[0]) })
}

// reassign changes the replicas of each partition, and waits until the first of them leads.
func (l *life) reassign(ctx context.Context, change func(replicas []int32) []int32) error {
	detail, err := l.site.describe(ctx, l.topic.Name)
	if err != nil {
		return err
	}
	wanted := map[int32][]int32{}
	for _, p := range detail.Partitions.Sorted() {
		wanted[p.Partition] = change(p.Replicas)
	}
	return l.site.ReassignEach(ctx, l.topic.Name, func(partition int32) []int32 { return wanted[partition] })
}

func (l *life) addPartitions(ctx context.Context) error {
	count := len(l.topic.Partitions) + 1 + l.random.IntN(2)
	l.logf("the topic grows to %d partitions", count)
	added, err := l.site.Admin().UpdatePartitions(ctx, count, l.topic.Name)
	if err = errors.Join(err, added.Error()); err != nil {
		return err
	}
	defer l.producer.ForceMetadataRefresh()
	return l.observe(ctx, func(v *oracle.View) error { return fixture.ErrorUnless(len(v.Partitions) == count, "no new partition") })
}

func (l *life) changeSetting(ctx context.Context) error {
	return l.configure(ctx, map[string]string{"max.message.bytes": fmt.Sprint(1_000_000 + l.random.IntN(1000))})
}

func (l *life) changePolicy(ctx context.Context) error {
	changes := map[string]string{"cleanup.policy": "delete"}
	if !l.isTable() {
		changes = maps.Clone(eagerCleaning)
		changes["cleanup.policy"], l.isSegmented = "compact", false
	}
	return l.configure(ctx, changes)
}

// configure returns when a broker reports the new settings.
func (l *life) configure(ctx context.Context, changes map[string]string) error {
	l.logf("the topic gets %v", changes)
	maps.Copy(l.configs, changes)
	var operations []kadm.AlterConfig
	for key, value := range changes {
		operations = append(operations, kafka.Setting(key, value))
	}
	if err := kafka.ConfigureTopic(ctx, l.site.Admin(), l.topic.Name, operations...); err != nil {
		return err
	}
	return l.observe(ctx, func(v *oracle.View) error {
		for key, value := range changes {
			if v.Settings[key] != value {
				return fmt.Errorf("%s is %s", key, v.Settings[key])
			}
		}
		return nil
	})
}

// deleteRecords trims the logs. Half of the time, that was an accident.
func (l *life) deleteRecords(ctx context.Context) error {
	if err := l.trim(ctx); err != nil || chance(l.random, 50) || l.topic.IsDeselected {
		return err
	}
	return l.recoverDeletedRecords(ctx)
}

// trim gives each partition another log start.
func (l *life) trim(ctx context.Context) error {
	zeros, starts := map[int32]int64{}, map[int32]int64{}
	for id, p := range l.topic.Partitions {
		zeros[int32(id)], starts[int32(id)] = 0, l.random.Int64N(p.End()+1)
	}
	// A stock follower ignores a new log start in the response that makes it truncate after an election, and gets it again only with the
	// next record. Deleting nothing waits until each follower has fetched from its current leader.
	if err := l.deleteBelow(ctx, zeros); err != nil {
		return err
	}
	l.logf("DeleteRecords below %.120s", fmt.Sprint(starts))
	return l.deleteBelow(ctx, starts)
}

func (l *life) deleteBelow(ctx context.Context, starts map[int32]int64) error {
	return await.Until(ctx, patience, "the records are deleted", func(ctx context.Context) error {
		deleted, deleteErr := l.site.Admin().DeleteRecords(ctx, l.asOffsets(starts))
		return errors.Join(deleteErr, deleted.Error())
	})
}

// sufferWrongRetention lets retention empty the topic. A table loses its cleanup.policy for that. The operator then corrects both.
func (l *life) sufferWrongRetention(ctx context.Context) error {
	accident, correction := map[string]string{"cleanup.policy": "delete", "retention.ms": "1"}, map[string]string{}
	if l.isTiered {
		accident["local.retention.ms"] = "1"
	}
	for key := range accident {
		correction[key] = l.topic.Settings()[key]
	}
	if err := l.configure(ctx, accident); err != nil {
		return err
	}
	err := l.observe(ctx, func(v *oracle.View) error {
		return fixture.ErrorUnless(!slices.ContainsFunc(v.Partitions, func(log oracle.Log) bool { return log.Start < log.End }), "not empty")
	})
	if err != nil {
		return err
	}
	if err := l.configure(ctx, correction); err != nil {
		return err
	}
	return l.recoverDeletedRecords(ctx)
}

func (l *life) toggleSelection(ctx context.Context) error {
	l.topic.IsDeselected = !l.topic.IsDeselected
	l.logf("deselected: %t", l.topic.IsDeselected)
	return l.site.setDeselected(ctx, l.topic.Name, l.topic.IsDeselected)
}

func (l *life) deleteTopic(ctx context.Context) error {
	if err := l.observe(ctx, nil); err != nil {
		return err
	}
	l.logf("the topic is deleted")
	l.topic.IsDeleted = true
	l.producer.Close()
	return l.site.deleteTopics(ctx, l.topic.Name)
}

// reuseName replaces the topic by an unrelated one, with the same name or one that Kafka cannot tell from it.
func (l *life) reuseName(ctx context.Context) error {
	if err := l.deleteTopic(ctx); err != nil {
		return err
	}
	name := pick(l.random, l.topic.Name, strings.NewReplacer(".", "_", "_", ".").Replace(l.topic.Name))
	return l.create(ctx, name, 1+l.random.IntN(4))
}

func (l *life) deleteAndRecover(ctx context.Context) error {
	if err := l.deleteTopic(ctx); err != nil {
		return err
	}
	return l.recoverTopic(ctx, l.topic, nil)
}

// deleteUnderProducer deletes the topic while a producer runs. That creates it again, with the brokers' defaults.
func (l *life) deleteUnderProducer(ctx context.Context) error {
	old := l.topic
	if err := l.deleteTopic(ctx); err != nil {
		return err
	}
	request := kmsg.NewPtrMetadataRequest()
	request.AllowAutoTopicCreation, request.Topics = true, []kmsg.MetadataRequestTopic{{Topic: &old.Name}}
	if _, err := request.RequestWith(ctx, l.site.client); err != nil {
		return err
	}
	if err := l.adopt(ctx, old.Name); err != nil {
		return err
	}
	l.logf("a producer has created the topic again")
	records := []*kgo.Record{l.newRecord(0, fmt.Sprint("late-", len(l.past)), false)}
	for partition := 1; partition < len(old.Partitions); partition++ { // The keys of the lost partitions now hash to the only one.
		records = append(records, l.newRecord(0, fmt.Sprintf("p%d-k%d", partition, l.random.IntN(8)), chance(l.random, 50)))
	}
	if err := l.produce(ctx, records...); err != nil {
		return err
	}
	if err := errors.Join(l.endTransactionWith(ctx, kgo.TryCommit), l.observe(ctx, nil), l.awaitBackup(ctx, oracle.StoredComesBack, l)); err != nil {
		return err
	}
	return l.recoverTopic(ctx, old, l.topic)
}
