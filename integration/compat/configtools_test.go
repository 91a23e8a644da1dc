//go:build integration && release

package compat_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

// configCluster is a broker with the agent, and a dedicated controller.
type configCluster struct {
	broker, controller *kafka.Broker
	client             *kgo.Client
	admin              *kadm.Client
	hasControllerAgent bool
}

// TestConfigTools checks that tools handle Walbridge's configuration as they do Kafka's own, on the newest Kafka with the
// agent on the controller. TestConfigToolsAndMirrorMaker covers the other setups.
func TestConfigTools(t *testing.T) {
	startConfigCluster(t, kafka.Newest, true).testTools(t)
}

func (c *configCluster) testTools(t *testing.T) {
	for _, version := range []string{kafka.Versions()[0], kafka.Newest} {
		t.Run("kafka-configs "+version, func(t *testing.T) { c.testKafkaConfigs(t, version) })
	}
	t.Run("read-modify-write", c.testReadModifyWrite)
	t.Run("invalid values", c.testInvalidValues)
}

func startStock(t *testing.T, cfg kafka.Config) *kafka.Cluster {
	cfg.Dir, cfg.Options = socketdir.New(t), []string{"-XX:TieredStopAtLevel=1"}
	cluster, err := kafka.New(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	return cluster
}

func startConfigCluster(t *testing.T, version string, hasControllerAgent bool) *configCluster {
	cluster := startStock(t, kafka.Config{Version: version, Brokers: 2})
	c := &configCluster{broker: cluster.Brokers[0], controller: cluster.Brokers[1], hasControllerAgent: hasControllerAgent}
	agent, err := upload.AgentOption()
	require.NoError(t, err)
	if c.broker.Options = []string{agent}; hasControllerAgent {
		c.controller.Options = c.broker.Options
	}
	listener := "CONTROLLER://" + c.controller.ControllerAddress()
	c.controller.Properties = map[string]string{"process.roles": "controller", "listeners": listener, "advertised.listeners": listener}
	require.NoError(t, errors.Join(c.controller.Launch(), c.broker.Start(t.Context())))
	c.client, err = kafka.NewClient([]string{c.broker.Address()})
	require.NoError(t, err)
	t.Cleanup(c.client.Close)
	c.admin = kadm.NewClient(c.client)
	return c
}

// kafkaConfigs runs what kafka-configs.sh of a version runs, for the brokers' defaults.
func kafkaConfigs(t *testing.T, version string, args ...string) (output string, err error) {
	class := "kafka.admin.ConfigCommand"
	libs, err := artifact.KafkaLibs(version)
	if version == kafka.Newest {
		libs, err = artifact.Install(t.Context(), "upstream")
		libs, class = libs+"/libs", "org.apache.kafka.tools.ConfigCommand"
	}
	require.NoError(t, err)
	out, err := exec.CommandContext(fixture.Deadline(t, time.Minute), "java", append([]string{
		"-XX:TieredStopAtLevel=1", "-cp", libs + "/*", class, "--entity-type", "brokers", "--entity-default",
	}, args...)...).CombinedOutput()
	return string(out), err
}

// awaitDefaults waits until the broker shows these dynamic defaults, and returns all of them.
func (c *configCluster) awaitDefaults(t *testing.T, want map[string]string) (all map[string]string) {
	t.Helper()
	fixture.Eventually(t, "the broker shows the values", func(ctx context.Context) error {
		resources, err := c.admin.DescribeBrokerConfigs(ctx)
		if err != nil {
			return err
		}
		all = map[string]string{}
		for _, config := range resources[0].Configs {
			all[config.Key] = config.MaybeValue()
		}
		for key, value := range want {
			err = cmp.Or(err, fixture.ErrorUnless(all[key] == value, "%v", all))
		}
		return err
	})
	return all
}

// The tool of Kafka 3.9 rewrites all keys, and refuses if it cannot read one.
func (c *configCluster) testKafkaConfigs(t *testing.T, version string) {
	run := func(args ...string) (string, error) {
		return kafkaConfigs(t, version, append(args, "--bootstrap-server", c.broker.Address())...)
	}
	want := map[string]string{relayEnable: "true", "walbridge.relay.topics": "a.*," + version}
	out, err := run("--alter", "--add-config", relayEnable+"=true,walbridge.relay.topics=[a.*,"+version+"]")
	require.NoError(t, err, out)
	c.awaitDefaults(t, want)

	want["log.retention.ms"] = strings.ReplaceAll(version, ".", "") + "000000"
	out, err = run("--alter", "--add-config", "log.retention.ms="+want["log.retention.ms"])
	require.NoError(t, err, out)
	c.awaitDefaults(t, want)

	out, err = run("--alter", "--add-config", relayEnable+"=off")
	require.Error(t, err, out)
	require.Contains(t, out, "Invalid value off for configuration "+relayEnable)
	out, err = run("--describe")
	require.NoError(t, err, out)
	require.Contains(t, out, relayEnable+"=true sensitive=false synonyms={DYNAMIC_DEFAULT_BROKER_CONFIG:"+relayEnable+"=true}")
}

// testReadModifyWrite replaces the broker's overrides with those that it shows as writable, and one more.
func (c *configCluster) testReadModifyWrite(t *testing.T) {
	const broker = 1
	values := func(configs []kadm.AlterConfig) map[string]string {
		byName := map[string]string{}
		for _, config := range configs {
			byName[config.Name] = *config.Value
		}
		return byName
	}
	overrides := func(want []kadm.AlterConfig) (found []kadm.AlterConfig) {
		fixture.Eventually(t, "the broker shows its overrides", func(ctx context.Context) error {
			response, err := (&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
				{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(broker)},
			}}).RequestWith(ctx, c.client)
			if found = nil; err != nil {
				return err
			}
			for _, e := range response.Resources[0].Configs {
				if e.Source == kmsg.ConfigSourceDynamicBrokerConfig && e.Value != nil && !e.ReadOnly && e.ConfigType != 0 {
					found = append(found, kadm.AlterConfig{Name: e.Name, Value: e.Value})
				}
			}
			return fixture.ErrorUnless(maps.Equal(values(found), values(want)), "overrides: %v", values(found))
		})
		return found
	}
	ours := []kadm.AlterConfig{
		kafka.Setting(relayEnable, "false"), kafka.Setting("walbridge.backup.topics", "a,b"),
		kafka.Setting("walbridge.selector.clients", "c.*"),
	}
	require.NoError(t, kafka.Configure(t.Context(), c.admin, ours, broker))
	kafkas := kafka.Setting("log.cleaner.threads", "2")
	responses, err := c.admin.AlterBrokerConfigsState(t.Context(), append(overrides(ours), kafkas), broker)
	require.NoError(t, err)
	require.NoError(t, responses[0].Err)
	overrides(append(ours, kafkas))
}

