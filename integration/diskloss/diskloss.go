// Package diskloss runs a cluster whose brokers lose all their disks, and get the logs of topics with one replica back from
// the zones.
package diskloss

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/catalog"
	"github.com/walbridge/walbridge/server/restore"
)

// Config describes a run. Dir must be set.
type Config struct {
	Dir string
	// Version is Kafka's; default the newest.
	Version string
	Seed    uint64
	// Rounds is how often a broker loses its disks; default 1.
	Rounds int
	// Archive has the zones keep data for a minute only. What the logs had before is restored from the archive.
	Archive bool
	// Log is told what happens.
	Log func(format string, args ...any)
}

// Figures are what was seen.
type Figures struct {
	Seed   uint64 `json:"seed"`
	Rounds int    `json:"rounds"`
	// Acked records were acknowledged with acks=all. Lost are those that are not there in the end, and Duplicated those that are there
	// more than once.
	Acked      int `json:"acked"`
	Lost       int `json:"lost"`
	Duplicated int `json:"duplicated"`
	// KillToServing is the longest time until all partitions had a leader again.
	KillToServing float64 `json:"kill_to_serving_s"`
}

const (
	// steady gets one record after the other from clients that stay, and mixed what real applications produce.
	steady     = "steady"
	mixed      = "mixed"
	partitions = 6
	// lastRecords of a log may be on their way when its broker dies.
	lastRecords = 1000
	// timeout is for everything that a small cluster does by itself.
	timeout = 2 * time.Minute
)

// short has data go to the archive as soon as possible.
const short = `archive: file://%s
retention: 1m
pool: {max_item_age: 1s}
combine: {object_age: 1s}
timeouts: {copy: 5s}
`

type rig struct {
	Config
	random  *rand.Rand
	bed     *testbed.Testbed
	load    *load.Steady
	figures Figures
}

// Run runs the rounds. The figures are those until an error.
func Run(ctx context.Context, cfg Config) (*Figures, error) {
	r := &rig{Config: cfg, random: rand.New(rand.NewPCG(cfg.Seed, 0)), figures: Figures{Seed: cfg.Seed}}
	defer r.close()
	err := r.start(ctx)
	for rounds := max(1, cfg.Rounds); err == nil && r.figures.Rounds < rounds; {
		if err = r.round(ctx); err != nil {
			break
		}
		if r.figures.Rounds++; r.figures.Rounds%10 == 0 || r.figures.Rounds == rounds {
			err = r.count(ctx)
		}
	}
	return &r.figures, err
}

func (r *rig) start(ctx context.Context) (err error) {
	properties := map[string]string{"walbridge.durable.acks.enable": "true"}
	daemons := ""
	if r.Archive {
		if err := os.Mkdir(r.archive(), 0o755); err != nil {
			return err
		}
		daemons = fmt.Sprintf(short, r.archive())
	}
	r.bed, err = testbed.Start(ctx, testbed.Config{
		Dir: r.Dir, Daemons: daemons, Upload: steady + "," + mixed,
		Kafka: kafka.Config{Version: r.Version, Properties: properties, OneController: true, LogDirs: 2},
	})
	if err != nil {
		return err
	}
	small := "1048576" // The least that Kafka takes, so that logs have several segments.
	created, err := r.bed.Admin().CreateTopics(ctx, partitions, 1, map[string]*string{"segment.bytes": &small}, steady, mixed)
	if err = errors.Join(err, created.Error()); err != nil {
		return err
	}
	r.load, err = load.StartSteady(load.SteadyConfig{
		Client: r.bed.Client(), Topic: steady, Partitions: partitions, Producers: 4, Rate: 100, Bytes: 3000,
	})
	if err != nil || !r.Archive {
		return err
	}
	if err := r.produce(ctx); err != nil {
		return err
	}
	defer r.load.Hold()()
	return await.Until(ctx, 5*time.Minute, "the archive has the first records", r.archived)
}

func (r *rig) archive() string { return filepath.Join(r.Dir, "archive") }

