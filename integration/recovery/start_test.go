//go:build integration

package recovery_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/recovery/restore"
	"github.com/walbridge/walbridge/server/format/frame"
)

const plainTopic, idleTopic, tieredTopic, gapTopic = "plain", "idle", "tiered", "gap"

// TestRestoreAtStart starts brokers only through the command sequence of the shipped systemd drop-in. Every broker is also a
// controller, and has two log directories. The test runs no election, and repeats no command that has failed unexpectedly.
func TestRestoreAtStart(t *testing.T) {
	ctx := t.Context()
	properties := fixture.AuthorizerProperties()
	properties[syncTopicsKey] = strings.Join([]string{plainTopic, idleTopic, tieredTopic, gapTopic}, ",")
	properties["leader.imbalance.check.interval.seconds"] = "3"
	c := fixture.Start(t, testbed.Config{
		Kafka: kafka.Config{LogDirs: 2, Tiered: true, Properties: properties},
		Prepare: func(z *testbed.Zone) error { // The cluster is new.
			deleteDirs(t, z.Broker.LogDirs...)
			out, err := z.PrepareDisks(ctx)
			return errors.Join(err, fixture.ErrorUnless(strings.Contains(string(out), "no backup of broker"), "output: %s", out))
		},
	})
	host := c.Zones[0]
	createTopic(t, c, plainTopic, 1, 1, 1)
	createTopic(t, c, gapTopic, 1)
	createTopic(t, c, idleTopic, 1)
	createTieredTopic(t, c, tieredTopic)
	plain := startJavaProducer(t, c, plainTopic)
	tiered := c.Produce(t, load.SteadyConfig{Topic: tieredTopic, Partitions: 1, Rate: 100, Burst: 10, Bytes: 4000, Pipelined: true})
	awaitProgress(t, plain, tiered)
	awaitTiering(t, host)
	awaitPin(t, c, tieredTopic, func(pin *framev1.Pin) bool { return pin.GetRestoreStartOffset() > 0 })

	crash := func(t *testing.T, lostDirs ...string) {
		host.Broker.Kill()
		host.Daemon.Kill()
		deleteDirs(t, lostDirs...)
		require.NoError(t, host.Daemon.Start(ctx))
	}
	start := func(t *testing.T, flags ...string) (report restoreReport) {
		out, err := host.StartAfterRestore(ctx, append(flags, "--output", "json")...)
		require.NoError(t, err, "%s", out)
		require.NoError(t, json.Unmarshal(out, &report), "%s", out)
		return report
	}
	verify := func(t *testing.T) {
		for _, producer := range []*load.Steady{plain, tiered} {
			require.NoError(t, producer.AwaitProgress(ctx, 50))
			resume := producer.Pause()
			err := producer.Verify(fixture.Deadline(t, 2*time.Minute))
			resume()
			require.NoError(t, errors.Join(err, producer.Err()))
			t.Logf("verified %d acknowledged records", producer.Acked())
		}
	}

	t.Run("check on a healthy broker", func(t *testing.T) {
		out, err := host.Restore(ctx, "--dry-run")
		require.NoError(t, err, "%s", out)
		require.Contains(t, string(out), "restore would write 6 partitions")
		_, err = host.Restore(ctx, "--dry-run", "--bootstrap-server", host.Broker.Address())
		require.ErrorContains(t, err, "names only broker 1")
	})

	require.True(t, t.Run("lost disks", func(t *testing.T) {
		awaitServingBrokers(t, c.Zones[1], 3)
		crash(t, host.Broker.LogDirs...)
		report := start(t)
		require.Len(t, report.Partitions, 6)
		for _, p := range report.Partitions {
			require.Equal(t, p.Topic == tieredTopic, p.First > 0, "only a tiered log starts late: %+v", p)
		}
		require.WithinDuration(t, time.Now(), report.EvidenceTime, 5*time.Minute)
		verify(t)
		record := &kgo.Record{Topic: idleTopic}
		require.NoError(t, newClient(t, c).ProduceSync(fixture.Deadline(t, time.Minute), record).FirstErr())
		require.Zero(t, record.Offset)
	}))

	require.True(t, t.Run("gap, and a second loss", func(t *testing.T) {
		release := []func(){plain.Pause(), tiered.Pause()}
		producer := forceGap(t, c)
		crash(t, host.Broker.LogDirs...)
		healBuckets(c)
		for _, resume := range release {
			resume()
		}
		require.EqualValues(t, 1, start(t).partition(t, gapTopic).Next, "the log must end at the gap")
		producer.verify(t, c)

		createTopic(t, c, "unselected", 1) // Usually, the crash then comes before its pin.
		crash(t, host.Broker.LogDirs...)
		report := start(t)
		require.Len(t, report.Warnings, 1)
		require.Contains(t, report.Warnings[0], "start empty: unselected-0")
		require.NotEmpty(t, report.partition(t, gapTopic).Superseded, "the buckets must still have the record beyond the gap")
		producer.verify(t, c)
		verify(t)
	}))

	require.True(t, t.Run("lost JBOD disk", func(t *testing.T) {
		crash(t, host.Broker.LogDirs[1])
		restored := len(start(t).Partitions)
		require.True(t, restored > 0 && restored < 6, "%d partitions were restored", restored)
		verify(t)
	}))

	require.True(t, t.Run("buckets are down", func(t *testing.T) {
		crash(t)
		for _, bucket := range c.Buckets {
			bucket.Inject(outage)
		}
		require.Contains(t, start(t).Skipped, "formatted")
		healBuckets(c)
		verify(t)
	}))

	// The authorizer may hide a topic, so only the buckets show that the broker had no RF=1 partition.
	require.True(t, t.Run("only replicated partitions", func(t *testing.T) {
		replicated := c.Zones[1]
		require.NoError(t, c.CreateTopicOn(ctx, "replicated", nil, []int32{2, 3}))
		require.NoError(t, replicated.Broker.Stop(fixture.Deadline(t, time.Minute)))
		deleteDirs(t, replicated.Broker.LogDirs...)
		out, err := replicated.StartAfterRestore(ctx)
		require.NoError(t, err, "%s", out)
		require.Contains(t, string(out), "0 partitions")
		verify(t)
	}))

	t.Run("operator decides", func(t *testing.T) {
		const exitFailed, exitIncomplete = 1, 3
		hidden := kadm.NewACLs().Topics(plainTopic).ResourcePatternType(kadm.ACLPatternLiteral).
			Operations(kadm.OpDescribe).Deny("User:ANONYMOUS").DenyHosts("*")
		defer plain.Pause()()
		crash(t, host.Broker.LogDirs...)

		admin := kadm.NewClient(newClient(t, c))
		awaitSessionExpiry(t, c, host.Broker)
		awaitServingBrokers(t, c.Zones[1], 2)
		_, err := admin.CreateACLs(ctx, hidden)
		require.NoError(t, err)
		awaitVisibility(t, c, plainTopic, false)
		_, err = host.StartAfterRestore(ctx, "--accept-data-loss")
		require.Equal(t, exitFailed, exitCode(err), err)
		require.ErrorContains(t, err, "not authorized to describe topic "+plainTopic)
		_, err = admin.DeleteACLs(ctx, hidden)
		require.NoError(t, err)
		awaitVisibility(t, c, plainTopic, true)

		storeCorruptObject(t, c, host)
		for range 2 { // An automatic restart gets no further.
			out, restoreErr := host.StartAfterRestore(ctx)
			require.Equal(t, exitIncomplete, exitCode(restoreErr), restoreErr)
			require.Contains(t, string(out), "CORRUPT")
			require.ErrorContains(t, restoreErr, "walbridge backup replay")
			require.NoFileExists(t, filepath.Join(host.Broker.LogDirs[0], "meta.properties"))
		}
		require.True(t, start(t, "--accept-data-loss").Accepted)
		require.NoError(t, plain.Verify(fixture.Deadline(t, 2*time.Minute)))
	})
}

