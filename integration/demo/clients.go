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

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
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
	all       []*kgo.Client
}

// meteredConn counts the bytes in both directions.
type meteredConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c meteredConn) count(n int, err error) (int, error) { c.bytes.Add(int64(n)); return n, err }
func (c meteredConn) Read(p []byte) (int, error)          { return c.count(c.Conn.Read(p)) }
func (c meteredConn) Write(p []byte) (int, error)         { return c.count(c.Conn.Write(p)) }

// connect returns a client with an address in the zone's subnet.
func (c *zonedClients) connect(zone int, crossAZ *atomic.Int64, opts ...kgo.Opt) (*kgo.Client, error) {
	subnet := fmt.Sprintf("127.0.%d.", zone+1)
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(subnet + "9")}}
	client, err := kgo.NewClient(slices.Concat(c.bed.Client(), opts, []kgo.Opt{
		kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dialer.DialContext(ctx, network, address)
			if err != nil || strings.HasPrefix(address, subnet) {
				return conn, err
			}
			return meteredConn{conn, crossAZ}, nil
		}),
	})...)
	if err == nil {
		c.all = append(c.all, client)
	}
	return client, err
}

func (c *zonedClients) startConsumers() error {
	for zone, group := range []string{"analytics", "billing", "search"} {
		client, err := c.connect(zone, &c.consumed, kgo.ClientID(group), kgo.ConsumerGroup(group), kgo.ConsumeTopics(bulkTopic),
			kgo.Rack(zones[zone])) // The selector redirects franz-go only if it has a rack.
		if err != nil {
			return err
		}
		go func() {
			for fetches := kgo.Fetches(nil); !fetches.IsClientClosed(); fetches = client.PollFetches(context.Background()) {
				fetches.EachRecord(func(r *kgo.Record) { c.endToEnd.add(time.Since(r.Timestamp)) })
			}
		}()
	}
	return nil
}

// setProducers replaces the producers. The previous ones complete their records.
func (c *zonedClients) setProducers(isRackAware bool) error {
	for zone := range c.producers {
		opts := []kgo.Opt{
			kgo.ClientID("tracker"), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.ProducerLinger(0),
			kgo.ProducerBatchCompression(kgo.NoCompression()), // The records are random.
		}
		if isRackAware {
			opts = append(opts, kgo.RackAwarePartitioning(), kgo.Rack(zones[zone]))
		}
		client, err := c.connect(zone, &c.produced, opts...)
		if err != nil {
			return err
		}
		c.producers[zone].Store(client)
	}
	return nil
}

// produce uses the zones' producers in turn.
func (c *zonedClients) produce(ctx context.Context, r *kgo.Record, done func(*kgo.Record, error)) {
	c.producers[c.turn.Add(1)%3].Load().Produce(ctx, r, done)
}

func (c *zonedClients) close() {
	for _, client := range c.all {
		client.Close()
	}
}

// javaProducer runs Orders.java.
type javaProducer struct {
	recorder
	process     *process.Process
	partialLine []byte
	ackedKeys   []string // may be read only after the process has exited
}

// startJavaProducer returns when the first record is acknowledged.
func startJavaProducer(ctx context.Context, dir string, bed *testbed.Testbed) (*javaProducer, error) {
	root, rootErr := artifact.Root()
	libs, err := artifact.KafkaLibs(kafka.Newest)
	if err = errors.Join(rootErr, err); err != nil {
		return nil, err
	}
	p := &javaProducer{}
	p.process, err = process.Serve(ctx, process.Spec{
		Name: "Java producer", Path: "java", Log: filepath.Join(dir, "producer.log"), Stdout: p,
		Args: []string{
			"-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(libs, "*"),
			filepath.Join(root, "integration", "demo", "Orders.java"), strings.Join(bed.Cluster.Addresses(), ","),
			ordersTopic, strconv.Itoa(ordersRate), strconv.Itoa(ordersRecordBytes),
		},
	}, "a record is acknowledged", func(context.Context) error {
		if len(p.drain()) == 0 {
			return errors.New("no acknowledgement yet")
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
