package uploadevents

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
)

// event is a case with topics of its own.
type event struct {
	name string
	run  func(s *system, ctx context.Context) error
}

// on has the event happen and checks the WAL after it. Brokers that the case before has left dead are started first.
func (c event) on(ctx context.Context, s *system) error {
	ctx, cancel := context.WithTimeout(ctx, 5*timeout)
	defer cancel()
	for _, b := range s.bed.Cluster.Brokers {
		if b.ExitErr() == nil {
			continue
		}
		if err := b.Start(ctx); err != nil {
			return err
		}
	}
	return c.run(s, ctx)
}

// all are the events, in the order to run them in.
var all = []event{
	{"preferred-leader", (*system).preferredLeader},
	{"reassignment", (*system).reassignment},
	{"segment-roll", (*system).segmentRoll},
	{"retention", (*system).retention},
	{"delete-records", (*system).deleteRecords},
	{"recreated-topic", (*system).recreatedTopic},
	{"partition-increase", (*system).partitionIncrease},
	{"log-dir-move", (*system).logDirMove},
	{"election", (*system).election},
	{"clean-restart", (*system).cleanRestart},
	{"kill-9", (*system).killed},
	{"unclean-election", (*system).uncleanElection},
	// What all that has left is still right, and the check can fail.
	{"in-the-end", (*system).inTheEnd},
	{"notices-a-wrong-byte", (*system).noticesAWrongByte},
	{"notices-a-skipped-batch", (*system).noticesASkippedBatch},
}

// smallSegments are the smallest that Kafka allows.
var smallSegments = map[string]string{"segment.bytes": "1048576"}

// checked ends the load of the topics and verifies them.
func (s *system) checked(ctx context.Context, topics ...string) error {
	_, err := s.check(ctx, topics...)
	return err
}

// preferredLeader moves the leadership there and back by elections of a new preferred replica.
func (s *system) preferredLeader(ctx context.Context) error {
	const topic = "e2e.preferred"
	if err := s.create(ctx, topic, nil, []int32{1, 2}, []int32{1, 2}); err != nil {
		return err
	}
	for _, replicas := range [][]int32{{2, 1}, {1, 2}, {2, 1}} {
		if err := s.bed.Move(ctx, topic, replicas...); err != nil {
			return err
		}
		if err := s.more(ctx, topic); err != nil {
			return err
		}
	}
	return s.checked(ctx, topic)
}

// reassignment moves a partition to brokers that have nothing of it, and back.
func (s *system) reassignment(ctx context.Context) error {
	const topic = "e2e.reassigned"
	if err := s.create(ctx, topic, nil, []int32{1, 2}); err != nil {
		return err
	}
	for _, replicas := range [][]int32{{3}, {1, 3}} {
		if err := s.bed.Move(ctx, topic, replicas...); err != nil {
			return err
		}
		if err := s.more(ctx, topic); err != nil {
			return err
		}
	}
	return s.checked(ctx, topic)
}

func (s *system) segmentRoll(ctx context.Context) error {
	const topic = "e2e.rolled"
	if err := s.create(ctx, topic, smallSegments, []int32{1, 3}); err != nil {
		return err
	}
	if _, err := s.burst(ctx, topic, 4); err != nil {
		return err
	}
	if err := s.checked(ctx, topic); err != nil {
		return err
	}
	if n := s.segments(1, topic); n < 4 {
		return fmt.Errorf("%s has %d segments: it has not rolled", topic, n)
	}
	return nil
}

// segments counts those of partition 0 of the topic in any log directory of the broker.
func (s *system) segments(broker int32, topic string) (n int) {
	for _, dir := range s.broker(broker).LogDirs {
		files, _ := filepath.Glob(filepath.Join(dir, topic+"-0", "*.log")) // the pattern is right
		n += len(files)
	}
	return n
}

func (s *system) retention(ctx context.Context) error {
	const topic = "e2e.retained"
	if err := s.create(ctx, topic, smallSegments, []int32{2, 3}); err != nil {
		return err
	}
	if _, err := s.burst(ctx, topic, 3); err != nil {
		return err
	}
	if err := kafka.ConfigureTopic(ctx, s.admin, topic, kadm.AlterConfig{Name: "retention.bytes", Value: new("1048576")}); err != nil {
		return err
	}
	if err := await.Until(ctx, timeout, "old segments are deleted", func(ctx context.Context) error {
		return s.startsBeyond(ctx, topic, 0)
	}); err != nil {
		return err
	}
	if _, err := s.burst(ctx, topic, 2); err != nil {
		return err
	}
	// A segment must not go while it is compared.
	if err := kafka.ConfigureTopic(ctx, s.admin, topic, kadm.AlterConfig{Name: "retention.bytes", Value: new("-1")}); err != nil {
		return err
	}
	return s.checked(ctx, topic)
}