func (r restoreReport) partition(t *testing.T, topic string) restore.Result {
	t.Helper()
	i := slices.IndexFunc(r.Partitions, func(p restore.Result) bool { return p.Topic == topic })
	require.GreaterOrEqual(t, i, 0, "%s is not restored", topic)
	return r.Partitions[i]
}

// awaitServingBrokers waits for the number that the alerts compare with that of the connected agents.
func awaitServingBrokers(t *testing.T, z *testbed.Zone, want float64) {
	fixture.Eventually(t, "the agent counts the serving brokers", func(ctx context.Context) error {
		got, err := z.Daemon.Metric(ctx, "walbridge_agent_serving_brokers")
		return errors.Join(err, fixture.ErrorUnless(got == want, "%v instead of %v", got, want))
	})
}

func healBuckets(c *fixture.Cluster) {
	for _, bucket := range c.Buckets {
		bucket.Heal()
	}
}

// gapProducer is a default idempotent producer of gapTopic.
type gapProducer struct {
	client *kgo.Client
	sent   []string
	// results has room for the result of every record.
	results chan error
}

func (p *gapProducer) send(ctx context.Context, value string) {
	p.sent = append(p.sent, value)
	p.client.Produce(ctx, &kgo.Record{Topic: gapTopic, Value: []byte(value)}, func(_ *kgo.Record, err error) { p.results <- err })
}

