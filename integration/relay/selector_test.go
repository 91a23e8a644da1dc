//go:build integration && release

package relay_test

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"slices"
	"testing"

	"github.com/IBM/sarama"
	kafkago "github.com/segmentio/kafka-go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/disruption"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/netns"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/upload"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

const (
	clientsPartitions = 2
	clientsRate       = 10
)

// TestSelectorClients checks the table of client libraries in docs/guides/fetch-from-follower.md. All consumers are in the
// zone of a follower, and have their default settings, except that some also run with a rack. The brokers run the agent
// but no daemons.
func TestSelectorClients(t *testing.T) {
	agent, err := upload.AgentOption()
	require.NoError(t, err)
	c := startCluster(t, testbed.Config{Namespaces: true, Stock: true, Kafka: kafka.Config{
		Options:    []string{agent},
		Properties: map[string]string{"replica.lag.time.max.ms": "10000"},
	}})
	c.configureBrokers(t, setting(subnetsKey, c.Subnets()))
	c.createTopic(t, selectorTopic, clientsPartitions, nil)
	s := c.newSelectorScenario(t, clientsPartitions, clientsRate)

	follower := c.Zones[followerZone]
	kafkaJSWithRack := c.startScript(t, "kafkajs-rack", "consume_kafkajs.js", follower.Name)
	kafkaPythonWithRack := c.startScript(t, "kafka-python-rack", "consume_kafka_python.py", follower.Name)
	aiokafkaWithRack := c.startScript(t, "aiokafka-rack", "consume_aiokafka.py", follower.Name)
	platformatic := c.startScript(t, "platformatic", "consume_platformatic.js")
	franzGoWithRack := c.startFranzGo(t, follower, selectorTopic)
	s.redirected = []*consumer{
		c.startProgram(t, "java", c.clientProgram(t, "java", "Consume.java", selectorTopic)),
		c.startProgram(t, "librdkafka", c.clientProgram(t, "librdkafka", "consume.py", selectorTopic)),
		franzGoWithRack,
		c.startSarama(t),
		kafkaPythonWithRack,
		aiokafkaWithRack,
		kafkaJSWithRack,
	}
	s.remote = []*consumer{
		c.startFranzGoWithRack(t, follower, "", selectorTopic),
		c.startKafkaGo(t),
		c.startScript(t, "kafka-python", "consume_kafka_python.py"),
		c.startScript(t, "aiokafka", "consume_aiokafka.py"),
		c.startScript(t, "kafkajs", "consume_kafkajs.js"),
		platformatic,
	}
	s.awaitProgress(t)

	runStep(t, "enable", func(t *testing.T) {
		s.enableSelector(t)
		s.checkStatus(t)
	})
	runStep(t, "stalled_follower", s.testStalledFollower)
	runStep(t, "disable", func(t *testing.T) {
		s.configureBrokers(t, setting(selectorKey, "false"))
		awaitRemote(t, s.consumers())
		s.awaitReported(t, walbridgev1.SelectorReason_SELECTOR_REASON_DISABLED, "sarama")
		s.enableSelector(t)
	})
	t.Run("status", func(t *testing.T) {
		s.awaitReported(t, walbridgev1.SelectorReason_SELECTOR_REASON_UNKNOWN_LIBRARY, "kgo", "kafkajs", "aiokafka-0.15.0", "platformatic")
		s.awaitReported(t, walbridgev1.SelectorReason_SELECTOR_REASON_IGNORES_REDIRECTS, "kafka-python-3.0.13")
	})
	runStep(t, "reassignment", func(t *testing.T) {
		require.NoError(t, c.Reassign(t.Context(), selectorTopic, 1, 3))
		s.awaitProgress(t)
		require.NoError(t, c.Reassign(t.Context(), selectorTopic, 1, 2, 3))
		s.expectStaleMetadata(kafkaPythonWithRack)
		s.awaitLocal(t)
	})
	s.dismiss(t, kafkaJSWithRack) // It can miss a shutdown while it rejoins its group.
	runStep(t, "restart", func(t *testing.T) {
		restart := c.inject(t, disruption.StopBroker, follower)
		s.awaitProgress(t)
		require.NoError(t, restart(t.Context()))
		s.expectStaleMetadata(aiokafkaWithRack)
		s.awaitLocal(t)
	})
	s.dismiss(t, franzGoWithRack) // It waits for a crashed follower.
	s.dismiss(t, platformatic)    // It exits if its group coordinator crashes, although it reads from the leader.
	runStep(t, "crash", func(t *testing.T) {
		restart := c.inject(t, disruption.KillBroker, follower)
		s.awaitProgress(t)
		require.NoError(t, restart(t.Context()))
	})
	s.verify(t)
}

// dismiss ends the checks of a consumer that does not survive the next step on stock Kafka either. The guide lists them.
func (s *selectorScenario) dismiss(t *testing.T, co *consumer) {
	assert.Zero(t, co.skipped.Load(), "records skipped by %s", co.name)
	s.redirected = without(s.redirected, co)
	s.remote = without(s.remote, co)
	if co.stop != nil {
		co.stop()
	}
}

