package noharm

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/cases"
	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/upload"
	"github.com/walbridge/walbridge/integration/protocols"
)

// maxBacklog is how much may wait in the logs of replicated partitions before they skip ahead.
const maxBacklog = 4 << 20

// partitions is how many each topic has.
const partitions = 4

// timeout is how long anything may take on a busy machine.
const timeout = time.Minute

// rig is a cluster of two brokers that want a password of everyone, and no setting says so to the agent. The first one
// leads everything and uploads it, to a daemon that it reaches through a target of ours. Its methods are for one goroutine.
type rig struct {
	dir    string
	bed    *testbed.Testbed
	admin  *kadm.Client
	daemon *daemon.Daemon
	target *target
	seed   uint64
}

// Run runs every case on one cluster of the version, empty for the newest.
func Run(ctx context.Context, dir, version string, try cases.Try) error {
	r := &rig{dir: dir, target: newTarget(filepath.Join(dir, "target.sock"))}
	defer r.close()
	if err := r.start(ctx, version); err != nil {
		return err
	}
	for _, c := range all {
		try(c.name, func() error { return c.on(ctx, r) })
	}
	return nil
}

// start starts everything. Every byte that the first topics take is meant for the WAL.
func (r *rig) start(ctx context.Context, version string) error {
	reporter, err := artifact.VerifyJar()
	if err != nil {
		return err
	}
	cfg := protocols.Password()
	cfg.Version, cfg.Heap, cfg.ClassPath = version, "384m", []string{reporter}
	r.bed, err = testbed.Start(ctx, testbed.Config{
		Dir: r.dir, Zones: 2, ZonesDir: filepath.Join(r.dir, "zones"), Kafka: cfg, Prepare: r.prepare,
	})
	if err != nil {
		return err
	}
	r.admin = r.bed.Admin()
	return errors.Join(r.create(ctx, single, nil, 1), r.create(ctx, replicated, nil, 1, 2))
}

// prepare has the first broker upload.
func (r *rig) prepare(z *testbed.Zone) error {
	if z.Broker.ID != 1 {
		return nil
	}
	r.daemon = z.Daemon
	maps.Copy(z.Broker.Properties, upload.Settings(r.target.URL(), "wal-.*"))
	maps.Copy(z.Broker.Properties, map[string]string{
		"walbridge.upload.max.backlog.bytes": fmt.Sprint(maxBacklog),
		"walbridge.upload.buffer.bytes":      fmt.Sprint(4 << 20),
		"rwsm.config.copy.timeout.ms":        "2000",
		"metric.reporters":                   "io.walbridge.verify.MetricsFile",
		"verify.metrics.file":                r.metricsFile(),
		"log.segment.delete.delay.ms":        "100",
	})
	return r.healthy()
}

// The topics that every case uses: one with a single replica, one with two.
const (
	single     = "wal-single"
	replicated = "wal-replicated"
)

func (r *rig) close() {
	if r.bed != nil {
		r.bed.Close()
	}
	r.target.Down()
}

func (r *rig) leader() *kafka.Broker { return r.bed.Zones[0].Broker }

func (r *rig) metricsFile() string { return filepath.Join(r.dir, "metrics") }

// healthy has the agent reach the daemon.
func (r *rig) healthy() error { return r.target.Serve(relay(r.daemon.Socket(), 0)) }

// create creates a topic whose partitions all have these replicas, the first one as their leader.
func (r *rig) create(ctx context.Context, topic string, configs map[string]string, replicas ...int32) error {
	return r.bed.CreateTopicOn(ctx, topic, configs, slices.Repeat([][]int32{replicas}, partitions)...)
}

func of(topics ...string) []load.Partition { return load.Partitions(partitions, topics...) }

// produce has every kind of producer write so many records, all of which must be acknowledged.
func (r *rig) produce(ctx context.Context, records int, topics ...string) error {
	r.seed++
	err := load.Run(ctx, load.Config{
		Brokers: r.bed.Cluster.Addresses(), Client: r.bed.Client(), Partitions: of(topics...), Records: records, Seed: r.seed,
	})
	if err != nil {
		return errors.Join(err, r.leader().ExitErr())
	}
	return nil
}

// serves fails unless so many records are all acknowledged and then fetched, none more and none less.
func (r *rig) serves(ctx context.Context, records int) error {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("not served within %v", timeout))
	defer cancel()
	ends, err := r.ends(ctx, single, replicated)
	if err != nil {
		return err
	}
	if err := r.produce(ctx, records, single, replicated); err != nil {
		return fmt.Errorf("produce: %w", err)
	}
	got, err := r.fetch(ctx, ends, records)
	if err != nil {
		return fmt.Errorf("fetch: %d of %d records: %w", got, records, errors.Join(err, context.Cause(ctx)))
	}
	if got != records {
		return fmt.Errorf("%d records were acknowledged and %d fetched", records, got)
	}
	return nil
}

// ends are the topics' high watermarks, as soon as every broker knows the topics.
func (r *rig) ends(ctx context.Context, topics ...string) (ends kadm.ListedOffsets, err error) {
	err = await.Until(ctx, timeout, "every broker knows the topics", func(ctx context.Context) (err error) {
		if ends, err = r.admin.ListEndOffsets(ctx, topics...); err != nil {
			return err
		}
		return ends.Error()
	})
	return ends, err
}

// fetch reads on from what were the log ends until it has so many records, and returns how many it got.
func (r *rig) fetch(ctx context.Context, ends kadm.ListedOffsets, want int) (records int, err error) {
	starts := map[string]map[int32]kgo.Offset{}
	ends.Each(func(o kadm.ListedOffset) {
		if starts[o.Topic] == nil {
			starts[o.Topic] = map[int32]kgo.Offset{}
		}
		starts[o.Topic][o.Partition] = kgo.NewOffset().At(o.Offset)
	})
	consumer, err := kgo.NewClient(append(r.bed.Client(), kgo.ConsumePartitions(starts))...)
	if err != nil {
		return 0, err
	}
	defer consumer.Close()
	for records < want {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return records, err
		}
		records += fetches.NumRecords()
	}
	return records, nil
}

// caughtUp waits until the WAL holds the topics to their logs' ends.
func (r *rig) caughtUp(ctx context.Context, topics ...string) error {
	return upload.AwaitEnd(ctx, r.daemon, r.admin, of(topics...))
}