// forceGap has three records sent: an acknowledged one, one whose upload hangs until the buckets are healed, and one that is
// stored. No other producer may be running, because its records would share the hanging writes.
func forceGap(t *testing.T, c *fixture.Cluster) *gapProducer {
	const inGap, beyondGap = "the record in the gap", "the record beyond the gap"
	p := &gapProducer{client: newClient(t, c, kgo.ProducerBatchCompression(kgo.NoCompression())), results: make(chan error, 10)}
	p.send(t.Context(), "the acknowledged record")
	require.NoError(t, <-p.results)

	for _, bucket := range c.Buckets {
		bucket.Inject(s3test.Fault{Op: s3test.PutObject, Kind: s3test.Hang, Times: -1, Containing: inGap})
	}
	hungBefore := c.Buckets[0].Failures()
	p.send(t.Context(), inGap)
	fixture.Eventually(t, "an upload hangs", func(context.Context) error {
		return fixture.ErrorUnless(c.Buckets[0].Failures() > hungBefore, "no such request")
	})
	p.send(t.Context(), beyondGap)
	fixture.Eventually(t, "the next record is stored", func(context.Context) error {
		for _, bucket := range c.Buckets {
			hasRecord := slices.ContainsFunc(bucket.Keys(), func(key string) bool {
				content, _, _ := bucket.Object(key)
				return bytes.Contains(content, []byte(beyondGap))
			})
			if !hasRecord {
				return fmt.Errorf("%s lacks it", bucket.Bucket())
			}
		}
		return nil
	})
	require.Empty(t, p.results, "a record beyond the high watermark is acknowledged")
	return p
}

// verify sends another record, and requires the topic to have each record once, in order.
func (p *gapProducer) verify(t *testing.T, c *fixture.Cluster) {
	t.Helper()
	ctx := fixture.Deadline(t, 2*time.Minute)
	p.send(ctx, fmt.Sprint("record ", len(p.sent)))
	require.NoError(t, p.client.Flush(ctx))
	for len(p.results) > 0 {
		require.NoError(t, <-p.results)
	}
	var values []string
	require.NoError(t, load.Read(ctx, c.Client(), load.Partitions(1, gapTopic), func(r *kgo.Record) {
		values = append(values, string(r.Value))
	}))
	require.Equal(t, p.sent, values)
}

// storeCorruptObject adds an object of the zone's broker whose index is corrupt in all buckets.
func storeCorruptObject(t *testing.T, c *fixture.Cluster, z *testbed.Zone) {
	for _, key := range c.Buckets[0].Keys() {
		cluster, id, err := frame.ParseName(key)
		content, _, _ := c.Buckets[0].Object(key)
		if err != nil || int(id.Broker) != z.Broker.ID || len(content) == 0 {
			continue
		}
		const indexByte = 40
		content = bytes.Clone(content)
		content[indexByte]++
		id.ULID[len(id.ULID)/2]++
		for _, bucket := range c.Buckets {
			bucket.Store(id.Name(cluster), content, nil)
		}
		return
	}
	t.Fatal("the broker has no object")
}

func deleteDirs(t *testing.T, dirs ...string) {
	t.Helper()
	for _, dir := range dirs {
		require.NoError(t, os.RemoveAll(dir))
	}
}

// awaitTiering waits until the first segment of the tiered topic is only in the remote tier.
func awaitTiering(t *testing.T, z *testbed.Zone) {
	first := filepath.Join(findLog(t, z.Broker.LogDirs, tieredTopic+"-0"), "00000000000000000000.log")
	fixture.Eventually(t, "the first segment is tiered", func(context.Context) error {
		_, err := os.Stat(first)
		return fixture.ErrorUnless(errors.Is(err, os.ErrNotExist), "%s exists", first)
	})
}

// awaitVisibility waits until the surviving brokers have applied a change of a topic's ACLs.
func awaitVisibility(t *testing.T, c *fixture.Cluster, topic string, want bool) {
	client := newClient(t, c)
	fixture.Eventually(t, "the ACLs apply", func(ctx context.Context) error {
		for _, z := range c.Zones[1:] {
			metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client.Broker(z.Broker.ID))
			if err != nil {
				return err
			}
			isVisible := slices.ContainsFunc(metadata.Topics, func(t kmsg.MetadataResponseTopic) bool { return *t.Topic == topic })
			if isVisible != want {
				return fmt.Errorf("broker %d: %s is visible: %t", z.Broker.ID, topic, isVisible)
			}
		}
		return nil
	})
}
