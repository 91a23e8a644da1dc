//go:build integration && release

package recovery_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/command/recovery"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/recovery/replay"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

// site has clusters of one broker that back up all their topics into the same bucket.
type site struct {
	buckets string
	// config is the operator's file, which names no cluster.
	config string
}

func (s *site) start(t *testing.T, cfg kafka.Config) *fixture.Cluster {
	if s.buckets == "" {
		s.buckets = t.TempDir()
	}
	c := fixture.Start(t, testbed.Config{Zones: 1, ZonesDir: s.buckets, Upload: ".*", Kafka: cfg})
	z := c.Zones[0]
	s.config = fixture.TempFile(t, fmt.Sprintf("zones:\n  - {name: %s, url: file://%s}\n", z.Name, z.Daemon.ZoneDir(z.Name)))
	return c
}

// replay returns the command's stdout and stderr.
func (s *site) replay(t *testing.T, target *fixture.Cluster, flags ...string) (string, error) {
	args := append([]string{"backup", "replay", "--config", s.config, "--bootstrap-server", target.Zones[0].Broker.Address()}, flags...)
	out, err := fixture.Walbridge(t, args...).CombinedOutput()
	t.Logf("replay %s: %v\n%s", flags, err, out)
	return string(out), err
}

// runGuide runs the commands in a section of the guide, against a target and with the backup of a source.
func (s *site) runGuide(t *testing.T, title string, source, target *fixture.Cluster) string {
	guide := fixture.ReadFile(t, fixture.RepoPath(t, "docs/guides/replay.md"))
	block := regexp.MustCompile("(?s)# " + title + "\n.*?```text\n(.*?)```").FindStringSubmatch(guide)
	require.NotNil(t, block, title)
	address := target.Zones[0].Broker.Address()
	return runPrinted(t, source.Zones[0], strings.NewReplacer(
		"broker-1:9092", address, "scratch-1:9092", address, "MkU3OEVBNTcwNTJENDM2Qg", source.Cluster.ID,
		"walbridge backup replay", "walbridge backup replay --config "+s.config,
	).Replace(block[1]))
}

// awaitBackup waits until a cluster's backup has its topics as they are now.
func awaitBackup(t *testing.T, c *fixture.Cluster) {
	t.Helper()
	since := time.Now()
	triggerPins(t, c, 1)
	fixture.Eventually(t, "the backup is current", func(ctx context.Context) error {
		topics, topicsErr := c.Admin().ListTopics(kadm.WithAuthorizedOps(ctx)) // This option bypasses the client's cache.
		out, err := c.Zones[0].Daemon.Run(ctx, "backup", "list", "--output", "json")
		var listing recovery.Listing
		if err := errors.Join(topicsErr, err, json.Unmarshal(out, &listing)); err != nil {
			return err
		}
		var current []string
		for _, topic := range listing.Topics {
			if !topic.Deleted && (!topic.Complete || topic.EvidenceTime.Before(since) || topic.UnknownGroups != "") {
				return fmt.Errorf("%+v", topic)
			} else if !topic.Deleted {
				current = append(current, topic.Topic)
			}
		}
		names := slices.DeleteFunc(topics.Names(), catalog.IsKafkaTopic)
		return fixture.ErrorUnless(slices.Equal(names, current), "it has %v instead of %v", current, names)
	})
}

// commitAndStore gives a new group an offset in partition 0, and waits until the backup has it.
func commitAndStore(t *testing.T, c *fixture.Cluster, group, topic string, offset int64) {
	t.Helper()
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, 0, offset, -1)
	fixture.Eventually(t, "the group has an offset", func(ctx context.Context) error { return c.Admin().CommitAllOffsets(ctx, group, offsets) })
	awaitGroup(t, c, group)
}

