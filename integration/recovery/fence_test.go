//go:build integration

package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/server/format/frame"
)

// testFlushWarning requires the status to name a synchronous RF=1 topic until it has flush.messages=1.
func testFlushWarning(t *testing.T, c *fixture.Cluster, z *testbed.Zone) {
	const topic = "unflushed"
	awaitWarning := func(want bool) {
		fixture.Eventually(t, fmt.Sprint("lacks_flush is ", want), func(ctx context.Context) error {
			status, err := z.Status(ctx)
			partitions := status.GetAgent().GetReport().GetSyncPartitions()
			matches := len(partitions) == 1 && partitions[0].GetLacksFlush() == want
			return errors.Join(err, fixture.ErrorUnless(matches, "partitions: %v", partitions))
		})
	}
	createTopic(t, c, topic, int32(z.Broker.ID))
	selectSyncTopics(t, c, topic)
	awaitWarning(true)
	admin := kadm.NewClient(newClient(t, c))
	require.NoError(t, kafka.ConfigureTopic(t.Context(), admin, topic, kafka.Setting("flush.messages", "1")))
	awaitWarning(false)
}

// testForgedMarkers fences all epochs of a broker through one bucket. That must stop only the acks of synchronous topics.
func testForgedMarkers(t *testing.T, c *fixture.Cluster, z *testbed.Zone) {
	const selected, unselected = "forged", "unselected"
	createTopic(t, c, selected, int32(z.Broker.ID))
	createTopic(t, c, unselected, int32(z.Broker.ID))
	selectSyncTopics(t, c, selected)
	awaitSyncStatus(t, z, 1)
	client := newClient(t, c)
	require.NoError(t, client.ProduceSync(fixture.Deadline(t, time.Minute), &kgo.Record{Topic: selected}).FirstErr())

	status, err := z.Status(t.Context())
	require.NoError(t, err)
	markers := frame.Dir(status.GetClusterId(), status.GetBrokerId()) + "/epochs/"
	c.Buckets[0].Store(markers+fmt.Sprintf("%019d-restore", math.MaxInt64), []byte("{}"), nil)
	c.Buckets[0].Store(markers+fmt.Sprintf("%019d-notice", 1), []byte("notice\n"), nil)

	result := make(chan error, 1)
	client.Produce(t.Context(), &kgo.Record{Topic: selected}, func(_ *kgo.Record, err error) { result <- err })
	awaitFencedUpload(t, z)
	require.NoError(t, newClient(t, c).ProduceSync(fixture.Deadline(t, time.Minute), &kgo.Record{Topic: unselected}).FirstErr())
	require.Empty(t, result, "a fenced broker has acknowledged a record")

	selectSyncTopics(t, c)
	require.NoError(t, <-result)
	require.NoError(t, errors.Join(z.Broker.ExitErr(), z.Daemon.ExitErr()))
}

// awaitFencedUpload waits until the daemon has rejected one of the broker's uploads because of a fence.
func awaitFencedUpload(t *testing.T, z *testbed.Zone) {
	t.Helper()
	fixture.Eventually(t, "an upload is fenced", func(context.Context) error {
		isLogged := strings.Contains(fixture.ReadFile(t, z.Broker.LogFile()), "RemoteWalFencedException")
		return fixture.ErrorUnless(isLogged, "see %s", z.Broker.LogFile())
	})
}
