//go:build integration && release

package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/file"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/groupstore"
)

// withShareGroups adds the properties with which a single broker has share groups.
func withShareGroups(properties map[string]string) map[string]string {
	properties["share.coordinator.state.topic.num.partitions"] = "1"
	properties["share.coordinator.state.topic.replication.factor"] = "1"
	properties["share.coordinator.state.topic.min.isr"] = "1"
	return properties
}

// TestGroupsAreRead commits offsets in every way, on a broker with a separate controller and an authorizer. The topic is then deleted and
// created again at once, and the coordinator restarts. Only the broker has an infinite retention, and the replay goes into a cluster
// without it.
func TestGroupsAreRead(t *testing.T) {
	target := fixture.Start(t, testbed.Config{Zones: 1, Stock: true, Kafka: kafka.Config{Properties: withShareGroups(map[string]string{})}})
	for _, version := range kafka.Versions() {
		t.Run(version, func(t *testing.T) {
			ctx, name := t.Context(), "orders-"+version
			hasShareGroups := !kafka.IsBefore(version, "4.1")
			brokers := kafka.Config{
				Version: version, SeparateController: true,
				Properties: withShareGroups(fixture.AuthorizerProperties()), ControllerProperties: fixture.AuthorizerProperties(),
			}
			brokers.Properties["log.retention.hours"] = "-1"
			if hasShareGroups {
				brokers.Format = []string{"--feature", "share.version=1"}
			}
			c := fixture.Start(t, testbed.Config{Zones: 1, Upload: "orders.*", ZonesDir: t.TempDir(), Kafka: brokers})
			zone := c.Zones[0]
			require.NoError(t, c.CreateTopic(ctx, name, 1, nil))
			require.NoError(t, c.CreateTopic(ctx, "unselected", 1, nil))
			produceValues(t, newClient(t, c), name, numbered("record-", 10, 0))
			want := map[string]string{"plain": "[2] [note]", "denied": "[2] [note]", "committed": "[6] []", "aborted": "[2] [note]", "open": "[2] [note]"}
			var queueStart int64
			if hasShareGroups {
				createShareGroup(t, c, "workers", name, 3)
				queueStart = startOffset(t, c, "workers", name)
				require.True(t, queueStart == 3 || kafka.IsBefore(version, "4.2"), "only Kafka 4.1 loses an altered offset")
				want["workers"] = fmt.Sprintf("share [%d] []", queueStart)
			}
			commitInEveryWay(t, c, name)
			awaitGroups(t, c, name, time.Time{}, want)
			awaitExport(t, c, zone, name)

			deleteTopic(t, c, name)
			require.NoError(t, c.CreateTopic(ctx, name, 1, nil))
			commitOffset(t, c, "plain", name, 0)
			commitOffset(t, c, "newcomer", name, 0)
			fixture.Eventually(t, "the pins have the deletion", func(ctx context.Context) error {
				listed, _ := zone.Daemon.Run(ctx, "backup", "list")
				return fixture.ErrorUnless(strings.Contains(string(listed), name+" (deleted)"), "%s", listed)
			})
			require.NoError(t, zone.Broker.Stop(fixture.Deadline(t, time.Minute)))
			stopped := time.Now()
			require.NoError(t, zone.Broker.Start(ctx))
			awaitGroups(t, c, name, stopped, map[string]string{"plain": "[0] [note]", "newcomer": "[0] [note]"})

			out, err := zone.Daemon.Run(ctx, "backup", "replay", "--topic", name, "--bootstrap-server", controller(target).Address())
			require.NoError(t, err, "%s", out)
			for group, want := range map[string]int64{"plain": 2, "denied": 2, "committed": 6, "aborted": 2, "open": 2} {
				require.Equal(t, want, committedOffset(t, target, group, name), group)
			}
			if hasShareGroups {
				require.Equal(t, max(queueStart, 0), startOffset(t, target, "workers", name))
			}
			require.NotContains(t, string(out), "newcomer")
			require.Regexp(t, `the replication factor 1, and retention.ms=-\d+\.`, string(out))
		})
	}
}

// commitInEveryWay leaves the offset 6 in the group "committed", and 2 in the groups "plain", "denied", "aborted" and "open".
func commitInEveryWay(t *testing.T, c *fixture.Cluster, topic string) {
	for _, group := range []string{"plain", "denied", "committed", "aborted", "open", "deleted"} {
		commitOffset(t, c, group, topic, 2)
	}
	commitOffset(t, c, "of-another-topic", "unselected", 0)
	commitInTransaction(t, c, "aborted", topic, 7)(false)
	commitInTransaction(t, c, "open", topic, 8)
	commitInTransaction(t, c, "committed", topic, 6)(true)
	_, err := c.Admin().DeleteGroup(t.Context(), "deleted")
	require.NoError(t, err)
	_, err = c.Admin().CreateACLs(t.Context(), kadm.NewACLs().Groups("denied").Deny("User:*").DenyHosts().Operations(kadm.OpAll).
		ResourcePatternType(kadm.ACLPatternLiteral))
	require.NoError(t, err)
	fixture.Eventually(t, "no client may read the group", func(ctx context.Context) error {
		_, err := c.Admin().FetchOffsets(ctx, "denied")
		return fixture.ErrorUnless(errors.Is(err, kerr.GroupAuthorizationFailed), "%v", err)
	})
}

// commitOffset commits a group's offset for partition 0, with the metadata "note".
func commitOffset(t *testing.T, c *fixture.Cluster, group, topic string, offset int64) {
	t.Helper()
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: topic, At: offset, Metadata: "note"})
	fixture.Eventually(t, "the group has an offset", func(ctx context.Context) error { return c.Admin().CommitAllOffsets(ctx, group, offsets) })
}

