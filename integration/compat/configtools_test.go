//go:build integration

package compat_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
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
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

const relayEnable, topicSetting = "walbridge.relay.enable", "remote.wal.storage.enable"

// configCluster is a broker with the agent, and a dedicated controller.
type configCluster struct {
	broker, controller *kafka.Broker
	client             *kgo.Client
	admin              *kadm.Client
	hasControllerAgent bool
}

// TestConfigTools checks that tools handle Walbridge's configuration as they do Kafka's own.
func TestConfigTools(t *testing.T) {
	oldest := kafka.Versions()[0]
	target := startStock(t, kafka.Config{})
	require.NoError(t, target.Start(t.Context()))
	for _, version := range []string{oldest, kafka.Newest} {
		for _, hasAgent := range []bool{true, false} {
			if !fixture.Soak() && version == oldest && !hasAgent {
				continue
			}
			t.Run(fmt.Sprintf("%s, agent on the controller %t", version, hasAgent), func(t *testing.T) {
				c := startConfigCluster(t, version, hasAgent)
				t.Run("kafka-configs "+oldest, func(t *testing.T) { c.testKafkaConfigs(t, oldest) })
				t.Run("kafka-configs "+kafka.Newest, func(t *testing.T) { c.testKafkaConfigs(t, kafka.Newest) })
				t.Run("read-modify-write", c.testReadModifyWrite)
				t.Run("invalid values", c.testInvalidValues)
				if fixture.Soak() || version == kafka.Newest {
					t.Run("MirrorMaker 2", func(t *testing.T) { c.testMirrorMaker(t, target.Brokers[0]) })
				}
			})
		}
	}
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
	want := map[string]string{relayEnable: "true", "walbridge.topics.exclude": "a.*," + version}
	out, err := run("--alter", "--add-config", relayEnable+"=true,walbridge.topics.exclude=[a.*,"+version+"]")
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
		kafka.Setting(relayEnable, "false"), kafka.Setting("walbridge.upload.topics", "a,b"),
		kafka.Setting("rwsm.config.copy.timeout.ms", "5000"),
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
		kafka.Setting(relayEnable, "0"), kafka.Setting(relayEnable+"d", "false"),
		kafka.Setting("walbridge.topics.exclude", "*-pii"), kafka.Setting("walbridge.durable.acks.enable", "true"),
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
}

// testMirrorMaker mirrors to a cluster without the agent. It also copies the source's defaults, which include the key's.
func (c *configCluster) testMirrorMaker(t *testing.T, target *kafka.Broker) {
	const records, partitions = 30, 3
	ctx, topics := fixture.Deadline(t, 3*time.Minute), []string{"disabled", "plain"}
	for _, topic := range topics {
		_, err := c.admin.CreateTopic(ctx, partitions, 1, map[string]*string{"retention.ms": new("7200000")}, topic)
		require.NoError(t, err)
		for range records {
			require.NoError(t, c.client.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr())
		}
	}
	if err := kafka.ConfigureTopic(ctx, c.admin, topics[0], kafka.Setting(topicSetting, "false")); !c.hasControllerAgent {
		require.ErrorIs(t, err, kerr.InvalidConfig)
	} else {
		require.NoError(t, err)
		fixture.Eventually(t, "the value is visible", func(ctx context.Context) error {
			return checkTopicConfig(ctx, c.admin, topics[0], topicSetting, "false")
		})
	}

	frameworks, err := artifact.Install(ctx, "frameworks")
	require.NoError(t, err)
	const converter = "org.apache.kafka.connect.converters.ByteArrayConverter"
	dir, alias := socketdir.New(t), fmt.Sprint("source", time.Now().UnixMilli())
	properties := func(lines ...string) string { return fixture.TempFile(t, strings.Join(lines, "\n")) }
	mirror, err := process.Start(process.Spec{Name: "MirrorMaker 2", Path: "java", Log: filepath.Join(dir, "mirror.log"), Args: []string{
		"-XX:TieredStopAtLevel=1", "-Dlog4j2.level=WARN", "-cp", frameworks + "/libs/*", "org.apache.kafka.connect.cli.ConnectStandalone",
		properties("bootstrap.servers="+target.Address(), "key.converter="+converter, "value.converter="+converter,
			"offset.storage.file.filename="+dir+"/offsets", "listeners=http://127.0.0.1:0", "plugin.discovery=service_load"),
		properties("name=mirror", "connector.class=org.apache.kafka.connect.mirror.MirrorSourceConnector",
			"source.cluster.alias="+alias, "source.cluster.bootstrap.servers="+c.broker.Address(),
			"target.cluster.bootstrap.servers="+target.Address(), "replication.factor=1", "offset-syncs.topic.replication.factor=1",
			"config.properties.exclude=message.*", // Kafka 4 has removed some of these.
			"use.defaults.from=source", "sync.topic.configs.interval.seconds=1"),
	}})
	require.NoError(t, err)
	defer mirror.Kill()
	client, err := kafka.NewClient([]string{target.Address()}, kgo.MetadataMinAge(100*time.Millisecond))
	require.NoError(t, err)
	defer client.Close()
	for _, topic := range topics {
		copied := alias + "." + topic
		require.NoError(t, mirror.Await(ctx, topic+" is mirrored", func(ctx context.Context) error {
			ends, listErr := kadm.NewClient(client).ListEndOffsets(ctx, copied)
			var sum int64
			ends.Each(func(end kadm.ListedOffset) { sum += end.Offset })
			return cmp.Or(listErr, fixture.ErrorUnless(sum == records && len(ends[copied]) == partitions, "%v", ends))
		}))
		require.NoError(t, kafka.ConfigureTopic(ctx, c.admin, topic, kafka.Setting("retention.ms", "9000000")))
		require.NoError(t, mirror.Await(ctx, "a change is copied", func(ctx context.Context) error {
			return checkTopicConfig(ctx, kadm.NewClient(client), copied, "retention.ms", "9000000")
		}))
	}
}

func checkTopicConfig(ctx context.Context, admin *kadm.Client, topic, key, value string) error {
	resources, err := admin.DescribeTopicConfigs(ctx, topic)
	for _, resource := range resources {
		for _, config := range resource.Configs {
			if config.Key == key && config.MaybeValue() == value {
				return nil
			}
		}
	}
	return cmp.Or(err, fmt.Errorf("%s does not have %s=%s", topic, key, value))
}