func (c *configCluster) testInvalidValues(t *testing.T) {
	for _, invalid := range []kadm.AlterConfig{
		kafka.Setting(relayEnable, "0"), kafka.Setting(relayEnable+"d", "false"), kafka.Setting("walbridge.relay.enable", "true"),
		kafka.Setting("walbridge.relay.topics", "*-pii"), kafka.Setting("walbridge.backup.sync.topics", "*-pii"),
	} {
		change := []kadm.AlterConfig{invalid}
		require.ErrorIs(t, kafka.Configure(t.Context(), c.admin, change), kerr.InvalidConfig, invalid.Name)
		responses, err := c.admin.AlterBrokerConfigsState(t.Context(), change, 1)
		require.NoError(t, err)
		require.ErrorIs(t, responses[0].Err, kerr.InvalidConfig, invalid.Name)
	}

	out, err := kafkaConfigs(t, kafka.Newest, "--bootstrap-controller", c.controller.ControllerAddress(),
		"--alter", "--add-config", relayEnable+"=off")
	if c.hasControllerAgent {
		require.Error(t, err, out)
		require.Contains(t, out, "Invalid value off for configuration "+relayEnable)
		return
	}
	require.NoError(t, err, out)
	c.awaitDefaults(t, map[string]string{relayEnable: "off"})
	for _, change := range []kadm.AlterConfig{kafka.Setting("log.retention.ms", "5000000"), kafka.Setting(relayEnable, "")} {
		require.NoError(t, kafka.Configure(t.Context(), c.admin, []kadm.AlterConfig{change}), "a stored value blocks no change")
	}
	c.testStoredInvalidValue(t)
}

// testStoredInvalidValue requires the agent to ignore an invalid value that a stock controller has accepted, and Kafka to
// apply the rest of the same request.
func (c *configCluster) testStoredInvalidValue(t *testing.T) {
	const key = "walbridge.backup.topics"
	const ignored = "keeping the previous one: Invalid value *-pii for configuration " + key
	// The backup must run to have a previous configuration. The override from testReadModifyWrite would hide the invalid default.
	overrides := []kadm.AlterConfig{kafka.Setting("walbridge.backup.sync.topics", "other"), kafka.Setting(key, "")}
	require.NoError(t, kafka.Configure(t.Context(), c.admin, overrides, int32(c.broker.ID)))
	out, err := kafkaConfigs(t, kafka.Newest, "--bootstrap-controller", c.controller.ControllerAddress(),
		"--alter", "--add-config", key+"=*-pii,num.replica.fetchers=2")
	require.NoError(t, err, out)
	var log string
	fixture.Eventually(t, "the broker applies only the valid value", func(context.Context) error {
		log = fixture.ReadFile(t, c.broker.LogFile())
		isApplied := strings.Contains(log, "Resizing fetcher thread pool size from 1 to 2")
		return fixture.ErrorUnless(isApplied && strings.Contains(log, ignored), "see %s", c.broker.LogFile())
	})
	require.Equal(t, 1, strings.Count(log, ignored))
	require.NotContains(t, log, "could not be applied")
}