// createShareGroup creates a share group without members, whose queue of partition 0 starts at an offset.
func createShareGroup(t *testing.T, c *fixture.Cluster, group, topic string, offset int64) {
	t.Helper()
	member := newClient(t, c, kgo.ShareGroup(group), kgo.ConsumeTopics(topic)) // Kafka 4.1 alters only a group that exists.
	fixture.Eventually(t, "the share group has the topic", func(ctx context.Context) error {
		described, err := c.Admin().DescribeShareGroupOffsets(ctx, group)
		return errors.Join(err, fixture.ErrorUnless(len(described[group].Offsets[topic]) > 0, "%v", described))
	})
	member.Close()
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, 0, offset, -1)
	fixture.Eventually(t, "the share group has the start offset", func(ctx context.Context) error {
		altered, err := c.Admin().AlterShareGroupOffsets(ctx, group, offsets)
		return errors.Join(err, altered.Error())
	})
}

// startOffset returns where a share group's queue of partition 0 starts, according to Kafka.
func startOffset(t *testing.T, c *fixture.Cluster, group, topic string) int64 {
	t.Helper()
	described, err := c.Admin().DescribeShareGroupOffsets(t.Context(), group)
	require.NoError(t, errors.Join(err, described.Error()))
	offset, ok := described[group].Offsets.Lookup(topic, 0)
	require.True(t, ok, "group %s has no start offset", group)
	return offset.StartOffset
}

// awaitGroups waits for a snapshot that covers a topic and all groups, and has exactly these offsets and metadata strings.
func awaitGroups(t *testing.T, c *fixture.Cluster, topic string, since time.Time, want map[string]string) {
	t.Helper()
	awaitSnapshot(t, c, topic, since, func(snapshot *groupstore.Snapshot) error {
		got := map[string]string{}
		for _, group := range snapshot.Groups {
			got[group.GetName()] = fmt.Sprint(group.GetTopics()[0].GetOffsets(), group.GetTopics()[0].GetMetadata())
			if group.GetShare() {
				got[group.GetName()] = "share " + got[group.GetName()]
			}
		}
		coversAll := len(snapshot.Coverage.GetLeaderEpochs()) == int(snapshot.Coverage.GetOffsetsPartitions())
		return fixture.ErrorUnless(coversAll && maps.Equal(got, want), "it covers %v, and has %v", snapshot.Coverage.GetLeaderEpochs(), got)
	})
}

// awaitSnapshot waits until the newest snapshot in the first file bucket has started after a time, covers only one topic, and passes
// a check.
func awaitSnapshot(t *testing.T, c *fixture.Cluster, topic string, since time.Time, check func(*groupstore.Snapshot) error) {
	t.Helper()
	topics, err := c.Admin().ListTopics(t.Context(), topic)
	require.NoError(t, err)
	zone := c.Zones[0]
	bucket, err := file.Open(t.Context(), zone.Daemon.ZoneDir(zone.Name))
	require.NoError(t, err)
	store, err := quorum.New([]backends.Zone{{Name: zone.Name, Bucket: bucket}}, quorum.Relaxed)
	require.NoError(t, err)
	defer store.Close()
	id := topics[topic].ID
	fixture.Eventually(t, "a snapshot has the groups of "+topic, func(ctx context.Context) error {
		listed, err := groupstore.List(ctx, store, c.Cluster.ID, time.Now())
		if err != nil || len(listed) == 0 || listed[0].StartedAt().Before(since) {
			return errors.Join(err, errors.New("there is no snapshot"))
		}
		snapshot, err := groupstore.Read(ctx, store, listed[0], func(catalog.TopicID) bool { return true })
		if err != nil {
			return err
		}
		covered := snapshot.Coverage.GetTopicIds()
		return errors.Join(fixture.ErrorUnless(len(covered) == 1 && [16]byte(covered[0]) == id, "it covers %x", covered), check(snapshot))
	})
}

// commitInTransaction commits a group's offset for partition 0 in a new transaction, and returns the function that ends it.
func commitInTransaction(t *testing.T, c *fixture.Cluster, group, topic string, offset int64) (end func(commit bool)) {
	id := fmt.Sprint("transaction-of-", group)
	client := newClient(t, c, kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute), kgo.MaxVersions(kversion.V3_7_0()))
	producer, epoch, err := client.ProducerID(fixture.Deadline(t, time.Minute))
	require.NoError(t, err)
	added, err := (&kmsg.AddOffsetsToTxnRequest{TransactionalID: id, ProducerID: producer, ProducerEpoch: epoch, Group: group}).
		RequestWith(t.Context(), client)
	require.NoError(t, err)
	require.NoError(t, kerr.ErrorForCode(added.ErrorCode))
	partition := kmsg.TxnOffsetCommitRequestTopicPartition{Offset: offset}
	committed, err := (&kmsg.TxnOffsetCommitRequest{
		TransactionalID: id, ProducerID: producer, ProducerEpoch: epoch, Group: group, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{partition}}},
	}).RequestWith(t.Context(), client)
	require.NoError(t, err)
	require.NoError(t, kerr.ErrorForCode(committed.Topics[0].Partitions[0].ErrorCode))
	return func(commit bool) {
		ended, err := (&kmsg.EndTxnRequest{TransactionalID: id, ProducerID: producer, ProducerEpoch: epoch, Commit: commit}).
			RequestWith(t.Context(), client)
		require.NoError(t, err)
		require.NoError(t, kerr.ErrorForCode(ended.ErrorCode))
	}
}
