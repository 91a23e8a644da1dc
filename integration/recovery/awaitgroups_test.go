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

	"github.com/walbridge/walbridge/command/recovery"
	"github.com/walbridge/walbridge/integration/harness/fixture"
)

// awaitGroup waits until the backup has the offsets that a consumer group has now, or later ones. It must have some.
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
}

// awaitMoment waits until every live partition has a later pin than the snapshots so far, so that a replay rewinds no group beyond those.
func awaitMoment(t *testing.T, c *fixture.Cluster) {
	t.Helper()
	since := time.Now()
	var brokers []int32
	for _, z := range c.Zones {
		if z.Broker != nil {
			brokers = append(brokers, int32(z.Broker.ID))
		}
	}
	createTopic(t, c, fmt.Sprint("__unselected-", since.UnixNano()), brokers...) // A new partition makes a daemon store the pins.
	fixture.Eventually(t, "the pins are current", func(ctx context.Context) error {
		out, err := c.Zones[0].Daemon.Run(ctx, "backup", "list", "--output", "json")
		var listing recovery.Listing
		if err := errors.Join(err, json.Unmarshal(out, &listing)); err != nil {
			return err
		}
		for _, topic := range listing.Topics {
			if !topic.Deleted && !topic.Deselected && (topic.EvidenceTime.Before(since) || topic.UnknownGroups != "") {
				return fmt.Errorf("%+v", topic)
			}
		}
		return nil
	})
}
