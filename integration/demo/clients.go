package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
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

// consumer records the end-to-end latency of the bulk topic.
type consumer struct {
	recorder
	close func()
}

func startConsumer(bed *testbed.Testbed) (*consumer, error) {
	client, err := kgo.NewClient(append(bed.Client(), kgo.ConsumeTopics(bulkTopic))...)
	if err != nil {
		return nil, fmt.Errorf("consumer of %s: %w", bulkTopic, err)
	}
	c := &consumer{close: sync.OnceFunc(client.Close)}
	go func() {
		for {
			fetches := client.PollFetches(context.Background())
			if fetches.IsClientClosed() {
				return
			}
			fetches.EachRecord(func(r *kgo.Record) { c.add(time.Since(r.Timestamp)) })
		}
	}()
	return c, nil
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
