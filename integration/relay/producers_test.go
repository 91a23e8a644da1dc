//go:build integration

package relay_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// minShare returns the fraction of a relayed topic's bytes that must go through a bucket. Outside the soak tier the
// measurements are so short that one pause of the machine can cost a tenth.
func minShare() float64 { return byTier(0.8, 0.9) }

// TestProducers runs real clients against the default routing (ADR 20). Broker 1 leads the topics unless noted.
func TestProducers(t *testing.T) {
	c := startCluster(t, testbed.Config{NoProxies: true, Kafka: authorizingBrokers(t)})
	t.Run("occasional", c.testOccasionalRequests)
	t.Run("synchronous", c.testSynchronousProducer)
	t.Run("defaults", c.testDefaultProducers)
	t.Run("unauthorized", c.testUnauthorizedProducer)
	t.Run("guide", c.testProducerGuide)
	c.checkReplication(t)
}

// findRoute returns a leader's route for a topic, or nil.
func findRoute(status *walbridgev1.RelayStatus, topic string) *walbridgev1.TopicRoute {
	if i := slices.IndexFunc(status.GetRoutes(), func(r *walbridgev1.TopicRoute) bool { return r.GetTopic() == topic }); i >= 0 {
		return status.GetRoutes()[i]
	}
	return nil
}

// awaitFullyRelayed waits until broker 1 relays all of its partitions of the topics, and followers read them from a bucket.
func (c cluster) awaitFullyRelayed(t *testing.T, topics ...string) {
	t.Helper()
	for _, topic := range topics {
		start, stored := time.Now(), c.countStoredBytes(t, topic)
		fixture.Eventually(t, topic+" is relayed", func(context.Context) error {
			route := findRoute(relayStatus(t, c.Zones[0]), topic)
			return fixture.ErrorUnless(route.GetRelayed() && route.GetDirectPartitions() == 0 && stored() > 0, "route: %v", route)
		})
		t.Logf("%s is relayed after another %v", topic, time.Since(start).Round(time.Second))
	}
}

// startBulk creates a topic with an acks=1 load, and waits until it is relayed.
func (c cluster) startBulk(t *testing.T, topic string, mbPerSecond int) {
	c.createTopic(t, topic, 1, nil)
	c.produceBulk(t, topic, mbPerSecond)
	c.awaitFullyRelayed(t, topic)
}

// measureShare returns a function that logs and returns the fraction of a topic's new log bytes that the two followers
// of broker 1 have read from a bucket.
func (c cluster) measureShare(t *testing.T, topic string) func() float64 {
	stored := c.countStoredBytes(t, topic)
	sample := func() (logBytes, storedBytes float64) {
		c.awaitTrafficReport(t)
		return float64(c.replicaSize(t, 1, topic)), float64(stored())
	}
	logBefore, storedBefore := sample()
	return func() float64 {
		logAfter, storedAfter := sample()
		share := (storedAfter - storedBefore) / (2 * (logAfter - logBefore))
		t.Logf("%s: %.1f %% through a bucket; inline so far: %v", topic, 100*share,
			relayStatus(t, c.Zones[0]).GetPeers()[0].GetInlineBytes())
		return share
	}
}

func (w workload) logRate(t *testing.T, since time.Time) {
	t.Logf("%s: %.0f records/s", w.topic, float64(len(w.Acks(since)))/time.Since(since).Seconds())
}

// requireRate logs the acknowledged rate since a time, and waits until the running producers have no backlog.
func (w workload) requireRate(t *testing.T, since time.Time) {
	t.Helper()
	w.logRate(t, since)
	fixture.Eventually(t, "the producers of "+w.topic+" keep their rate", func(context.Context) error {
		age := w.MaxLatency(time.Now())
		return fixture.ErrorUnless(age < 500*time.Millisecond, "a record has been in flight for %v", age)
	})
	require.NoError(t, w.Err())
}

