//go:build integration && release

package daemon_test

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/testca"
	"github.com/walbridge/walbridge/integration/harness/upload"
	"github.com/walbridge/walbridge/internal/sleep"
)

// TestExporter lets Prometheus scrape the exporters of two clusters. One has the agent and the selector, the other is stock Kafka,
// and neither has daemons.
func TestExporter(t *testing.T) {
	agent, err := upload.AgentOption()
	require.NoError(t, err)
	measured := fixture.Start(t, testbed.Config{Stock: true, NoProxies: true, Kafka: kafka.Config{Options: []string{agent}}})
	require.NoError(t, kafka.Configure(t.Context(), measured.Admin(), []kadm.AlterConfig{
		kafka.Setting("walbridge.subnets", measured.Subnets()), kafka.Setting("walbridge.selector.enable", "true"),
	}))
	t.Run("constant load", func(t *testing.T) {
		testConstantLoad(t, measured, fixture.Start(t, testbed.Config{Stock: true, NoProxies: true}))
	})
	t.Run("restarts and churn", func(t *testing.T) { testRestartsAndChurn(t, measured) })
	t.Run("renewed certificate", testRenewedCertificate)
}

// testRenewedCertificate lets a broker with mTLS stop accepting the exporter's first certificate, as if that had expired.
func testRenewedCertificate(t *testing.T) {
	ca, expiring := testca.New(t), testca.NewNamed(t, "expiring")
	brokers := fixture.Security{CA: ca}.Kafka(t)
	truststore := brokers.Properties["ssl.truststore.location"]
	writeFile(t, truststore, string(ca.CertPEM)+string(expiring.CertPEM))
	c := fixture.Start(t, testbed.Config{Zones: 1, Stock: true, NoProxies: true, Kafka: brokers})
	require.NoError(t, c.CreateTopic(t.Context(), "events", 1, nil))

	keystore := filepath.Join(t.TempDir(), "keystore.pem")
	issue := func(issuer *testca.CA) {
		certificate := issuer.Issue(t, "exporter")
		writeFile(t, keystore, string(certificate.KeyPEM)+string(certificate.CertPEM))
	}
	issue(expiring)
	properties := fixture.TempFile(t, []byte("security.protocol=SSL\nssl.keystore.type=PEM\nssl.keystore.location="+keystore+
		"\nssl.truststore.type=PEM\nssl.truststore.location="+fixture.TempFile(t, ca.CertPEM)))
	exporter, address := startExporterProcess(t, c.Testbed.Cluster.Addresses()[0], "--command-config", properties, "--cloud", "aws-us-east-1")
	server := startPrometheus(t, fixture.RepoPath(t, alertRules), time.Second, address)
	awaitState := func(state string) {
		fixture.Eventually(t, "the broker is "+state, func(context.Context) error {
			n := server.latest(t, fmt.Sprintf(`walbridge_exporter_brokers{state=%q}`, state))
			return fixture.ErrorUnless(n == 1, "%v brokers are", n)
		})
	}
	awaitState("estimated")

	broker := c.Zones[0].Broker
	require.NoError(t, broker.Stop(fixture.Deadline(t, 2*time.Minute)))
	writeFile(t, truststore, string(ca.CertPEM))
	awaitState("missing")
	require.NoError(t, broker.Start(t.Context()))
	require.NoError(t, await.Until(t.Context(), 3*time.Minute, "the log has the latest cause", func(context.Context) error {
		log := fixture.ReadFile(t, exporter.LogFile())
		return fixture.ErrorUnless(strings.Contains(log, "tls:"), "%s", log)
	}))
	issue(ca)
	awaitState("estimated")
}

