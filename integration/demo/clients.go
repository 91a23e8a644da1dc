package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/internal/sleep"
)

// recorder collects a client's latencies between two samples. It is safe for concurrent use.
type recorder struct {
	mu      sync.Mutex
	pending latencies
}

func (r *recorder) add(d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pending = append(r.pending, d)
}

func (r *recorder) drain() (l latencies) {
	r.mu.Lock()
	defer r.mu.Unlock()
	l, r.pending = r.pending, nil
	return l
}

// zonedClients are a producer and a consumer group in each zone. They count their own cross-AZ bytes.
type zonedClients struct {
	bed       *testbed.Testbed
	endToEnd  recorder
	produced  atomic.Int64
	consumed  atomic.Int64
	producers [3]atomic.Pointer[kgo.Client]
	turn      atomic.Int64
	// allProducers includes the producers that have been replaced.
	allProducers []*kgo.Client
	consumers    []sarama.ConsumerGroup
}

// meteredConn counts the bytes in both directions.
type meteredConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c meteredConn) count(n int, err error) (int, error) { c.bytes.Add(int64(n)); return n, err }
func (c meteredConn) Read(p []byte) (int, error)          { return c.count(c.Conn.Read(p)) }
func (c meteredConn) Write(p []byte) (int, error)         { return c.count(c.Conn.Write(p)) }

// zoneDialer connects from an address in a zone's subnet, and counts the bytes of its connections to other zones.
type zoneDialer struct {
	// zone is an index into zones.
	zone    int
	crossAZ *atomic.Int64
}

func (d zoneDialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	subnet := fmt.Sprintf("127.0.%d.", d.zone+1)
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(subnet + "9")}}
	conn, err := dialer.DialContext(ctx, network, address)
	if err != nil || strings.HasPrefix(address, subnet) {
		return conn, err
	}
	return meteredConn{conn, d.crossAZ}, nil
}

func (d zoneDialer) Dial(network, address string) (net.Conn, error) {
	return d.DialContext(context.Background(), network, address)
}

// startConsumers starts Sarama consumers with default settings. They set no rack, so Kafka's own replica selector could not
// keep them in their zones.
func (c *zonedClients) startConsumers(ctx context.Context) error {
	for zone, group := range []string{"analytics", "billing", "search"} {
		config := sarama.NewConfig()
		config.ClientID = group
		config.Net.Proxy.Enable = true
		config.Net.Proxy.Dialer = zoneDialer{zone, &c.consumed}
		consumer, err := sarama.NewConsumerGroup(c.bed.Cluster.Addresses(), group, config)
		if err != nil {
			return err
		}
		c.consumers = append(c.consumers, consumer)
		go c.consume(ctx, consumer)
	}
	return nil
}

// consume rejoins the group after each rebalance or error, until the consumer is closed.
func (c *zonedClients) consume(ctx context.Context, consumer sarama.ConsumerGroup) {
	for {
		err := consumer.Consume(ctx, []string{bulkTopic}, latencyHandler{&c.endToEnd})
		if errors.Is(err, sarama.ErrClosedConsumerGroup) || sleep.For(ctx, time.Second) != nil {
			return
		}
	}
}

// latencyHandler records the end-to-end latency of each record. It implements [sarama.ConsumerGroupHandler].
type latencyHandler struct{ endToEnd *recorder }

func (latencyHandler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (latencyHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h latencyHandler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		h.endToEnd.add(time.Since(message.Timestamp))
		session.MarkMessage(message, "")
	}
	return nil
}

// setProducers replaces the producers. The previous ones complete their records.
func (c *zonedClients) setProducers(isRackAware bool) error {
	for zone := range c.producers {
		opts := []kgo.Opt{
			kgo.ClientID("tracker"), kgo.ProducerLinger(0),
			kgo.ProducerBatchCompression(kgo.NoCompression()), // The records are random.
			kgo.Dialer(zoneDialer{zone, &c.produced}.DialContext),
		}
		if isRackAware {
			opts = append(opts, kgo.RackAwarePartitioning(), kgo.Rack(zones[zone]))
		}
		client, err := kgo.NewClient(slices.Concat(c.bed.Client(), opts)...)
		if err != nil {
			return err
		}
		c.allProducers = append(c.allProducers, client)
		c.producers[zone].Store(client)
	}
	return nil
}

// produce uses the zones' producers in turn.
func (c *zonedClients) produce(ctx context.Context, r *kgo.Record, done func(*kgo.Record, error)) {
	c.producers[c.turn.Add(1)%3].Load().Produce(ctx, r, done)
}

func (c *zonedClients) close() {
	for _, client := range c.allProducers {
		client.Close()
	}
	for _, consumer := range c.consumers {
		_ = consumer.Close()
	}
	c.allProducers = nil
	c.consumers = nil
}

// javaProducer runs Orders.java.
type javaProducer struct {
	recorder
	process     *process.Process
	partialLine []byte
	ackedKeys   []string // may be read only after the process has exited
}

// startJavaProducer returns when the producer has warmed up its own JVM and those of the brokers.
func startJavaProducer(ctx context.Context, dir string, bed *testbed.Testbed) (*javaProducer, error) {
	root, rootErr := artifact.Root()
	libs, err := artifact.KafkaLibs(kafka.Newest)
	if err = errors.Join(rootErr, err); err != nil {
		return nil, err
	}
	p := &javaProducer{}
	acked := 0
	p.process, err = process.Serve(ctx, process.Spec{
		Name: "Java producer", Path: "java", Log: filepath.Join(dir, "producer.log"), Stdout: p,
		Args: []string{
			"-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(libs, "*"),
			filepath.Join(root, "integration", "demo", "Orders.java"), strings.Join(bed.Cluster.Addresses(), ","),
			ordersTopic, strconv.Itoa(ordersRate), strconv.Itoa(ordersRecordBytes), strconv.Itoa(warmUpRecords),
		},
	}, "it has warmed up", func(context.Context) error {
		acked += len(p.drain())
		if acked < warmUpRecords {
			return fmt.Errorf("%d of %d records are acknowledged", acked, warmUpRecords)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return p, nil
}

// Write parses the producer's standard output. It ignores lines that are not acknowledgements, such as JVM warnings.
func (p *javaProducer) Write(output []byte) (int, error) {
	lines := bytes.Split(append(p.partialLine, output...), []byte("\n"))
	p.partialLine = lines[len(lines)-1]
	for _, line := range lines[:len(lines)-1] {
		key, field, _ := strings.Cut(string(line), " ")
		if nanos, err := strconv.ParseInt(field, 10, 64); err == nil {
			p.ackedKeys = append(p.ackedKeys, key)
			p.add(time.Duration(nanos))
		}
	}
	return len(output), nil
}

// verify checks that the topic has each acknowledged record exactly once. The process must have exited.
func (p *javaProducer) verify(ctx context.Context, bed *testbed.Testbed) error {
	copies := map[string]int{}
	err := load.Read(ctx, bed.Client(), load.Partitions(ordersPartitions, ordersTopic),
		func(r *kgo.Record) { copies[string(r.Key)]++ })
	if err != nil {
		return fmt.Errorf("read %s: %w", ordersTopic, err)
	}
	for _, key := range p.ackedKeys {
		if copies[key] != 1 {
			return fmt.Errorf("%s contains acknowledged record %s %d times", ordersTopic, key, copies[key])
		}
	}
	return nil
}