// testOccasionalRequests adds a transaction a minute to one bulk topic, and 100 synchronous records a minute to another.
// Outside the soak tier, the period and the burst are a fifth of that.
func (c cluster) testOccasionalRequests(t *testing.T) {
	period, burst := byTier(12*time.Second, time.Minute), byTier(20, 100)
	c.startBulk(t, "with-transactions", 4)
	c.startBulk(t, "with-bursts", 1)
	transactional := c.produce(t, load.SteadyConfig{Topic: "with-transactions", Partitions: 1, Transactional: true})
	synchronous := c.produce(t, load.SteadyConfig{Topic: "with-bursts", Partitions: 1})
	shares := []func() float64{c.measureShare(t, transactional.topic), c.measureShare(t, synchronous.topic)}
	for range 3 {
		start := time.Now()
		for range burst {
			synchronous.send(t, 1)
		}
		t.Logf("%d synchronous records took %v", burst, time.Since(start).Round(time.Millisecond))
		transactional.send(t, 1)
		time.Sleep(period - time.Since(start))
	}
	for _, share := range shares {
		assert.GreaterOrEqual(t, share(), minShare())
	}
}

// testSynchronousProducer checks that each of three leaders detects a producer of which it sees a third.
func (c cluster) testSynchronousProducer(t *testing.T) {
	const topic = "payments"
	require.NoError(t, c.CreateTopic(t.Context(), topic, 3, nil))
	c.deleteOnCleanup(t, topic)
	c.produce(t, load.SteadyConfig{Topic: topic, Partitions: 3, Producers: 3, Rate: 105, Bytes: 100_000, Acks: kgo.LeaderAck()})
	for _, leader := range c.Zones {
		awaitRoute(t, leader, topic, true, "high volume")
	}
	directBytes := func(leader *testbed.Zone) float64 {
		bytes, err := leader.Daemon.Metric(t.Context(), `walbridge_relay_direct_bytes_total{reason="policy"}`)
		require.NoError(t, err)
		return bytes
	}
	c.awaitStored(t, "before the producer joins")
	before := map[*testbed.Zone]float64{}
	for _, leader := range c.Zones {
		before[leader] = directBytes(leader)
	}
	start := time.Now()
	// The interval of 1 ms is shorter than a request, so it sends back to back.
	w := c.produce(t, load.SteadyConfig{Topic: topic, Partitions: 3, Rate: 1000, Client: append(c.Client(), kgo.ClientID("checkout"))})
	for _, leader := range c.Zones {
		fixture.Eventually(t, "followers fetch directly", func(context.Context) error {
			return fixture.ErrorUnless(directBytes(leader) > before[leader], "%v", relayStatus(t, leader))
		})
	}
	fixture.WallClockBound(t, "time until the partitions are direct", time.Since(start), 5*time.Second)
	require.NoError(t, c.AwaitDirect(t.Context()))
	for range 12 { // Longer than the quiet time.
		time.Sleep(time.Second)
		for _, leader := range c.Zones {
			require.EqualValues(t, 1, findRoute(relayStatus(t, leader), topic).GetDirectPartitions(), leader.Name)
		}
	}
	out, _ := statusCommand(t, c.Zones[0])
	t.Logf("%s", out)
	assert.Regexp(t, `(?s)payments +[\d.]+ MB/s +\$\d+.*producer "checkout" is latency-bound.*"checkout" +payments `+
		`.*send asynchronously.*batch.size=\d+.*kafka-configs.sh .*'walbridge.topics.include=\[payments]'`, string(out))
	w.stop(t)
	c.awaitFullyRelayed(t, topic)
}

// library adapts a load to a client library. It changes only the given settings, and those for authentication.
type library func(t *testing.T, c cluster, cfg *load.SteadyConfig)

func javaClient(settings ...string) library {
	return func(t *testing.T, c cluster, cfg *load.SteadyConfig) {
		cfg.Program = c.clientProgram(t, cfg.Topic, "Produce.java", cfg.Topic, append(settings,
			"security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN", fmt.Sprintf(
				"sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q;",
				fixture.User, fixture.Password))...)
	}
}

