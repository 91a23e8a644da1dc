// Package uploadevents does to a real cluster under load what happens to leaders and logs, and checks after each event
// that the WAL of the leader holds exactly the leader's log.
package uploadevents

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/cases"
	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// properties make a cluster notice soon what has happened.
var properties = map[string]string{
	"broker.session.timeout.ms":       "4000",
	"broker.heartbeat.interval.ms":    "500",
	"auto.leader.rebalance.enable":    "false",
	"log.initial.task.delay.ms":       "500",
	"log.retention.check.interval.ms": "500",
}

// timeout is how long anything may take.
const timeout = time.Minute

// system is a cluster of three brokers with two log directories each, and a load.
type system struct {
	// figures are what the cases have measured.
	figures map[string]any

	dir      string
	bed      *testbed.Testbed
	admin    *kadm.Client
	producer *kgo.Client
	load     *load.Stream
}

// Run runs every case on one cluster of the version, empty for the newest, and returns what they have measured.
func Run(ctx context.Context, dir, version string, try cases.Try) (figures map[string]any, err error) {
	s := &system{figures: map[string]any{}, dir: dir}
	defer s.close()
	if err := s.start(ctx, version); err != nil {
		return nil, err
	}
	for _, c := range all {
		try(c.name, func() error { return c.on(ctx, s) })
	}
	return s.figures, nil
}

func (s *system) start(ctx context.Context, version string) (err error) {
	s.bed, err = testbed.Start(ctx, testbed.Config{
		Dir: s.dir, ZonesDir: filepath.Join(s.dir, "zones"), Upload: `e2e\..*`,
		Kafka: kafka.Config{Version: version, LogDirs: 2, Heap: "320m", Properties: properties},
	})
	if err != nil {
		return err
	}
	s.admin = s.bed.Admin()
	s.producer, err = kgo.NewClient(append(s.bed.Client(), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	if err != nil {
		return fmt.Errorf("producer: %w", err)
	}
	s.load, err = load.StartStream(s.bed.Cluster.Addresses(), 1)
	return err
}

func (s *system) close() {
	if s.load != nil {
		s.load.Close()
	}
	if s.producer != nil {
		s.producer.Close()
	}
	if s.bed != nil {
		s.bed.Close()
	}
}

func (s *system) zone(id int32) *testbed.Zone    { return s.bed.Zones[id-1] }
func (s *system) broker(id int32) *kafka.Broker  { return s.zone(id).Broker }
func (s *system) daemon(id int32) *daemon.Daemon { return s.zone(id).Daemon }
