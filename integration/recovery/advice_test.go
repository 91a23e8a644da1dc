//go:build integration

package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/internal/sleep"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// TestRecoveryAdvice deletes a topic with infinite retention and a lagging consumer group, while a producer keeps running and creates the
// topic again. It runs every command that replay prints, and checks which records the topic has and the group gets.
func TestRecoveryAdvice(t *testing.T) {
	const topic, group = "orders", "the $(billing) group"
	const logStart, committed, logEnd = 100, 700, 1100
	ctx := t.Context()
	c := fixture.Start(t, testbed.Config{Zones: 1, Kafka: kafka.Config{Properties: map[string]string{
		"log.retention.check.interval.ms": "200", "log.initial.task.delay.ms": "0", "auto.create.topics.enable": "true", syncTopicsKey: topic,
	}}})
	zone := c.Zones[0]
	replay := func(flags ...string) (string, error) {
		args := append([]string{"backup", "replay", "--bootstrap-server", zone.Broker.Address(), "--topic", topic}, flags...)
		out, err := zone.Daemon.Run(ctx, args...)
		t.Logf("%s%v", out, err)
		return string(out), err
	}

	// Each record's value is its old offset. All records are older than the default retention, and the first has no timestamp.
	start := time.Now().AddDate(0, 0, -20)
	var records []*kgo.Record
	var values []string
	for offset := range logEnd {
		values = append(values, strconv.Itoa(offset))
		records = append(records, &kgo.Record{Topic: topic, Value: []byte(values[offset]), Timestamp: start.Add(time.Duration(offset) * time.Minute)})
	}
	records[logStart].Timestamp = time.UnixMilli(-1)
	require.NoError(t, c.CreateTopic(ctx, topic, 1, map[string]string{"retention.ms": "-1", "segment.ms": "86400000"}))
	require.NoError(t, newClient(t, c).ProduceSync(fixture.Deadline(t, time.Minute), records...).FirstErr())
	at := func(offset int64) kadm.Offsets {
		return kadm.Offsets{topic: {0: {Topic: topic, At: offset, LeaderEpoch: -1}}}
	}
	fixture.Eventually(t, "the group has an offset", func(ctx context.Context) error {
		return c.Admin().CommitAllOffsets(ctx, group, at(committed))
	})
	deleted, err := c.Admin().DeleteRecords(ctx, at(logStart))
	require.NoError(t, errors.Join(err, deleted.Error()))
	awaitPin(t, c, topic, func(pin *framev1.Pin) bool { return pin.GetLogStartOffset() == logStart })
	awaitGroup(t, c, group)

	producer := startRecreatingProducer(t, c, topic)
	producer.awaitAcks(t, 20)
	_, err = c.Admin().DeleteTopic(ctx, topic)
	require.NoError(t, err)
	producer.awaitAcks(t, 20)
	_, refusal := replay()
	require.Equal(t, 2, exitCode(refusal))
	require.ErrorContains(t, refusal, "stop all of the topic's producers and consumers")
	acked := producer.stop()
	replace := printedCommands(refusal.Error())
	require.Len(t, replace, 1)
	require.Empty(t, printedCommands(runPrinted(t, zone, replace[0])))

	awaitRetentionCheck(t, c)
	isUnacked := func(value string) bool { return strings.HasPrefix(value, "live-") && !slices.Contains(acked, value) }
	read := func(topic string, from int64) []string {
		return slices.DeleteFunc(readValues(t, c, topic, from), isUnacked)
	}
	require.Equal(t, slices.Concat(values[logStart:], acked), read(topic, 0))
	require.Equal(t, slices.Concat(values[committed:], acked), read(topic, committedOffset(t, c, group, topic)), "the group's records")
	awaitRetention(t, c, topic, "-1")

	t.Run("into a topic that an operator has created", func(t *testing.T) {
		const target = "copy"
		oldID := regexp.MustCompile(`--topic-id=\S+`).FindString(replace[0])
		require.NoError(t, c.CreateTopic(ctx, target, 1, map[string]string{"retention.ms": "8640000000", "flush.ms": "1000"}))
		out, err := replay(oldID, "--to-topic", target)
		require.NoError(t, err)
		commands := printedCommands(out)
		require.Len(t, commands, 2, "one sets the settings, and one the group's offset")
		for _, command := range commands {
			runPrinted(t, zone, command)
		}
		awaitRetention(t, c, target, "-1")
		require.Equal(t, values[committed], readValues(t, c, target, committedOffset(t, c, group, target))[0])
		out, err = replay(oldID, "--to-topic", target)
		require.NoError(t, err)
		require.NotContains(t, out, "kafka-configs.sh")
	})
}