func librdkafkaClient(settings ...string) library {
	return func(t *testing.T, c cluster, cfg *load.SteadyConfig) {
		cfg.Program = c.clientProgram(t, cfg.Topic, "produce.py", cfg.Topic, append(settings,
			"security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN",
			"sasl.username="+fixture.User, "sasl.password="+fixture.Password)...)
	}
}

// franzGoClient restores the defaults that package load overrides.
func franzGoClient(_ *testing.T, c cluster, cfg *load.SteadyConfig) {
	cfg.Client = append(c.Client(), kgo.ProducerLinger(10*time.Millisecond), kgo.ProducerBatchCompression(kgo.SnappyCompression()))
}

// saramaClient uses acks=1, its default, unless it is idempotent. It supports one partition.
func saramaClient(isIdempotent bool) library {
	return func(t *testing.T, c cluster, cfg *load.SteadyConfig) {
		config := sarama.NewConfig()
		config.Net.SASL.Enable, config.Net.SASL.User, config.Net.SASL.Password = true, fixture.User, fixture.Password
		config.Producer.Return.Successes = true
		if isIdempotent {
			config.Producer.Idempotent, config.Producer.RequiredAcks, config.Net.MaxOpenRequests = true, sarama.WaitForAll, 1
		}
		producer, err := sarama.NewAsyncProducer(c.Testbed.Cluster.Addresses(), config)
		require.NoError(t, err)
		t.Cleanup(producer.AsyncClose)
		go func() {
			for m := range producer.Successes() {
				m.Metadata.(func(int64, error))(m.Offset, nil)
			}
		}()
		go func() {
			for failure := range producer.Errors() {
				failure.Msg.Metadata.(func(int64, error))(0, failure)
			}
		}()
		cfg.Produce = func(_ context.Context, r *kgo.Record, promise func(*kgo.Record, error)) {
			producer.Input() <- &sarama.ProducerMessage{
				Topic: r.Topic, Value: sarama.ByteEncoder(r.Value),
				Metadata: func(offset int64, err error) { r.Offset = offset; promise(r, err) },
			}
		}
	}
}

// produceWith creates the topic, starts an asynchronous load, and waits for its first acknowledgement.
func (c cluster) produceWith(t *testing.T, client library, cfg load.SteadyConfig) workload {
	c.createTopic(t, cfg.Topic, cfg.Partitions, nil)
	cfg.Pipelined = true
	client(t, c, &cfg)
	w := c.produce(t, cfg)
	require.NoError(t, w.AwaitAcks(t.Context(), 1))
	return w
}

// testDefaultProducers gives each library a topic of 0.2 MB/s. A bulk topic brings the broker to its minimum rate.
func (c cluster) testDefaultProducers(t *testing.T) {
	c.startBulk(t, "bulk", 4)
	light := func(topic string) load.SteadyConfig {
		return load.SteadyConfig{Topic: topic, Partitions: 1, Rate: 25, Bytes: 8000, Poisson: true}
	}
	workloads := []workload{
		c.produceWith(t, javaClient(), load.SteadyConfig{Topic: "java", Partitions: 3, Producers: 20, Rate: 100, Bytes: 2000, Poisson: true}),
		c.produceWith(t, librdkafkaClient(), light("librdkafka")),
		c.produceWith(t, franzGoClient, light("franz-go")),
		c.produceWith(t, saramaClient(false), light("sarama")),
	}
	// A producer counts as synchronous until two of its requests overlap; see the relay guide. With franz-go's linger, that
	// takes a slow response, which an idle machine may not cause for minutes.
	require.NoError(t, c.Zones[1].Broker.Pause())
	time.Sleep(500 * time.Millisecond)
	require.NoError(t, c.Zones[1].Broker.Resume())
	c.awaitFullyRelayed(t, "java", "librdkafka", "franz-go", "sarama")
	var shares []func() float64
	for _, w := range workloads {
		shares = append(shares, c.measureShare(t, w.topic))
	}
	start := time.Now()
	time.Sleep(byTier(20*time.Second, time.Minute))
	for i, w := range workloads {
		assert.GreaterOrEqual(t, shares[i](), minShare(), w.topic)
		w.requireRate(t, start)
	}
	for _, w := range workloads {
		w.verify(t)
	}
}

