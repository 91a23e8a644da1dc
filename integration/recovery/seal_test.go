//go:build integration && release

package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/gcs"
	"github.com/walbridge/walbridge/backends/gcs/gcstest"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

// TestSealedRestore freezes a broker and its daemon under load, restores the broker on another host, and thaws the old
// host. The buckets are fakes of GCS Rapid, so the old daemon has open objects, and reads no fence before an ack. In the
// control, the buckets report their seals, but let the old daemon append.
func TestSealedRestore(t *testing.T) {
	t.Run("sealed", func(t *testing.T) { require.Empty(t, restoreFrozenBroker(t, gcstest.Options{})) })
	t.Run("control", func(t *testing.T) { require.NotEmpty(t, restoreFrozenBroker(t, gcstest.Options{KeepStreams: true})) })
}

// restoreFrozenBroker returns the offsets of the acknowledged records that the restored log lacks.
func restoreFrozenBroker(t *testing.T, buckets gcstest.Options) (lost []int64) {
	ctx := t.Context()
	c, server := startOnRapid(t, buckets)
	zombie := c.Zones[0]
	createTopic(t, c, zombieTopic, 1)
	selectSyncTopics(t, c, zombieTopic)
	awaitSyncStatus(t, zombie, 1)
	producer := startZombieProducer(t, c, zombie)
	fixture.Eventually(t, "the load runs", func(context.Context) error {
		return fixture.ErrorUnless(producer.count() >= 500, "%d acks", producer.count())
	})
	awaitPinOnRapid(t, c, server, zombie)

	require.NoError(t, errors.Join(zombie.Daemon.Pause(), zombie.Broker.Pause()))
	replacement, err := zombie.Replacement(ctx)
	require.NoError(t, err)
	t.Cleanup(replacement.Close)
	runRestore(t, c, replacement)

	// Without a controller, the zombie cannot learn that it is no longer the leader.
	require.NoError(t, controller(c).Pause())
	require.NoError(t, errors.Join(zombie.Daemon.Resume(), zombie.Broker.Resume()))
	awaitFencedUpload(t, zombie)
	acknowledged := producer.stop()
	zombie.Broker.Kill()
	require.NoError(t, controller(c).Resume())

	require.NoError(t, replacement.Broker.Start(ctx))
	awaitLeaders(t, c, zombieTopic)
	restored := readLog(t, c, zombieTopic)
	for offset, value := range acknowledged {
		if restored[offset] != value {
			lost = append(lost, offset)
		}
	}
	t.Logf("%d records were acknowledged, %d restored, and %d lost", len(acknowledged), len(restored), len(lost))
	return lost
}

// startOnRapid starts two brokers with three fake GCS Rapid buckets.
func startOnRapid(t *testing.T, buckets gcstest.Options) (*fixture.Cluster, *gcstest.Server) {
	buckets.Zonal, buckets.Latency = []string{"zone-a", "zone-b", "zone-c"}, gcstest.Rapid
	server, err := gcstest.Start(buckets)
	require.NoError(t, err)
	t.Cleanup(server.Stop)
	urls := map[string]string{}
	for _, zone := range buckets.Zonal {
		urls[zone] = "gs://" + zone
	}
	c := fixture.Start(t, testbed.Config{
		Zones: 2, BucketOnlyZones: 1, Upload: zombieTopic,
		Buckets: urls, Env: []string{"STORAGE_EMULATOR_HOST_GRPC=" + server.Address()},
	})
	return c, server
}

// awaitPinOnRapid waits until a bucket has a pin of the zone's broker.
func awaitPinOnRapid(t *testing.T, c *fixture.Cluster, server *gcstest.Server, z *testbed.Zone) {
	bucket, err := gcs.Open(t.Context(), gcs.Options{Bucket: z.Name, ClientOptions: server.ClientOptions()})
	require.NoError(t, err)
	store, err := quorum.New([]backends.Zone{{Name: z.Name, Bucket: bucket}}, quorum.Relaxed)
	require.NoError(t, err)
	defer store.Close()
	fixture.Eventually(t, "a pin is stored", func(ctx context.Context) error {
		pins, err := catalog.ReadPins(ctx, store, c.Cluster.ID)
		if err != nil {
			return err
		}
		return fixture.ErrorUnless(len(pins.StoredBy(int32(z.Broker.ID))) > 0, "no pin")
	})
}

// zombieProducer sends 200 records per second. It reaches only the zombie, as if it were on its side of a network partition.
type zombieProducer struct {
	client  *kgo.Client
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu sync.Mutex
	// acknowledged has the records' values by offset.
	acknowledged map[int64]string
}

func startZombieProducer(t *testing.T, c *fixture.Cluster, zombie *testbed.Zone) *zombieProducer {
	ctx, cancel := context.WithCancel(t.Context())
	p := &zombieProducer{cancel: cancel, acknowledged: map[int64]string{}}
	p.client = newClient(t, c, kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, zombie.Broker.Address())
	}))
	p.running.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			value := fmt.Sprint(i, strings.Repeat("x", 100))
			p.client.Produce(ctx, &kgo.Record{Topic: zombieTopic, Value: []byte(value)}, p.complete)
			time.Sleep(5 * time.Millisecond)
		}
	})
	return p
}

func (p *zombieProducer) complete(r *kgo.Record, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		p.acknowledged[r.Offset] = string(r.Value)
	}
}

func (p *zombieProducer) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.acknowledged)
}

// stop fails the records in flight, and returns the acknowledged ones.
func (p *zombieProducer) stop() map[int64]string {
	p.cancel()
	p.client.Close()
	p.running.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.acknowledged)
}

// readLog returns the values of partition 0 by offset.
func readLog(t *testing.T, c *fixture.Cluster, topic string) map[int64]string {
	end := endOffsets(t, c, topic)[0]
	consumer := newClient(t, c, kgo.ConsumeTopics(topic))
	ctx := fixture.Deadline(t, time.Minute)
	values := map[int64]string{}
	for next := int64(0); next < end; {
		fetches := consumer.PollFetches(ctx)
		require.NoError(t, fetches.Err())
		for _, r := range fetches.Records() {
			values[r.Offset] = string(r.Value)
			next = r.Offset + 1
		}
	}
	return values
}
