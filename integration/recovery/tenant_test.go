//go:build integration

package recovery_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/server/config"
)

// TestOversizedBatch lets a tenant send a small gzip request that the broker expands to more than the backup can store. If the broker
// accepted it, the marker of the tenant's transaction would wait forever, and the markers of other applications would wait behind it.
func TestOversizedBatch(t *testing.T) {
	const tenantTopic, neighbourTopic, unselectedTopic = "tenant", "neighbour", "unselected"
	c := oneBroker.Get(t)
	largeBatches := map[string]string{"max.message.bytes": "67108864", "compression.type": "uncompressed"}
	require.NoError(t, c.CreateTopic(t.Context(), tenantTopic, 1, largeBatches))
	require.NoError(t, c.CreateTopic(t.Context(), unselectedTopic, 1, largeBatches))
	createTopic(t, c, neighbourTopic, 1)
	selectSyncTopics(t, c, tenantTopic, neighbourTopic)
	awaitSyncStatus(t, c.Zones[0], 2)
	ctx := fixture.Deadline(t, 3*time.Minute)

	produce := func(client *kgo.Client, topic string, valueBytes int) error {
		return client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: make([]byte, valueBytes)}).FirstErr()
	}
	produceBatch := func(topic string, batchBytes int) error {
		const overhead = 74 // The headers of a batch, and of its only record.
		client := newClient(t, c, kgo.ProducerBatchCompression(kgo.GzipCompression()), kgo.ProducerBatchMaxBytes(64<<20))
		return produce(client, topic, batchBytes-overhead)
	}

	tenant := newClient(t, c, kgo.TransactionalID("tenant"))
	require.NoError(t, tenant.BeginTransaction())
	require.NoError(t, produce(tenant, tenantTopic, 100))
	require.ErrorIs(t, produceBatch(tenantTopic, config.MaxCopyBytes+1), kerr.MessageTooLarge)
	require.NoError(t, tenant.EndTransaction(ctx, kgo.TryCommit))

	neighbour := newClient(t, c, kgo.TransactionalID("neighbour"))
	require.NoError(t, neighbour.BeginTransaction())
	require.NoError(t, produce(neighbour, neighbourTopic, 100))
	require.NoError(t, neighbour.EndTransaction(ctx, kgo.TryCommit))

	require.NoError(t, produceBatch(tenantTopic, config.MaxCopyBytes), "the partition goes on, and the daemon stores the largest batch")
	require.NoError(t, produceBatch(unselectedTopic, config.MaxCopyBytes+1))
}
