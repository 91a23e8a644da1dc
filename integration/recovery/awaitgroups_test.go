//go:build integration

package recovery_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/walbridge/walbridge/command/recovery"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// awaitGroup waits until the backup has the offsets that a consumer group has now, or later ones. It must have some. It also waits for
// the other coordinators' snapshots of the group's topics, without which a replay fails.
func awaitGroup(t *testing.T, c *fixture.Cluster, group string) {
	t.Helper()
	committed, err := c.Admin().FetchOffsets(t.Context(), group)
	require.NoError(t, err)
	fixture.Eventually(t, "the backup has the group "+group, func(ctx context.Context) error {
		out, err := c.Zones[0].Daemon.Run(ctx, "backup", "groups", "--group", group, "--output", "json")
		var stored recovery.StoredGroup
		if err := errors.Join(err, json.Unmarshal(out, &stored)); err != nil {
			return err
		}
		lacking := committed.Offsets()
		for _, offset := range stored.Offsets {
			if want, _ := lacking.Lookup(offset.Topic, offset.Partition); offset.Offset >= want.At {
				lacking.Delete(offset.Topic, offset.Partition)
			}
		}
		return fixture.ErrorUnless(len(lacking) == 0, "it lacks %v", lacking)
	})
	awaitListedTopics(t, c, "every coordinator has stored a snapshot", func(topic recovery.ListedTopic) bool {
		return committed[topic.Topic] == nil || topic.UnknownGroups == ""
	})
}

// triggerTopic is one of Kafka's own names, so no pattern selects it, and no command mentions it. The cluster must not use tiered storage.
const triggerTopic = "__remote_log_metadata"

// triggerPins makes the brokers' daemons store their pins, by giving each broker a new partition.
func triggerPins(t *testing.T, c *fixture.Cluster, brokers ...int32) {
	t.Helper()
	if _, err := c.Admin().DeleteTopic(t.Context(), triggerTopic); !errors.Is(err, kerr.UnknownTopicOrPartition) {
		require.NoError(t, err)
	}
	createTopic(t, c, triggerTopic, brokers...)
}

// awaitMoment waits until every broker has later pins than the snapshots so far, so that a replay rewinds no group beyond those.
func awaitMoment(t *testing.T, c *fixture.Cluster) {
	t.Helper()
	since := time.Now()
	var brokers []int32
	for _, z := range c.Zones {
		if z.Broker != nil {
			brokers = append(brokers, int32(z.Broker.ID))
		}
	}
	triggerPins(t, c, brokers...)
	for partition := range int32(len(brokers)) {
		awaitPin(t, c, triggerTopic, func(pin *framev1.Pin) bool {
			return pin.GetPartition() == partition && pin.GetReportedAtMs() >= since.UnixMilli()
		})
	}
	awaitListedTopics(t, c, "the pins are current", func(topic recovery.ListedTopic) bool {
		return !topic.EvidenceTime.Before(since) && topic.UnknownGroups == ""
	})
}

// awaitListedTopics waits until a condition holds for each topic of `backup list` that is neither deleted nor deselected.
func awaitListedTopics(t *testing.T, c *fixture.Cluster, condition string, holds func(recovery.ListedTopic) bool) {
	t.Helper()
	fixture.Eventually(t, condition, func(ctx context.Context) error {
		out, err := c.Zones[0].Daemon.Run(ctx, "backup", "list", "--output", "json")
		var listing recovery.Listing
		if err := errors.Join(err, json.Unmarshal(out, &listing)); err != nil {
			return err
		}
		for _, topic := range listing.Topics {
			if !topic.Deleted && !topic.Deselected && !holds(topic) {
				return fmt.Errorf("%+v", topic)
			}
		}
		return nil
	})
}
