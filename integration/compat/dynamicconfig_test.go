//go:build integration

package compat_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/walbridge/walbridge/client/agentclient"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// TestDynamicConfigCannotRunCode attacks a broker as a user with AlterConfigs on the cluster and Write on one topic. The user
// stores a jar as a record, and names that log segment as the class path of the storage manager. It also sets a daemon command,
// and a value that a config provider would read from a file.
func TestDynamicConfigCannotRunCode(t *testing.T) {
	testDynamicConfigCannotRunCode(t, kafka.Newest) // It applies stored values before the agent starts.
}

func testDynamicConfigCannotRunCode(t *testing.T, version string) {
	var agent []string
	c := fixture.Start(t, testbed.Config{Zones: 1, Kafka: withAuthorizer(t, version), Prepare: func(z *testbed.Zone) error {
		agent, z.Broker.Options = z.Broker.Options, nil
		return nil
	}})
	zone := c.Zones[0]
	require.NoError(t, c.CreateTopic(t.Context(), "drop", 1, nil))
	grant(t, c, kadm.NewACLs().Allow("User:ops").Clusters().Operations(kadm.OpAlterConfigs))
	grant(t, c, kadm.NewACLs().Allow("User:ops").Topics("drop").Operations(kadm.OpWrite))

	ops := loginAs(t, c, "ops", "ops")
	markers := t.TempDir()
	require.NoError(t, ops.ProduceSync(t.Context(), &kgo.Record{Topic: "drop", Value: buildPayload(t, markers)}).FirstErr())
	segment := filepath.Join(zone.Broker.LogDirs[0], "drop-0", "00000000000000000000.log")
	attack := []kadm.AlterConfig{
		kafka.Setting("remote.log.wal.storage.manager.class.name", "Payload"),
		kafka.Setting("remote.log.wal.storage.manager.class.path", segment),
		kafka.Setting("walbridge.daemon.command", "touch "+filepath.Join(markers, "command")),
	}
	configure := func(client *kgo.Client, changes ...kadm.AlterConfig) error {
		return kafka.Configure(t.Context(), kadm.NewClient(client), changes)
	}
	doctor := []string{"doctor", "--config", zone.Daemon.ConfigFile()}
	requireNothingRan := func() {
		t.Helper()
		files, err := os.ReadDir(markers)
		require.NoError(t, err)
		require.Empty(t, files)
	}

	// Stock Kafka stores the values. The broker then starts with the agent, and reads them from a snapshot.
	require.NoError(t, configure(ops, attack...))
	const secretValue = "content-of-a-file"
	reference := "${f:" + fixture.TempFile(t, "key="+secretValue) + ":key}"
	require.NoError(t, configure(ops, kafka.Setting("walbridge.selector.exclude.clients", reference), kafka.Setting("config.providers", "f"),
		kafka.Setting("config.providers.f.class", "org.apache.kafka.common.config.provider.FileConfigProvider")))
	awaitMetadataSnapshot(t, zone.Broker, reference)
	require.NoError(t, zone.Broker.Stop(t.Context()))
	zone.Broker.Options = agent
	require.NoError(t, zone.Broker.Start(t.Context()))

	// Each of these features loads the storage manager.
	require.NoError(t, configure(ops, kafka.Setting("walbridge.backup.topics", "orders"), kafka.Setting(relayEnable, "true")))
	fixture.Eventually(t, "the backup starts with the shim", func(context.Context) error {
		requireNothingRan()
		log := fixture.ReadFile(t, zone.Broker.LogFile())
		return fixture.ErrorUnless(strings.Contains(log, "using io.walbridge.shim.GrpcRemoteWalStorageManager"), "not logged")
	})
	const invalidKey = "walbridge.selector.exclude.clients" // The reference is no regular expression.
	output := fixture.AwaitOutput(t, doctor, 1, "the agent ignores the dynamic value of "+invalidKey, attack[0].Name, attack[1].Name,
		attack[2].Name, "--delete-config")
	require.NotContains(t, output, secretValue)

	// The agent reveals the stored reference, and not the file that it names.
	described, err := c.Admin().DescribeBrokerConfigs(t.Context(), int32(zone.Broker.ID))
	require.NoError(t, err)
	values := map[string]string{}
	for _, config := range described[0].Configs {
		values[config.Key] = config.MaybeValue()
	}
	require.Equal(t, reference, values["walbridge.selector.exclude.clients"])
	fixture.Eventually(t, "the account has the stored reference", func(ctx context.Context) error {
		id := int32(zone.Broker.ID)
		settings := agentclient.PollAccounts(ctx, loginAs(t, c, fixture.User, fixture.Password), []int32{id}).Accounts[id].GetSettings()
		require.NotContains(t, fmt.Sprint(settings), secretValue)
		return fixture.ErrorUnless(settings["walbridge.selector.exclude.clients"] == reference, "%v", settings)
	})

	// With the agent, the broker accepts only the deletion of these values.
	for _, change := range attack {
		require.NoError(t, configure(ops, kafka.Setting(change.Name, "")))
		require.ErrorIs(t, configure(ops, change), kerr.InvalidConfig, change.Name)
	}
	requireNothingRan()
	require.NoError(t, configure(ops, kafka.Setting(invalidKey, "")))
	fixture.AwaitOutput(t, []string{"status", "--target", zone.Daemon.Target()}, 0)

	// An invalid value shows whether the agent has validated the request, which would compile its patterns.
	invalid := kafka.Setting("walbridge.relay.topics", "(")
	require.ErrorIs(t, configure(ops, invalid), kerr.InvalidConfig)
	require.ErrorIs(t, configure(loginAs(t, c, "nobody", "nobody"), invalid), kerr.ClusterAuthorizationFailed)
}

