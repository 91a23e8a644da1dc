//go:build integration && release

package compat_test

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
)

const topicSetting = "remote.wal.storage.enable"

// TestConfigToolsAndMirrorMaker runs the checks of TestConfigTools, and MirrorMaker 2, on the oldest and the newest Kafka,
// with and without the agent on the controller.
func TestConfigToolsAndMirrorMaker(t *testing.T) {
	target := startStock(t, kafka.Config{})
	require.NoError(t, target.Start(t.Context()))
	for _, version := range []string{kafka.Versions()[0], kafka.Newest} {
		for _, hasAgent := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, agent on the controller %t", version, hasAgent), func(t *testing.T) {
				c := startConfigCluster(t, version, hasAgent)
				c.testTools(t)
				t.Run("MirrorMaker 2", func(t *testing.T) { c.testMirrorMaker(t, target.Brokers[0]) })
			})
		}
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
			// MirrorMaker can list the target before it shows a new topic, and ignores that topic's configuration until it lists again.
			"refresh.topics.interval.seconds=1",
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
