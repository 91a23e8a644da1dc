package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

const (
	ledgerGroup = "audit"
	// groupRecords is the number of records that the group reads before the accidents, and again after them.
	groupRecords = ledgerRecords / 4
)

// positions has the offset of the next record that a group must get, by partition.
type positions map[int32]int64

// readAsGroup reads the group's next records, and commits. It fails if the group skips or repeats a record.
func (c *cluster) readAsGroup(ctx context.Context, next positions) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	client, err := kgo.NewClient(append(c.bed.Client(), kgo.ConsumerGroup(ledgerGroup), kgo.ConsumeTopics(ledgerTopic), kgo.DisableAutoCommit())...)
	if err != nil {
		return err
	}
	defer client.Close()
	for read := 0; read < groupRecords; {
		fetches := client.PollRecords(ctx, groupRecords-read)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("read %s: %w", ledgerTopic, err)
		}
		for record := range fetches.RecordsAll() {
			if record.Offset != next[record.Partition] {
				return fmt.Errorf("group %s got offset %d of partition %d, not %d", ledgerGroup, record.Offset, record.Partition, next[record.Partition])
			}
			next[record.Partition]++
			read++
		}
	}
	return client.CommitUncommittedOffsets(ctx)
}

// deleteAndReplay deletes the ledger, brings it back from the buckets, and checks that its group continues.
func (c *cluster) deleteAndReplay(ctx context.Context, zone *testbed.Zone, producer *load.Steady, next positions) error {
	err := await.Until(ctx, stepTimeout, "the backup has the group", func(ctx context.Context) error {
		out, err := zone.Daemon.Run(ctx, "backup", "groups", "--group", ledgerGroup)
		for partition, offset := range next {
			if row := fmt.Sprintf("%s,%d,%d\n", ledgerTopic, partition, offset); err == nil && !strings.Contains(string(out), row) {
				return fmt.Errorf("it has %q", out)
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	showf("deleting %s, and running walbridge backup replay", ledgerTopic)
	if _, err := c.bed.Admin().DeleteTopic(ctx, ledgerTopic); err != nil {
		return err
	}
	if out, err := zone.Daemon.Run(ctx, "backup", "replay", "--bootstrap-server", zone.Broker.Address(), "--topic", ledgerTopic); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	if err := producer.Verify(ctx); err != nil {
		return err
	}
	logf("deleted the topic %s; replay has brought back all %d records again", ledgerTopic, producer.Acked())

	committed, err := c.bed.Admin().FetchOffsets(ctx, ledgerGroup)
	if err != nil {
		return err
	}
	for partition, offset := range next {
		if got, _ := committed.Lookup(ledgerTopic, partition); got.At != offset {
			return fmt.Errorf("group %s has offset %d in partition %d, not %d", ledgerGroup, got.At, partition, offset)
		}
	}
	if err := c.readAsGroup(ctx, next); err != nil {
		return err
	}
	logf("the group %s continues after the %d records that it had read, and skips none", ledgerGroup, groupRecords)
	return nil
}