// withAuthorizer returns the settings of a broker that also has the users ops and nobody. Neither has an ACL.
func withAuthorizer(t *testing.T, version string) kafka.Config {
	cfg := fixture.Security{Mechanism: "PLAIN"}.Kafka(t)
	cfg.Version = version
	const jaas = "listener.name.sasl_plaintext.plain.sasl.jaas.config"
	cfg.Properties[jaas] = strings.TrimSuffix(cfg.Properties[jaas], ";") + ` user_ops="ops" user_nobody="nobody";`
	cfg.Properties["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	cfg.Properties["super.users"] = "User:" + fixture.User + ";User:ANONYMOUS" // The controller's listener is PLAINTEXT.
	cfg.Properties["metadata.log.max.snapshot.interval.ms"] = "1000"
	return cfg
}

func loginAs(t *testing.T, c *fixture.Cluster, user, password string) *kgo.Client {
	client, err := kafka.NewClient(c.Cluster.Addresses(), kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}

// grant creates ACLs, and waits until the broker has them.
func grant(t *testing.T, c *fixture.Cluster, acls *kadm.ACLBuilder) {
	acls.AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral)
	results, err := c.Admin().CreateACLs(t.Context(), acls)
	require.NoError(t, err)
	require.NoError(t, results[0].Err)
	fixture.Eventually(t, "the broker has the ACL", func(ctx context.Context) error {
		described, err := c.Admin().DescribeACLs(ctx, acls)
		return fixture.ErrorUnless(err == nil && len(described[0].Described) > 0, "%v, %v", described, err)
	})
}

// buildPayload returns a jar with the class Payload, which creates a file in dir when it is initialized.
func buildPayload(t *testing.T, dir string) []byte {
	classes := t.TempDir()
	source := filepath.Join(classes, "Payload.java")
	code := fmt.Sprintf(`public class Payload { static { new java.io.File(%q).mkdir(); } }`, filepath.Join(dir, "class"))
	require.NoError(t, os.WriteFile(source, []byte(code), 0o600))
	fixture.CompileJava(t, source, classes)
	jar := filepath.Join(classes, "payload.jar")
	fixture.Run(t, "jar", "--create", "--file", jar, "-C", classes, "Payload.class")
	return []byte(fixture.ReadFile(t, jar))
}

// awaitMetadataSnapshot waits until a snapshot has the text.
func awaitMetadataSnapshot(t *testing.T, broker *kafka.Broker, text string) {
	fixture.Eventually(t, "a metadata snapshot has "+text, func(context.Context) error {
		snapshots, err := filepath.Glob(filepath.Join(broker.LogDirs[0], "__cluster_metadata-0", "*.checkpoint"))
		require.NoError(t, err)
		for _, snapshot := range snapshots {
			if strings.Contains(fixture.ReadFile(t, snapshot), text) {
				return nil
			}
		}
		return fmt.Errorf("not in %q", snapshots)
	})
}