// testConstantLoad compares the dashboard with the price of each cluster's load, in every second of a minute.
func testConstantLoad(t *testing.T, measured, stock *fixture.Cluster) {
	// Each byte crosses zones twice for replication. Two thirds cross for the producer, and two thirds for the consumer, unless the
	// selector keeps that consumer in its zone.
	measuredPrice := startConstantLoad(t, measured, 15)
	stockPrice := startConstantLoad(t, stock, 9)
	const cost, saving = "Cost per month, now", "Saving per month, now"
	wanted := map[string]map[string]float64{
		measured.Testbed.Cluster.ID: {cost: measuredPrice * (2 + 2./3), saving: measuredPrice * 2 / 3},
		stock.Testbed.Cluster.ID:    {cost: stockPrice * (2 + 2./3 + 2./3), saving: 0},
	}
	exporters := []string{startExporterFor(t, measured), startExporterFor(t, stock)}
	servers := map[time.Duration]prometheus{}
	for _, scrapeInterval := range []time.Duration{5 * time.Second, 15 * time.Second} {
		servers[scrapeInterval] = startPrometheus(t, fixture.RepoPath(t, alertRules), scrapeInterval, exporters...)
	}
	fixture.Eventually(t, "the scrapes fill the longest window", func(ctx context.Context) error {
		_ = sleep.For(ctx, time.Second)
		scrapes := servers[15*time.Second].latest(t, `min(count_over_time(up[1h]))`)
		return fixture.ErrorUnless(scrapes >= 6, "%v scrapes", scrapes)
	})
	start := time.Now()
	time.Sleep(time.Minute)

	for scrapeInterval, server := range servers {
		server.start = start
		for cluster, dollarsByPanel := range wanted {
			d := readDashboard(t, cluster, 4*scrapeInterval) // This is the shortest $__rate_interval that Grafana uses.
			assert.NoError(t, server.checkData(t, d.visibleQueries...))
			assert.Len(t, server.queryRange(t, "count by (kafka_cluster) ("+d.clusterSeries+")"), 2)
			for panel, dollars := range dollarsByPanel {
				drawn := server.queryRange(t, d.queryByTitle[panel])
				require.Len(t, drawn, 1, panel)
				assert.GreaterOrEqual(t, len(drawn[0].values), 60, panel)
				lowest, highest := slices.Min(drawn[0].values), slices.Max(drawn[0].values)
				t.Logf("scrapes every %v: %q is $%.1f to $%.1f, want $%.1f", scrapeInterval, panel, lowest, highest, dollars)
				assert.InDelta(t, dollars, lowest, 0.05*dollars)
				assert.InDelta(t, dollars, highest, 0.05*dollars)
			}
		}
	}
}

// startConstantLoad starts a producer, and a consumer with a rack. It returns the monthly price of sending the records across zones once.
func startConstantLoad(t *testing.T, c *fixture.Cluster, recordsPerSecond float64) (dollars float64) {
	const topic, recordBytes = "constant", 200_000
	require.NoError(t, c.CreateTopic(t.Context(), topic, 3, nil))
	c.Produce(t, load.SteadyConfig{Topic: topic, Partitions: 3, Rate: recordsPerSecond, Bytes: recordBytes, Pipelined: true})
	brokers, err := c.Admin().ListBrokers(t.Context())
	require.NoError(t, err)
	consumer, err := kgo.NewClient(append(c.Client(), kgo.ConsumeTopics(topic), kgo.ConsumerGroup("billing"), kgo.Rack(*brokers[0].Rack))...)
	require.NoError(t, err)
	t.Cleanup(consumer.Close)
	require.NoError(t, consumer.PollFetches(fixture.Deadline(t, time.Minute)).Err())
	go func() {
		for t.Context().Err() == nil {
			consumer.PollFetches(t.Context())
		}
	}()
	const secondsPerMonth, dollarsPerByte = 730 * 3600, 0.02 / (1 << 30)
	return recordsPerSecond * recordBytes * secondsPerMonth * dollarsPerByte
}

func startExporterFor(t *testing.T, c *fixture.Cluster, flags ...string) string {
	return startExporter(t, strings.Join(c.Testbed.Cluster.Addresses(), ","), append(flags, "--cloud", "aws-us-east-1")...)
}

