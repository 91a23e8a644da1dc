//go:build integration && release

package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/groupstore"
)

// TestCoordinatorAccidents moves the coordinator, gives it 40 MB of metadata strings, and then makes one of its partitions fail to load.
func TestCoordinatorAccidents(t *testing.T) {
	const topic, partitions, groups, stringLength = "orders", 100, 100, 4000
	ctx := t.Context()
	c := fixture.Start(t, testbed.Config{Zones: 2, BucketOnlyZones: 1, Upload: topic, ZonesDir: t.TempDir(), Kafka: kafka.Config{Heap: "1g"}})
	require.NoError(t, c.CreateTopic(ctx, topic, partitions, nil))
	commitOffset(t, c, "billing", topic, 9)
	moveCoordinator(t, c, 1)
	awaitGroups(t, c, topic, time.Now(), map[string]string{"billing": "[9] [note]"})
	moveCoordinator(t, c, 2)
	commitOffset(t, c, "billing", topic, 11)
	awaitGroups(t, c, topic, time.Now(), map[string]string{"billing": "[11] [note]"})

	offsets := kadm.Offsets{}
	for partition := range int32(partitions) {
		offsets.Add(kadm.Offset{Topic: topic, Partition: partition, Metadata: strings.Repeat("x", stringLength)})
	}
	for group := range groups {
		require.NoError(t, c.Admin().CommitAllOffsets(ctx, fmt.Sprint("large-", group), offsets))
	}
	awaitSnapshot(t, c, topic, time.Time{}, func(snapshot *groupstore.Snapshot) error {
		bytes := 0
		for _, group := range snapshot.Groups {
			bytes += len(strings.Join(group.GetTopics()[0].GetMetadata(), ""))
		}
		return fixture.ErrorUnless(bytes == groups*partitions*stringLength+len("note"), "the strings have %d bytes", bytes)
	})
	awaitVerify(t, c.Zones[0], 0, "OK")

	// The key is that of a commit, but is cut short. Kafka lets only this client ID write to an internal topic.
	corrupt := &kgo.Record{Topic: catalog.OffsetsTopic, Partition: 1, Key: []byte{0, 1, 0, 9}, Value: []byte{0}}
	writer := newClient(t, c, kgo.ClientID("__admin_client"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	require.NoError(t, writer.ProduceSync(ctx, corrupt).FirstErr())
	moveCoordinator(t, c, 1)
	awaitSnapshot(t, c, topic, time.Now(), func(snapshot *groupstore.Snapshot) error {
		covered := snapshot.Coverage.GetLeaderEpochs()
		_, hasFirst := covered[0]
		return fixture.ErrorUnless(hasFirst && len(covered) == 1, "it covers %v", covered)
	})
	require.NoError(t, await.Until(ctx, 5*time.Minute, "verify fails", func(ctx context.Context) error {
		time.Sleep(5 * time.Second) // Each attempt reads the large snapshots.
		out, err := c.Zones[0].Daemon.Run(ctx, "backup", "verify")
		return fixture.ErrorUnless(err != nil && strings.Contains(string(out), catalog.OffsetsTopic), "%v: %s", err, out)
	}))
}

// moveCoordinator makes one of two brokers the coordinator of all groups.
func moveCoordinator(t *testing.T, c *fixture.Cluster, broker int32) {
	t.Helper()
	var assignment kadm.AlterPartitionAssignmentsReq
	for partition := range int32(2) {
		assignment.Assign(catalog.OffsetsTopic, partition, []int32{broker, 3 - broker})
	}
	_, err := c.Admin().AlterPartitionAssignments(t.Context(), assignment)
	require.NoError(t, err)
	fixture.Eventually(t, "the coordinator has moved", func(ctx context.Context) error {
		_, electErr := c.Admin().ElectLeaders(ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{catalog.OffsetsTopic: {0: {}, 1: {}}})
		topics, listErr := c.Admin().ListTopicsWithInternal(ctx, catalog.OffsetsTopic)
		led := topics[catalog.OffsetsTopic].Partitions
		return errors.Join(electErr, listErr, fixture.ErrorUnless(led[0].Leader == broker && led[1].Leader == broker, "%v", led))
	})
}