// testUnauthorizedProducer sends transactional requests for a relayed topic and for invented ones, back to back.
func (c cluster) testUnauthorizedProducer(t *testing.T) {
	const topic = "target"
	c.startBulk(t, topic, 4)
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 11) // It has topic names.
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Testbed.Cluster.Addresses()...), kgo.MaxVersions(versions),
		kgo.SASL(plain.Auth{User: reader, Pass: "secret"}.AsMechanism()))
	require.NoError(t, err)
	defer client.Close()
	protectedBytes := func(status *walbridgev1.RelayStatus) uint64 {
		return status.GetPeers()[0].GetInlineBytes()["protected"]
	}
	before := protectedBytes(relayStatus(t, c.Zones[0]))
	for start, names := time.Now(), 0; time.Since(start) < 6*time.Second || names < 5000; {
		request := kmsg.NewPtrProduceRequest()
		request.TransactionID = new("id")
		for name := topic; len(request.Topics) < 100; name, names = fmt.Sprint("invented-", names), names+1 {
			request.Topics = append(request.Topics, kmsg.ProduceRequestTopic{
				Topic: name, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: []byte{}}},
			})
		}
		response, err := request.RequestWith(t.Context(), client.Broker(1))
		require.NoError(t, err)
		require.ErrorIs(t, kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode), kerr.TopicAuthorizationFailed)
		status := relayStatus(t, c.Zones[0])
		require.Equal(t, "high volume", findRoute(status, topic).GetReason())
		require.Empty(t, status.GetHealth().GetProducers())
		require.Equal(t, before, protectedBytes(status))
	}
}

// testProducerGuide offers 4 MB/s to one partition of a selected topic, with the settings of docs/guides/producers.md.
func (c cluster) testProducerGuide(t *testing.T) {
	c.configureBrokers(t, setting("walbridge.topics.include", "selected-.*"))
	start := func(t *testing.T, name string, client library) workload {
		w := c.produceWith(t, client, load.SteadyConfig{Topic: "selected-" + name, Partitions: 1, Rate: 1000, Bytes: 4000, Burst: 5})
		c.awaitFullyRelayed(t, w.topic)
		return w
	}
	t.Run("untuned", func(t *testing.T) {
		w := start(t, "untuned", javaClient("client.id=untuned"))
		since := time.Now()
		time.Sleep(4 * time.Second)
		w.logRate(t, since)
		fixture.Eventually(t, "the status names the producer", func(context.Context) error {
			producers := relayStatus(t, c.Zones[0]).GetHealth().GetProducers()
			return fixture.ErrorUnless(slices.ContainsFunc(producers, func(p *walbridgev1.Producer) bool {
				return p.GetClientId() == "untuned" && !p.GetProtected() && strings.HasPrefix(p.GetRemedy(), "set at least batch.size=")
			}), "producers: %v", producers)
		})
	})
	for name, client := range map[string]library{
		"java":       javaClient("batch.size=262144", "linger.ms=10"),
		"librdkafka": librdkafkaClient("enable.idempotence=true", "linger.ms=10"),
		"franz-go":   franzGoClient,
		"sarama":     saramaClient(true),
	} {
		t.Run(name, func(t *testing.T) {
			w := start(t, name, client)
			w.awaitAcks(t, 1) // The backlog from its start.
			since := time.Now()
			w.awaitAcks(t, 5000)
			w.requireRate(t, since)
			w.verify(t)
		})
	}
}