// testRestartsAndChurn counts the producers' bytes through a rolling restart, while applications come and go.
func testRestartsAndChurn(t *testing.T, c *fixture.Cluster) {
	const topic, maxSeries, applicationsPerRound = "events", 100, 20
	require.NoError(t, c.CreateTopic(t.Context(), topic, 3, nil))
	server := startPrometheus(t, fixture.RepoPath(t, alertRules), time.Second, startExporterFor(t, c, "--max-series", fmt.Sprint(maxSeries)))
	awaitBrokers := func() {
		fixture.Eventually(t, "all brokers report", func(context.Context) error {
			n := server.latest(t, `walbridge_exporter_brokers{state="reporting"}`)
			return fixture.ErrorUnless(n == 3, "%v report", n)
		})
	}
	awaitBrokers()

	producers := &meteredProducers{cluster: c, topic: topic}
	ctx, stop := context.WithCancel(t.Context())
	var steady sync.WaitGroup
	defer steady.Wait()
	defer stop()
	steady.Go(func() {
		client := producers.connect(t, "steady", 1)
		defer client.Close()
		for sleep.For(ctx, 200*time.Millisecond) == nil {
			producers.send(t, client, 10_000)
		}
	})
	churn := func(round int) {
		for i := range applicationsPerRound {
			client := producers.connect(t, fmt.Sprintf("job%dx%d", round, i), 1+i%3)
			producers.send(t, client, 200_000)
			client.Close()
		}
	}
	// awaitCounted waits until Prometheus has the bytes so far, because a broker that stops loses those since its last poll.
	const produced = `sum(increase(walbridge_traffic_bytes_total{direction="produce"}[1h]))`
	awaitCounted := func() {
		sent := float64(producers.bytes.Load())
		fixture.Eventually(t, "Prometheus has counted the bytes", func(context.Context) error {
			counted := server.latest(t, produced)
			return fixture.ErrorUnless(counted >= 0.95*sent, "%.0f of %.0f", counted, sent)
		})
	}
	for round, z := range c.Zones {
		churn(round)
		awaitCounted()
		require.NoError(t, z.Broker.Stop(fixture.Deadline(t, 2*time.Minute)))
		require.NoError(t, z.Broker.Start(t.Context()))
		require.NoError(t, c.AwaitInSync(t.Context(), topic))
		awaitBrokers()
	}
	churn(len(c.Zones))
	stop()
	steady.Wait()
	awaitCounted()
	fixture.Eventually(t, "the counters have settled", func(context.Context) error {
		rate := server.latest(t, `sum(rate(walbridge_traffic_bytes_total{direction="produce"}[5s]))`)
		return fixture.ErrorUnless(rate == 0, "%.0f bytes per second", rate)
	})

	t.Logf("increase() is %.0f bytes; the producers' connections carried %d", server.latest(t, produced), producers.bytes.Load())
	assert.InEpsilon(t, producers.bytes.Load(), server.latest(t, produced), 0.05)
	assert.Zero(t, server.latest(t, `sum(resets(walbridge_traffic_bytes_total{application="(other)", topic="(other)"}[1h]))`))
	assert.EqualValues(t, maxSeries, server.latest(t, `max_over_time(count(walbridge_traffic_bytes_total)[1h:1s])`))
}

// latest returns the current value of a query with one result, or -1.
func (p prometheus) latest(t *testing.T, query string) float64 {
	t.Helper()
	p.start = time.Now()
	all := p.queryRange(t, query)
	if len(all) != 1 {
		return -1
	}
	return all[0].values[len(all[0].values)-1]
}

// meteredProducers count the bytes of their connections in both directions.
type meteredProducers struct {
	cluster *fixture.Cluster
	topic   string
	bytes   atomic.Int64
}

// connect returns a producer with an address in the subnet of a broker.
func (p *meteredProducers) connect(t *testing.T, clientID string, broker int) *kgo.Client {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, byte(broker), 9)}}
	client, err := kgo.NewClient(append(p.cluster.Client(), kgo.ClientID(clientID), kgo.Dialer(dialer.DialContext), kgo.WithHooks(p),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	assert.NoError(t, err)
	return client
}

// OnBrokerE2E implements [kgo.HookBrokerE2E].
func (p *meteredProducers) OnBrokerE2E(_ kgo.BrokerMetadata, _ int16, request kgo.BrokerE2E) {
	p.bytes.Add(int64(request.BytesWritten + request.BytesRead))
}

// send produces one record to each partition.
func (p *meteredProducers) send(t *testing.T, client *kgo.Client, size int) {
	var records []*kgo.Record
	for partition := range int32(3) {
		records = append(records, &kgo.Record{Topic: p.topic, Partition: partition, Value: make([]byte, size)})
	}
	assert.NoError(t, client.ProduceSync(fixture.Deadline(t, 2*time.Minute), records...).FirstErr())
}