func produceRecords(t *testing.T, c *fixture.Cluster, records []*kgo.Record) {
	t.Helper()
	client := newClient(t, c, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	require.NoError(t, client.ProduceSync(fixture.Deadline(t, time.Minute), records...).FirstErr())
}

func recordsAt(topic string, timestamp time.Time, values []string) (records []*kgo.Record) {
	for _, value := range values {
		records = append(records, &kgo.Record{Topic: topic, Value: []byte(value), Timestamp: timestamp})
	}
	return records
}

func readRecords(t *testing.T, c *fixture.Cluster, topic string, partitions int) (records []*kgo.Record) {
	t.Helper()
	require.NoError(t, load.Read(fixture.Deadline(t, time.Minute), c.Client(), load.Partitions(partitions, topic), func(r *kgo.Record) {
		records = append(records, r)
	}))
	return records
}

// settingsOf returns a topic's settings, including the inherited ones, as a broker describes them.
func settingsOf(t *testing.T, c *fixture.Cluster, topic string) map[string]string {
	t.Helper()
	described, err := c.Admin().DescribeTopicConfigs(t.Context(), topic)
	require.NoError(t, err)
	require.NoError(t, described[0].Err)
	settings := map[string]string{}
	for _, setting := range described[0].Configs {
		settings[setting.Key] = setting.MaybeValue()
	}
	return settings
}

// The controller of the new cluster has none of its broker's defaults.
func TestReplayWithSeparateController(t *testing.T) {
	ctx := t.Context()
	var s site
	old := s.start(t, kafka.Config{})
	require.NoError(t, kafka.Configure(ctx, old.Admin(), []kadm.AlterConfig{kafka.Setting("min.insync.replicas", "2")}))
	threeDaysAgo, anHourAgo := time.Now().AddDate(0, 0, -3), time.Now().Add(-time.Hour).Truncate(time.Millisecond)
	values := numbered("record-", 300, 0)
	for topic, partitions := range map[string]int{"week": 1, "stamped": 1, "wide": 50, "orders.v1": 1} {
		require.NoError(t, old.CreateTopic(ctx, topic, partitions, nil))
	}
	produceRecords(t, old, slices.Concat(
		recordsAt("week", threeDaysAgo, values), recordsAt("stamped", anHourAgo, values), recordsAt("wide", anHourAgo, values),
		recordsAt("orders.v1", anHourAgo, []string{"deleted"}),
	))
	awaitBackup(t, old)
	deleteTopic(t, old, "orders.v1")
	require.NoError(t, old.CreateTopic(ctx, "orders_v1", 1, map[string]string{"min.cleanable.dirty.ratio": "0.250", "preallocate": "FALSE"}))
	produceRecords(t, old, recordsAt("orders_v1", anHourAgo, []string{"live"}))
	awaitBackup(t, old)
	oldSettings := map[string]map[string]string{}
	for _, topic := range []string{"week", "stamped", "wide", "orders_v1"} {
		oldSettings[topic] = settingsOf(t, old, topic)
	}
	source := "--cluster-id=" + old.Cluster.ID
	old.Close()

	c := s.start(t, kafka.Config{SeparateController: true, Properties: map[string]string{
		"log.retention.hours": "24", "log.retention.check.interval.ms": "200", "log.initial.task.delay.ms": "0",
	}})
	require.NoError(t, c.CreateTopic(ctx, "own", 1, nil))

	t.Run("only the brokers have a short retention", func(t *testing.T) {
		_, err := s.replay(t, c, source, "--topic", "week")
		require.NoError(t, err)
		awaitRetentionCheck(t, c)
		require.Equal(t, values, readValues(t, c, "week", 0))
		require.Equal(t, oldSettings["week"]["retention.ms"], settingsOf(t, c, "week")["retention.ms"])
	})

	t.Run("a quota limits new partitions", func(t *testing.T) {
		setQuota := func(op kadm.AlterClientQuotaOp) {
			entry := kadm.AlterClientQuotaEntry{Entity: kadm.ClientQuotaEntity{{Type: "user"}}, Ops: []kadm.AlterClientQuotaOp{op}}
			altered, err := c.Admin().AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{entry})
			require.NoError(t, err)
			require.NoError(t, altered[0].Err)
		}
		setQuota(kadm.AlterClientQuotaOp{Key: "controller_mutation_rate", Value: 10})
		defer setQuota(kadm.AlterClientQuotaOp{Key: "controller_mutation_rate", Remove: true})
		other := kadm.NewClient(newClient(t, c))
		fixture.Eventually(t, "another client has used up the quota for 19 seconds", func(ctx context.Context) error {
			validated, err := other.ValidateCreateTopics(ctx, 300, 1, nil, "other")
			return errors.Join(err, fixture.ErrorUnless(errors.Is(validated.Error(), kerr.ThrottlingQuotaExceeded), "%v", validated))
		})
		out, err := s.replay(t, c, source, "--topic", "wide")
		require.NoError(t, err)
		require.Contains(t, out, "waiting for the cluster's quota")
		require.Len(t, readRecords(t, c, "wide", 50), len(values))
	})

	t.Run("only the brokers have LogAppendTime", func(t *testing.T) {
		require.NoError(t, kafka.Configure(ctx, c.Admin(), []kadm.AlterConfig{kafka.Setting("log.message.timestamp.type", "LogAppendTime")}, 1))
		fixture.Eventually(t, "the broker has the default", func(context.Context) error {
			return fixture.ErrorUnless(settingsOf(t, c, "own")["message.timestamp.type"] == "LogAppendTime", "not yet")
		})
		_, err := s.replay(t, c, source, "--topic", "stamped")
		require.NoError(t, err)
		records := readRecords(t, c, "stamped", 1)
		require.Len(t, records, len(values))
		for _, record := range records {
			require.Equal(t, anHourAgo.UnixMilli(), record.Timestamp.UnixMilli())
		}
	})

	out, allErr := s.replay(t, c, source, "--all-topics", "--output", "json")
	var report recovery.Report
	require.NoError(t, json.NewDecoder(strings.NewReader(out[strings.Index(out, "{"):])).Decode(&report))

	t.Run("the live one of two colliding names returns", func(t *testing.T) {
		require.NoError(t, allErr)
		require.Equal(t, []string{"live"}, readValues(t, c, "orders_v1", 0))
	})

	t.Run("each setting returns or is named", func(t *testing.T) {
		require.True(t, slices.ContainsFunc(report.SettingDifferences, func(d recovery.SettingDifference) bool {
			return d.Key == "min.insync.replicas" && len(d.Topics) == len(oldSettings)
		}), "min.insync.replicas is not named once for all topics")
		for topic, before := range oldSettings {
			var actual, named []replay.Difference
			after := settingsOf(t, c, topic)
			for key := range before {
				if before[key] != after[key] {
					actual = append(actual, replay.Difference{Key: key, Old: before[key], New: after[key]})
				}
			}
			for _, d := range report.SettingDifferences {
				if d.Reason = ""; slices.Contains(d.Topics, topic) {
					named = append(named, d.Difference)
				}
			}
			require.ElementsMatch(t, actual, named, topic)
		}
	})

	t.Run("the printed selection ends no backup", func(t *testing.T) {
		require.Empty(t, report.SelectCommand, "the cluster selects all topics")
		require.NoError(t, kafka.Configure(ctx, c.Admin(), []kadm.AlterConfig{kafka.Setting("walbridge.backup.topics", "own,expired-.*")}))
		var commands []string
		fixture.Eventually(t, "replay prints a selection", func(context.Context) error {
			text, err := s.replay(t, c, source, "--all-topics", "--dry-run")
			commands = printedCommands(text)
			return errors.Join(err, fixture.ErrorUnless(len(commands) == 1, "%v", commands))
		})
		runPrinted(t, c.Zones[0], commands[0])
		awaitBackup(t, c)
		verified, err := c.Zones[0].Daemon.Run(ctx, "backup", "verify")
		require.NoError(t, err, "%s", verified)
		require.NotContains(t, string(verified), "deselected")
	})
}

