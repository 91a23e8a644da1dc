package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

// benchBroker is one of the two brokers that are compared.
type benchBroker struct {
	name    string
	cluster *kafka.Cluster
	broker  *kafka.Broker
	load    *brokerLoad
}

// brokerPair holds a stock broker, and one that uploads to a daemon with discarding buckets.
type brokerPair struct {
	dir        string
	wal, stock *benchBroker
	daemon     *daemonProcess
	lag        *lagProbe
	rate       float64 // bytes per second
}

// Both brokers have these topics. The idle topic is selected for upload but receives no records.
const (
	loadTopic, loadPartitions = "load", 100
	idleTopic, idlePartitions = "idle", 1000
	probeTopic                = "probe"
)

func startBrokers(ctx context.Context) (_ *brokerPair, err error) {
	b := &brokerPair{}
	defer func() {
		if err != nil {
			b.close()
		}
	}()
	if b.dir, err = os.MkdirTemp(testbed.TmpfsDir(), "walbridge-bench-"); err != nil {
		return nil, err
	}
	agent, err := upload.AgentOption()
	if err != nil {
		return nil, err
	}
	if b.stock, err = newBenchBroker(ctx, b.dir, "stock"); err != nil {
		return nil, err
	}
	if b.wal, err = newBenchBroker(ctx, b.dir, "wal", agent); err != nil {
		return nil, err
	}
	const appendLatency = 5 * time.Millisecond
	// A separate process, as in production, keeps the daemon's work from delaying the load generator.
	b.daemon, err = startDaemon(ctx, daemonSettings{
		Cluster: b.wal.cluster.ID, Create: appendLatency, Append: appendLatency,
		Linger: 10 * time.Millisecond, Lags: true,
	})
	if err != nil {
		return nil, err
	}
	b.lag = newLagProbe(b.daemon.process.stdout)
	b.wal.broker.Properties = upload.Settings(b.daemon.target(), ".*")
	for _, s := range []*benchBroker{b.wal, b.stock} {
		if err := s.start(ctx); err != nil {
			return nil, err
		}
	}
	return b, nil
}

// newBenchBroker formats a broker without starting it.
func newBenchBroker(ctx context.Context, dir, name string, options ...string) (*benchBroker, error) {
	c, err := kafka.New(ctx, kafka.Config{
		Dir: filepath.Join(dir, name), Heap: "1g",
		Options:    slices.Concat(kafka.BenchmarkOptions, options),
		Properties: map[string]string{"log.retention.check.interval.ms": "5000"},
	})
	if err != nil {
		return nil, err
	}
	return &benchBroker{name: name, cluster: c, broker: c.Brokers[0]}, nil
}

func (b *benchBroker) start(ctx context.Context) error {
	if err := b.cluster.Start(ctx); err != nil {
		return err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(b.broker.Address()))
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	// The retained segments must fit in memory.
	small := map[string]*string{"segment.bytes": new("8388608"), "retention.bytes": new("8388608"),
		"file.delete.delay.ms": new("1000")}
	logAppendTime := map[string]*string{"message.timestamp.type": new("LogAppendTime")}
	ids := map[string]kadm.TopicID{}
	for _, t := range []struct {
		name       string
		partitions int32
		configs    map[string]*string
	}{{idleTopic, idlePartitions, nil}, {loadTopic, loadPartitions, small}, {probeTopic, 1, logAppendTime}} {
		created, createErr := admin.CreateTopic(ctx, t.partitions, 1, t.configs, t.name)
		if createErr != nil {
			return fmt.Errorf("%s broker: create topic %s: %w", b.name, t.name, createErr)
		}
		ids[t.name] = created.ID
	}
	b.load, err = newBrokerLoad(ctx, b.broker, ids)
	return err
}

// configure sets a dynamic broker config.
func (b *benchBroker) configure(ctx context.Context, name, value string) error {
	admin := kadm.NewClient(b.load.clients[0])
	return kafka.Configure(ctx, admin, []kadm.AlterConfig{{Name: name, Value: &value}}, int32(b.broker.ID))
}

// exitErr returns an error if a broker has exited.
func (b *brokerPair) exitErr() error {
	return errors.Join(b.wal.broker.ExitErr(), b.stock.broker.ExitErr())
}

func (b *brokerPair) close() {
	for _, s := range []*benchBroker{b.wal, b.stock} {
		if s == nil {
			continue
		}
		if s.load != nil {
			s.load.close()
		}
		s.cluster.Close()
	}
	if b.daemon != nil {
		_ = b.daemon.stop()
	}
	_ = os.RemoveAll(b.dir)
}