// archived has the daemons archive what is due, and reports whether the archive has something of each.
func (r *rig) archived(ctx context.Context) error {
	for _, z := range r.bed.Zones {
		for range 2 { // The second one deletes from the zones what the first one has archived.
			sweep, err := z.Daemon.Client().RunGC(ctx, &walbridgev1.RunGCRequest{})
			for err == nil {
				_, err = sweep.Recv()
			}
			if !errors.Is(err, io.EOF) {
				return err
			}
		}
		objects, err := filepath.Glob(filepath.Join(r.archive(), "*", strconv.Itoa(z.Broker.ID), "*", "*", "*"))
		if err != nil || len(objects) == 0 {
			return errors.Join(err, fmt.Errorf("it has nothing of broker %d", z.Broker.ID), await.Sleep(ctx, 5*time.Second))
		}
	}
	return nil
}

func (r *rig) close() {
	if r.load != nil {
		r.load.Close()
	}
	if r.bed != nil {
		r.bed.Close()
	}
}

// round takes a broker's disks, and a zone.
func (r *rig) round(ctx context.Context) error {
	if err := r.produce(ctx); err != nil {
		return err
	}
	lost := r.bed.Zones[r.random.IntN(2)] // The third broker is the controller.
	away := r.bed.Zones[r.random.IntN(3)]
	before := changes[r.figures.Rounds%len(changes)]
	if err := before.make(ctx, r, lost); err != nil {
		return fmt.Errorf("%s: %w", before.name, err)
	}
	if err := r.uploaded(ctx); err != nil {
		return err
	}
	r.Log("%s; then broker %d loses its disks, and %s is away", before.name, lost.Broker.ID, away.Name)
	killed := time.Now()
	lost.Broker.Kill()
	lost.Daemon.Kill()
	var disks []string
	for _, dir := range lost.Broker.LogDirs {
		disks = append(disks, dir+".lost")
		if err := errors.Join(os.Rename(dir, dir+".lost"), os.Mkdir(dir, 0o755)); err != nil {
			return err
		}
	}
	away.Bucket.Inject(s3test.Fault{Kind: s3test.Reset, Times: -1})
	defer away.Bucket.Heal()
	gaps, err := r.restore(ctx, lost)
	if err != nil {
		return err
	}
	restored := logs(lost.Broker.LogDirs)
	if len(restored) == 0 {
		return fmt.Errorf("broker %d led nothing", lost.Broker.ID)
	}
	had := logs(disks)
	for partition, log := range restored {
		if gaps[partition] {
			continue
		}
		// Nobody was told of the last records that the lost disks had.
		_, more, err := testbed.CompareLogs(log, had[partition])
		if err == nil && more > 0 {
			err = fmt.Errorf("wrong records: the new log has %d more bytes", more)
		}
		if err != nil {
			return fmt.Errorf("the log of %s is not as it was: %w", partition, err)
		}
	}
	for _, dir := range disks {
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
	}
	if err := errors.Join(lost.Daemon.Start(ctx), lost.Broker.Start(ctx)); err != nil {
		return err
	}
	if err := r.serves(ctx); err != nil {
		return err
	}
	took := time.Since(killed)
	r.figures.KillToServing = max(r.figures.KillToServing, took.Seconds())
	r.Log("%d logs are as they were; they are served after %v", len(restored), took.Round(time.Millisecond))
	return r.produce(ctx) // Producers go on, with the sequence numbers that they had.
}

// produce waits until all kinds of producers have had some records acknowledged.
func (r *rig) produce(ctx context.Context) error {
	var of []load.Partition
	for _, p := range all() {
		if p.Topic == mixed {
			of = append(of, p)
		}
	}
	before := r.load.Acked()
	err := load.Run(ctx, load.Config{
		Brokers: r.bed.Cluster.Addresses(), Partitions: of, Records: 3000, Seed: r.random.Uint64(), Acked: func() {},
	})
	if err != nil {
		return err
	}
	return await.Until(ctx, timeout, "the load goes on", func(context.Context) error {
		if n := r.load.Acked() - before; n < 300 {
			return fmt.Errorf("%d records were acknowledged", n)
		}
		return nil
	})
}