// recreatingProducer sends records one at a time. Like most clients by default, it creates its topic if that is missing.
type recreatingProducer struct {
	count atomic.Int64
	// stop returns the acknowledged values.
	stop func() []string
}

func startRecreatingProducer(t *testing.T, c *fixture.Cluster, topic string) *recreatingProducer {
	p := &recreatingProducer{}
	client := newClient(t, c, kgo.AllowAutoTopicCreation(), kgo.DisableIdempotentWrite(), kgo.RecordRetries(0))
	ctx, cancel := context.WithCancel(t.Context())
	var acked []string
	var running sync.WaitGroup
	running.Go(func() {
		for i := 0; sleep.For(ctx, 100*time.Millisecond) == nil; i++ {
			value := fmt.Sprint("live-", i)
			sendCtx, cancelSend := context.WithTimeout(t.Context(), 2*time.Second)
			if client.ProduceSync(sendCtx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr() == nil {
				acked = append(acked, value)
				p.count.Add(1)
			} else {
				client.PurgeTopicsFromClient(topic) // It would keep the deleted topic's ID.
			}
			cancelSend()
		}
	})
	p.stop = func() []string {
		cancel()
		running.Wait()
		return acked
	}
	t.Cleanup(func() { p.stop() })
	return p
}

func (p *recreatingProducer) awaitAcks(t *testing.T, more int64) {
	want := p.count.Load() + more
	fixture.Eventually(t, "the producer gets acks", func(context.Context) error {
		return fixture.ErrorUnless(p.count.Load() >= want, "%d of %d", p.count.Load(), want)
	})
}

// printedCommands returns the indented lines of an output.
func printedCommands(output string) (commands []string) {
	for _, match := range regexp.MustCompile(`(?m)^ +(\S.*)$`).FindAllStringSubmatch(output, -1) {
		commands = append(commands, match[1])
	}
	return commands
}

// runPrinted runs a command with walbridge or Kafka's scripts in a shell that has a daemon's credentials, and returns its output.
func runPrinted(t *testing.T, zone *testbed.Zone, command string) string {
	t.Helper()
	shell, err := fixture.PrintedCommand(fixture.Deadline(t, 5*time.Minute), command)
	require.NoError(t, err)
	shell.Env = zone.Daemon.Command(t.Context()).Env
	output, err := shell.CombinedOutput()
	t.Logf("%s\n%s", command, output)
	require.NoError(t, err)
	return string(output)
}

// awaitRetentionCheck returns once the broker has applied the current retention to all its logs. Kafka deletes an expired record
// of a new topic in one check, and has finished that check when it deletes a later record.
func awaitRetentionCheck(t *testing.T, c *fixture.Cluster) {
	t.Helper()
	topic := fmt.Sprint("expired-", time.Now().UnixNano())
	require.NoError(t, c.CreateTopic(t.Context(), topic, 1, nil))
	client := newClient(t, c)
	for range 2 {
		record := &kgo.Record{Topic: topic, Timestamp: time.Now().AddDate(-1, 0, 0)}
		require.NoError(t, client.ProduceSync(fixture.Deadline(t, time.Minute), record).FirstErr())
		fixture.Eventually(t, "Kafka deletes an expired record", func(ctx context.Context) error {
			starts, err := c.Admin().ListStartOffsets(ctx, topic)
			return errors.Join(err, fixture.ErrorUnless(starts[topic][0].Offset > record.Offset, "the log has it"))
		})
	}
}

// committedOffset returns the offset at which a group continues in partition 0.
func committedOffset(t *testing.T, c *fixture.Cluster, group, topic string) int64 {
	t.Helper()
	offsets, err := c.Admin().FetchOffsets(t.Context(), group)
	require.NoError(t, errors.Join(err, offsets.Error()))
	offset, ok := offsets.Lookup(topic, 0)
	require.True(t, ok, "group %s has no offset", group)
	return offset.At
}

// readValues returns the values of partition 0 from an offset on.
func readValues(t *testing.T, c *fixture.Cluster, topic string, from int64) (values []string) {
	t.Helper()
	require.NoError(t, load.Read(fixture.Deadline(t, time.Minute), c.Client(), load.Partitions(1, topic), func(r *kgo.Record) {
		if r.Offset >= from {
			values = append(values, string(r.Value))
		}
	}))
	return values
}