// startsBeyond fails unless the log of partition 0 of the topic starts beyond offset.
func (s *system) startsBeyond(ctx context.Context, topic string, offset int64) error {
	return s.each(ctx, []string{topic}, func(p kadm.PartitionDetail, _ kadm.TopicID, start, _ int64) error {
		if start <= offset {
			return fmt.Errorf("the log starts at %d", start)
		}
		return nil
	})
}

// deleteRecords moves the log start into segments and batches, and has another broker upload the log from there on.
func (s *system) deleteRecords(ctx context.Context) error {
	const topic = "e2e.deleted"
	if err := s.create(ctx, topic, nil, []int32{3, 1}); err != nil {
		return err
	}
	for range 2 {
		if err := s.more(ctx, topic); err != nil {
			return err
		}
		middle, err := s.burst(ctx, topic, 1)
		if err == nil {
			err = s.deleteBefore(ctx, topic, middle)
		}
		if err != nil {
			return err
		}
	}
	if err := s.bed.Move(ctx, topic, 1, 3); err != nil {
		return err
	}
	if err := s.more(ctx, topic); err != nil {
		return err
	}
	return s.checked(ctx, topic)
}

// deleteBefore deletes the records of partition 0 of the topic below offset.
func (s *system) deleteBefore(ctx context.Context, topic string, offset int64) error {
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	results, err := s.admin.DeleteRecords(ctx, offsets)
	if err == nil {
		err = results.Error()
	}
	if err != nil {
		return fmt.Errorf("delete records of %s before %d: %w", topic, offset, err)
	}
	return s.startsBeyond(ctx, topic, offset-1)
}

// recreatedTopic deletes a topic and creates another one of the same name.
func (s *system) recreatedTopic(ctx context.Context) error {
	const topic = "e2e.recreated"
	for range 2 {
		if err := s.create(ctx, topic, nil, []int32{1, 2}); err != nil {
			return err
		}
		if err := s.load.Remove(ctx, topic); err != nil {
			return err
		}
		if _, err := s.admin.DeleteTopic(ctx, topic); err != nil {
			return fmt.Errorf("delete %s: %w", topic, err)
		}
	}
	if err := s.create(ctx, topic, nil, []int32{2, 1}); err != nil {
		return err
	}
	return s.checked(ctx, topic)
}

func (s *system) partitionIncrease(ctx context.Context) error {
	const topic = "e2e.increased"
	if err := s.create(ctx, topic, nil, []int32{1, 2}); err != nil {
		return err
	}
	results, err := s.admin.CreatePartitions(ctx, 3, topic)
	if err == nil {
		err = results.Error()
	}
	if err != nil {
		return fmt.Errorf("add partitions to %s: %w", topic, err)
	}
	if err := await.Until(ctx, timeout, "the partitions are there", func(ctx context.Context) error {
		detail, err := s.topic(ctx, topic)
		if err == nil && len(detail.Partitions) != 4 {
			err = fmt.Errorf("%s has %d partitions", topic, len(detail.Partitions))
		}
		return err
	}); err != nil {
		return err
	}
	s.load.Add(load.Partitions(4, topic)...)
	if err := s.more(ctx, topic); err != nil {
		return err
	}
	return s.checked(ctx, topic)
}

// logDirMove moves the leader's log to the other log directory, and back.
func (s *system) logDirMove(ctx context.Context) error {
	const topic = "e2e.moved"
	const leader = 2
	if err := s.create(ctx, topic, nil, []int32{leader, 3}); err != nil {
		return err
	}
	for range 2 {
		if _, err := s.burst(ctx, topic, 1); err != nil {
			return err
		}
		if err := s.bed.SwapLogDirs(ctx, s.zone(leader), topic); err != nil {
			return err
		}
		if err := s.more(ctx, topic); err != nil {
			return err
		}
	}
	return s.checked(ctx, topic)
}
