package versions

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

const (
	topic      = "orders"
	partitions = 6
	records    = 12_000
	// agentLogger is how the agent's lines in the broker's log begin, after their time and level.
	agentLogger = "io.walbridge."
)

// system is a broker with the agent, and its daemon.
type system struct {
	dir        string
	bed        *testbed.Testbed
	partitions []load.Partition
}

// start starts both and creates the topic, with the smallest segments that Kafka allows, so that some roll. The agent is
// among the options of the broker's JVM.
func start(ctx context.Context, dir string, cfg kafka.Config, options ...string) (*system, error) {
	bed, err := testbed.Start(ctx, testbed.Config{
		Dir: dir, Zones: 1, ZonesDir: filepath.Join(dir, "zones"), Upload: topic, Kafka: cfg,
		Prepare: func(z *testbed.Zone) error {
			z.Broker.Options = options
			return nil
		},
	})
	if err != nil {
		return nil, err
	}
	s := &system{dir: dir, bed: bed, partitions: load.Partitions(partitions, topic)}
	if err := bed.CreateTopic(ctx, topic, partitions, map[string]string{"segment.bytes": "1048576"}); err != nil {
		bed.Close()
		return nil, err
	}
	return s, nil
}

func (s *system) broker() *kafka.Broker { return s.bed.Zones[0].Broker }

func (s *system) daemon() *daemon.Daemon { return s.bed.Zones[0].Daemon }

// serve produces and consumes as applications do. The broker must take and give back every record, but to a consumer of
// committed ones only those.
func (s *system) serve(ctx context.Context) error {
	err := load.Run(ctx, load.Config{
		Brokers: s.bed.Cluster.Addresses(), Partitions: s.partitions, Records: records, Seed: 1,
	})
	if err != nil {
		return err
	}
	got, err := load.Count(ctx, s.bed.Client(), s.partitions, kgo.ReadUncommitted())
	if err != nil {
		return err
	}
	committed, err := load.Count(ctx, s.bed.Client(), s.partitions, kgo.ReadCommitted())
	if err == nil && (got != records || committed >= records || committed < records/2) {
		err = fmt.Errorf("%d records consumed, %d of them committed, but %d produced", got, committed, records)
	}
	return err
}

// stop stops the broker as SIGTERM does. It must say that it is done, or the next start would recover its log.
func (s *system) stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, time.Minute, errors.New("did not stop within a minute"))
	defer cancel()
	if err := s.broker().Stop(ctx); err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(s.broker().LogDirs[0], ".kafka_cleanshutdown")); err != nil {
		return fmt.Errorf("the broker's end was not clean: %w", err)
	}
	return nil
}

// agentSays are the lines of the agent in the broker's log.
func (s *system) agentSays() ([]string, error) {
	log, err := os.ReadFile(s.broker().LogFile())
	if err != nil {
		return nil, err
	}
	var lines []string
	for line := range strings.Lines(string(log)) {
		if strings.Contains(line, agentLogger) || strings.Contains(line, "Walbridge") {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	return lines, nil
}
