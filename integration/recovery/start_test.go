//go:build integration

package recovery_test

import (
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

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

const plainTopic, idleTopic, tieredTopic = "plain", "idle", "tiered"

// TestRestoreAtStart starts brokers only through the command sequence of the shipped systemd drop-in. Every broker is also a
// controller, and has two log directories. The test runs no election, and repeats no command that has failed unexpectedly.
func TestRestoreAtStart(t *testing.T) {
	ctx := t.Context()
	properties := authorizerProperties()
	properties[syncTopicsKey] = plainTopic + "," + idleTopic + "," + tieredTopic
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
	createTopic(t, c, plainTopic, 1, 1, 1, 1)
	createTopic(t, c, idleTopic, 1)
	tiering := map[string]string{"remote.storage.enable": "true", "segment.bytes": "1048576", "local.retention.bytes": "1"}
	require.NoError(t, c.CreateTopicOn(ctx, tieredTopic, tiering, []int32{1}))
	// With one request in flight, a crash leaves no gap among the last uploads.
	plain := c.Produce(t, load.SteadyConfig{Topic: plainTopic, Partitions: 4, Rate: 100, Burst: 4, Bytes: 1000})
	tiered := c.Produce(t, load.SteadyConfig{Topic: tieredTopic, Partitions: 1, Rate: 100, Burst: 10, Bytes: 4000})
	awaitProgress(t, plain, tiered)
	awaitTiering(t, host)
	awaitPin(t, c, tieredTopic, func(pin *framev1.Pin) bool { return pin.GetFirstRequiredOffset() > 0 })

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

	require.True(t, t.Run("lost disks", func(t *testing.T) {
		crash(t, host.Broker.LogDirs...)
		report := start(t)
		require.Len(t, report.Partitions, 6)
		for _, p := range report.Partitions {
			require.Equal(t, p.Topic == tieredTopic, p.First > 0, "only a tiered log starts late: %+v", p)
		}
		verify(t)
		record := &kgo.Record{Topic: idleTopic}
		require.NoError(t, newClient(t, c).ProduceSync(fixture.Deadline(t, time.Minute), record).FirstErr())
		require.Zero(t, record.Offset)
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
		for _, bucket := range c.Buckets {
			bucket.Heal()
		}
		verify(t)
	}))

	t.Run("operator decides", func(t *testing.T) {
		const exitFailed, exitIncomplete = 1, 3
		createTopic(t, c, "unselected", 1)
		hidden := kadm.NewACLs().Topics(plainTopic).ResourcePatternType(kadm.ACLPatternLiteral).
			Operations(kadm.OpDescribe).Deny("User:ANONYMOUS").DenyHosts("*")
		defer plain.Pause()()
		crash(t, host.Broker.LogDirs...)

		admin := kadm.NewClient(newClient(t, c))
		awaitSessionExpiry(t, c, host.Broker)
		_, err := admin.CreateACLs(ctx, hidden)
		require.NoError(t, err)
		awaitVisibility(t, c, plainTopic, false)
		_, err = host.StartAfterRestore(ctx, "--accept-data-loss")
		require.Equal(t, exitFailed, exitCode(err), err)
		require.ErrorContains(t, err, "not authorized to describe topic "+plainTopic)
		_, err = admin.DeleteACLs(ctx, hidden)
		require.NoError(t, err)
		awaitVisibility(t, c, plainTopic, true)

		for range 2 { // An automatic restart gets no further.
			out, restoreErr := host.StartAfterRestore(ctx)
			require.Equal(t, exitIncomplete, exitCode(restoreErr), restoreErr)
			require.Contains(t, string(out), "POSSIBLE DATA LOSS: unselected-0")
			require.NoFileExists(t, filepath.Join(host.Broker.LogDirs[0], "meta.properties"))
		}
		require.Len(t, start(t, "--accept-data-loss").Losses, 1)
		require.NoError(t, plain.Verify(fixture.Deadline(t, 2*time.Minute)))
	})
}

// authorizerProperties let ACLs restrict the anonymous clients. A quorum with an authorizer forms only if the controllers
// are super users, so they authenticate.
func authorizerProperties() map[string]string {
	return map[string]string{
		"authorizer.class.name":              "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"allow.everyone.if.no.acl.found":     "true",
		"super.users":                        "User:node",
		"listener.security.protocol.map":     "PLAINTEXT:PLAINTEXT,BROKERS:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
		"sasl.enabled.mechanisms":            "PLAIN",
		"sasl.mechanism.controller.protocol": "PLAIN",
		"listener.name.controller.plain.sasl.jaas.config": "org.apache.kafka.common.security.plain.PlainLoginModule required " +
			`username="node" password="secret" user_node="secret";`,
	}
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
