//go:build integration && release

package daemon_test

import (
	"context"
	"fmt"
	"net"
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
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

// TestExporter lets Prometheus scrape the exporter through a rolling restart, while applications come and go. The brokers
// run the agent but no daemons.
func TestExporter(t *testing.T) {
	const topic, maxSeries, applicationsPerRound = "events", 100, 20
	agent, err := upload.AgentOption()
	require.NoError(t, err)
	c := fixture.Start(t, testbed.Config{Stock: true, NoProxies: true, Kafka: kafka.Config{Options: []string{agent}}})
	require.NoError(t, kafka.Configure(t.Context(), c.Admin(), []kadm.AlterConfig{kafka.Setting("walbridge.subnets", c.Subnets())}))
	require.NoError(t, c.CreateTopic(t.Context(), topic, 3, nil))
	address := startExporter(t, strings.Join(c.Testbed.Cluster.Addresses(), ","), "--cloud", "aws-us-east-1", "--max-series", fmt.Sprint(maxSeries))
	server := startPrometheus(t, []string{address})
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
		for await.Sleep(ctx, 200*time.Millisecond) == nil {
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
	for _, targets := range readDashboard(t) {
		for _, target := range targets {
			if strings.Contains(target.Expr, "walbridge_traffic_") { // TestDashboard covers the queries that need daemons.
				assert.NoError(t, server.checkData(t, target.Expr))
			}
		}
	}
}

// latest returns the current value of a query with one result, or -1.
func (p prometheus) latest(t *testing.T, query string) float64 {
	t.Helper()
	p.start = time.Now()
	all := p.queryRange(t, query)
	if len(all) != 1 {
		return -1
	}
	return all[0].points[len(all[0].points)-1].Value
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