// uploaded waits until the agents say that every log can be restored: until then, acks=all of a log that is new to the zones means what
// it means without Walbridge.
func (r *rig) uploaded(ctx context.Context) error {
	since := time.Now()
	return await.Until(ctx, timeout, "the logs are uploaded", func(ctx context.Context) error {
		topics, err := r.bed.Admin().ListTopics(ctx, steady, mixed)
		if err != nil {
			return err
		}
		led := map[int32]int{}
		topics.EachPartition(func(p kadm.PartitionDetail) { led[p.Leader]++ })
		for _, z := range r.bed.Zones {
			status, err := z.Daemon.Client().GetStatus(ctx, &walbridgev1.GetStatusRequest{})
			if err != nil {
				return err
			}
			agent := status.GetAgent()
			report := agent.GetReport()
			if leads := led[int32(z.Broker.ID)]; int(report.GetPartitions()) != leads || report.GetLagRecords() > 100 ||
				len(report.GetUnrestorable()) > 0 || !agent.GetTime().AsTime().After(since) {
				return errors.Join(fmt.Errorf("broker %d leads %d partitions, and its agent knew %d at %v; it has %d more records, and of "+
					"%v not all", z.Broker.ID, leads, report.GetPartitions(), agent.GetTime().AsTime(), report.GetLagRecords(),
					report.GetUnrestorable()), await.Sleep(ctx, time.Second))
			}
		}
		return nil
	})
}

// restore runs the command as soon as the cluster knows that the broker is gone. It returns the partitions whose logs have gaps: a copy
// that was under way may have come without the one before it.
func (r *rig) restore(ctx context.Context, z *testbed.Zone) (gaps map[string]bool, err error) {
	args := []string{"restore", "--output", "json", "--bootstrap-server", r.bed.Zones[2].Broker.Address()}
	for _, dir := range z.Broker.LogDirs {
		args = append(args, "--log-dir", dir)
	}
	var out []byte
	err = await.Until(ctx, timeout, "the broker's logs are restored", func(ctx context.Context) (err error) {
		out, err = z.Daemon.Run(ctx, args...)
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 3 {
			return nil // It has finished, and says what is missing.
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, out)
	}
	var result struct {
		Error      string
		NotStored  []string `json:"not_stored"`
		Problems   []catalog.Problem
		Partitions []restore.Result
	}
	if err := json.Unmarshal(out, &result); err != nil || result.Error != "" || len(result.NotStored) > 0 {
		return nil, errors.Join(err, fmt.Errorf("restore: %s", out))
	}
	if len(result.Problems) > 0 {
		return nil, fmt.Errorf("wrong records: %+v", result.Problems)
	}
	gaps = map[string]bool{}
	for _, p := range result.Partitions {
		for _, m := range p.Missing {
			if m.First < p.Next-lastRecords {
				return nil, fmt.Errorf("wrong records: %s-%d, which goes up to offset %d, lacks %+v", p.Topic, p.Partition, p.Next, m)
			}
			gaps[fmt.Sprintf("%s-%d", p.Topic, p.Partition)] = true
		}
	}
	return gaps, nil
}

// serves waits until every partition has a leader.
func (r *rig) serves(ctx context.Context) error {
	partitions := kadm.TopicsSet{}
	for _, p := range all() {
		partitions.Add(p.Topic, p.ID)
	}
	return kafka.AwaitLeaders(ctx, r.bed.Admin(), partitions)
}

// count looks for every acknowledged record.
func (r *rig) count(ctx context.Context) error {
	defer r.load.Hold()()
	r.figures.Acked = r.load.Acked()
	n, err := r.load.Count(ctx)
	r.figures.Lost, r.figures.Duplicated = len(n.Lost), n.Twice
	found := fmt.Sprintf("of %d acknowledged records %v", r.figures.Acked, n)
	if err == nil && r.figures.Lost+r.figures.Duplicated > 0 {
		err = errors.New("wrong records: " + found)
	}
	r.Log("%s", found)
	return errors.Join(err, r.bed.ExitErr())
}

func all() []load.Partition { return load.Partitions(partitions, steady, mixed) }

// logs returns where the directories have the logs of topics with one replica, by partition.
func logs(dirs []string) map[string]string {
	found := map[string]string{}
	for _, dir := range dirs {
		for _, p := range all() {
			name := fmt.Sprintf("%s-%d", p.Topic, p.ID)
			if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
				found[name] = filepath.Join(dir, name)
			}
		}
	}
	return found
}