// Cluster A is recovered into B, which then has accidents of its own.
func TestSecondDisaster(t *testing.T) {
	const keys, tablePartitions = 30, 3
	ctx := t.Context()
	var s site
	a := s.start(t, kafka.Config{})
	orders := numbered("order-", 150, 0)
	require.NoError(t, a.CreateTopic(ctx, "orders", 1, nil))
	require.NoError(t, a.CreateTopic(ctx, "table", tablePartitions, map[string]string{"cleanup.policy": "compact"}))
	var rows, tombstones []*kgo.Record
	for i := range keys {
		rows = append(rows, &kgo.Record{Topic: "table", Partition: int32(i % tablePartitions), Key: []byte{byte(i)}, Value: []byte("old")})
		tombstones = append(tombstones, &kgo.Record{Topic: "table", Key: []byte{byte(i)}})
	}
	produceRecords(t, a, append(recordsAt("orders", time.Now(), orders[:100]), rows...))
	const heartbeats = "__debezium-heartbeat" // It is not one of Kafka's own.
	require.NoError(t, a.CreateTopic(ctx, heartbeats, 1, nil))
	produceRecords(t, a, recordsAt(heartbeats, time.Now(), []string{"beat"}))
	commitAndStore(t, a, "billing", "orders", 40)
	deleted, deleteErr := a.Admin().DeleteRecords(ctx, kadm.Offsets{"orders": {0: {Topic: "orders", At: 30}}})
	require.NoError(t, errors.Join(deleteErr, deleted.Error()))
	awaitBackup(t, a)

	t.Run("the guide's drill", func(t *testing.T) {
		scratch := fixture.Start(t, testbed.Config{Zones: 1, Stock: true})
		bucket := a.Zones[0].Daemon.ZoneDir(a.Zones[0].Name)
		before, err := os.ReadDir(bucket)
		require.NoError(t, err)
		out := s.runGuide(t, "Practice a recovery", a, scratch)
		require.Equal(t, orders[30:100], readValues(t, scratch, "orders", 0))
		after, err := os.ReadDir(bucket)
		require.NoError(t, err)
		require.Equal(t, fmt.Sprint(before), fmt.Sprint(after))
		require.Contains(t, out, "The offsets have changed in orders.")
		require.NotContains(t, out, "WARNING", "the clusters have the same defaults")
	})

	t.Run("the guide's recovery under the old name", func(t *testing.T) {
		s.runGuide(t, "Get them back under the old name", a, a)
		require.Equal(t, orders[:100], readValues(t, a, "orders", 0))
		require.EqualValues(t, 40, committedOffset(t, a, "billing", "orders"))
	})
	awaitBackup(t, a)
	a.Close()

	b := s.start(t, kafka.Config{})
	ownBackup := "--cluster-id=" + b.Cluster.ID
	_, recoveryErr := s.replay(t, b, "--all-topics")
	require.NoError(t, recoveryErr)
	require.Equal(t, []string{"beat"}, readValues(t, b, heartbeats, 0))
	produceRecords(t, b, recordsAt("orders", time.Now(), orders[100:]))
	commitAndStore(t, b, "audit", "orders", 120)
	awaitBackup(t, b)

	t.Run("the operator chooses the cluster", func(t *testing.T) {
		deleteTopic(t, b, "orders")
		awaitBackup(t, b)
		out, err := s.replay(t, b, "--all-topics")
		require.Equal(t, 2, exitCode(err))
		require.ElementsMatch(t, []string{"--cluster-id=" + a.Cluster.ID, ownBackup}, regexp.MustCompile(`(?m)^--cluster-id=\S+`).FindAllString(out, -1))

		out, err = s.replay(t, b, "--all-topics", ownBackup)
		require.NoError(t, err)
		require.Contains(t, out, "Source: the backup of cluster "+b.Cluster.ID)
		require.Equal(t, orders, readValues(t, b, "orders", 0))
		require.EqualValues(t, 120, committedOffset(t, b, "audit", "orders"))
	})

	t.Run("a table is created again with one partition", func(t *testing.T) {
		deleteTopic(t, b, "table")
		require.NoError(t, b.CreateTopic(ctx, "table", 1, nil))
		produceRecords(t, b, tombstones)
		awaitBackup(t, b)
		refusal, err := s.replay(t, b, "--topic", "table", ownBackup)
		require.Equal(t, 2, exitCode(err))
		out := runPrinted(t, b.Zones[0], printedCommands(refusal)[0])

		table := readRecords(t, b, "table", tablePartitions)
		for _, row := range table {
			require.EqualValues(t, row.Key[0]%tablePartitions, row.Partition, "the partition of key %d", row.Key[0])
		}
		require.Len(t, table, keys)
		require.Equal(t, "compact", settingsOf(t, b, "table")["cleanup.policy"])
		second := regexp.MustCompile(`its 30 records are in (\S+)`).FindStringSubmatch(out)
		require.NotNil(t, second)
		require.Len(t, readRecords(t, b, second[1], 1), keys)
	})
}