// expectStaleMetadata stops expecting a consumer in its zone. The Python libraries ignore a replica that their metadata
// lacks, and refresh it only every five minutes.
func (s *selectorScenario) expectStaleMetadata(co *consumer) {
	s.redirected = without(s.redirected, co)
	s.remote = append(s.remote, co)
}

func without(consumers []*consumer, omitted ...*consumer) []*consumer {
	return slices.DeleteFunc(slices.Clone(consumers), func(co *consumer) bool { return slices.Contains(omitted, co) })
}

// awaitReported waits until `status --cluster` lists the clients with a reason.
func (s *selectorScenario) awaitReported(t *testing.T, reason walbridgev1.SelectorReason, ids ...string) {
	fixture.Eventually(t, "status reports "+reason.String(), func(context.Context) error {
		reported := s.reportedClients(t, reason)
		isMissing := slices.ContainsFunc(ids, func(id string) bool { return !slices.Contains(reported, id) })
		return fixture.ErrorUnless(!isMissing, "it lists %v instead of %v", reported, ids)
	})
}

// awaitRemote waits until each consumer receives less than a twentieth of its bytes from its own zone.
func awaitRemote(t *testing.T, consumers []*consumer) {
	fixture.Eventually(t, "consumers fetch from the leader", func(context.Context) (err error) {
		before := map[*consumer]consumerCounters{}
		for _, co := range consumers {
			before[co] = co.counters()
		}
		for _, co := range consumers {
			co.awaitRecords(t, before[co].records+2*clientsRate)
			after := co.counters()
			local := after.localBytes - before[co].localBytes
			crossAZ := after.crossAZBytes - before[co].crossAZBytes
			err = errors.Join(err, fixture.ErrorUnless(20*local < local+crossAZ, "%s received %d local bytes", co.name, local))
		}
		return err
	})
}

// startScript runs a consumer from testdata with the libraries of integration/harness/consumers.
func (c cluster) startScript(t *testing.T, name, file string, arguments ...string) *consumer {
	libraries, err := artifact.Install(t.Context(), "consumers")
	require.NoError(t, err)
	spec := &process.Spec{
		Name: name,
		Path: filepath.Join(libraries, "python", "bin", "python"),
		Args: append([]string{filepath.Join("testdata", file), c.bootstrapServers(), selectorTopic}, arguments...),
		Log:  filepath.Join(c.Dir, name+".log"),
	}
	isJavaScript := filepath.Ext(file) == ".js"
	if isJavaScript {
		spec.Path = "node"
		spec.Env = []string{"NODE_PATH=" + filepath.Join(libraries, "node_modules")}
	}
	co := c.startProgram(t, name, spec)
	co.mayRepeat = isJavaScript // These libraries cannot consume without a group.
	return co
}

// hostDialer adapts a host to the dialer interface of Sarama.
type hostDialer struct{ host *netns.Host }

func (d hostDialer) Dial(network, address string) (net.Conn, error) {
	return d.host.Dial(context.Background(), network, address)
}

func (c cluster) startSarama(t *testing.T) *consumer {
	co := c.newConsumer(t, "sarama", c.Zones[followerZone])
	config := sarama.NewConfig()
	config.Net.Proxy.Enable = true
	config.Net.Proxy.Dialer = hostDialer{co.host}
	client, err := sarama.NewConsumer(c.Testbed.Cluster.Addresses(), config)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, client.Close()) })
	for partition := range int32(clientsPartitions) {
		reader, err := client.ConsumePartition(selectorTopic, partition, sarama.OffsetOldest)
		require.NoError(t, err)
		t.Cleanup(reader.AsyncClose)
		repeat(t, func(int) error {
			select {
			case message, isOpen := <-reader.Messages():
				if !isOpen {
					return errors.New("sarama has stopped consuming")
				}
				co.receive(topicPartition{message.Topic, message.Partition}, message.Offset)
			case <-t.Context().Done():
			}
			return nil
		})
	}
	return co
}

func (c cluster) startKafkaGo(t *testing.T) *consumer {
	co := c.newConsumer(t, "kafka-go", c.Zones[followerZone])
	for partition := range int32(clientsPartitions) {
		reader := kafkago.NewReader(kafkago.ReaderConfig{
			Brokers:   c.Testbed.Cluster.Addresses(),
			Topic:     selectorTopic,
			Partition: int(partition),
			Dialer:    &kafkago.Dialer{DialFunc: co.host.Dial},
		})
		t.Cleanup(func() { assert.NoError(t, reader.Close()) })
		repeat(t, func(int) error {
			message, err := reader.ReadMessage(t.Context())
			if err == nil {
				co.receive(topicPartition{selectorTopic, partition}, message.Offset)
			}
			return err
		})
	}
	return co
}
