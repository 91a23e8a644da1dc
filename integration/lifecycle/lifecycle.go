// Package lifecycle runs a cluster whose daemons delete what they stored after minutes, and are killed at random meanwhile.
// The zones must not grow, nothing that is needed may be missing, and in the end nothing may be left.
package lifecycle

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// Config describes a run. Dir, Retention and Length must be set.
type Config struct {
	Dir string
	// Version is Kafka's; default the newest.
	Version string
	Seed    uint64
	// Zones is how many there are, each with a broker; default 3.
	Zones int
	// Retention is the daemons', and Length how long the load lasts.
	Retention, Length time.Duration
	// Short waits for no sweep but has the daemons delete at once, and leaves out that data of single replicas goes, too.
	Short bool
	// Log is told what happens.
	Log func(format string, args ...any)
}

// Figures are what was seen.
type Figures struct {
	Seed uint64 `json:"seed"`
	// PeakOverBound is the most that was stored at a time, over what had come in the retention and two sweeps before.
	PeakOverBound float64 `json:"peak_over_bound"`
	PeakBytes     int64   `json:"peak_bytes"`
	// NeededMissing is how many offsets of partitions with one replica are in the log, but not in a quorum of zones.
	NeededMissing int64 `json:"needed_missing"`
	// Orphans are objects that are still there although nothing in them is needed, and their time is over.
	Orphans int `json:"orphans"`
	// Killed is how often a daemon was.
	Killed int `json:"daemons_killed"`
	Acked  int `json:"acked"`
}

const (
	// replicated is a topic whose followers replicate through the store and which is uploaded, too; single has one replica.
	replicated = "replicated"
	single     = "single"
	partitions = 3

	// sweepInterval is the time between two sweeps of a daemon.
	sweepInterval = time.Minute
	// openFor is how long an object may take data after it was opened, with the settings below.
	openFor = 15 * time.Second
)

const settings = `retention: %v
pool:
  max_item_age: 5s
combine:
  object_age: 5s
timeouts:
  copy: 5s
`

type rig struct {
	Config
	bed     *testbed.Testbed
	loads   []*load.Steady
	zones   zones
	figures Figures
}

// Run runs the load and checks everything afterwards. The figures are those until an error.
func Run(ctx context.Context, cfg Config) (*Figures, error) {
	r := &rig{Config: cfg, figures: Figures{Seed: cfg.Seed}}
	defer r.close()
	err := r.start(ctx)
	for _, step := range []func(context.Context) error{r.load, r.replicatedGoes, r.neededStays, r.restGoes} {
		if err == nil {
			err = step(ctx)
		}
	}
	return &r.figures, err
}

func (r *rig) start(ctx context.Context) error {
	dir, err := os.MkdirTemp(testbed.InMemory(), "lifecycle")
	if err != nil {
		return err
	}
	r.zones.dir = dir
	r.bed, err = testbed.Start(ctx, testbed.Config{
		Dir: r.Dir, Zones: r.Zones, ZonesDir: dir, Kafka: kafka.Config{Version: r.Version},
		Upload: replicated + "," + single,
		// The load is small, and the machine may be busy; neither shall keep it from the store.
		RelayAll: true, Relay: map[string]string{"min_object_size": "1KiB", "store_timeout": "250ms"}, Daemons: fmt.Sprintf(settings, r.Retention),
	})
	if err != nil {
		return err
	}
	if err := r.bed.CreateTopic(ctx, replicated, partitions, nil); err != nil {
		return err
	}
	if _, err := r.bed.Admin().CreateTopic(ctx, partitions, 1, nil, single); err != nil {
		return err
	}
	return r.bed.Relay(ctx, true)
}

func (r *rig) close() {
	for _, l := range r.loads {
		l.Close()
	}
	if r.bed != nil {
		r.bed.Close()
	}
	if r.zones.dir != "" {
		_ = os.RemoveAll(r.zones.dir)
	}
}

// load produces, kills daemons, and watches how much is stored.
func (r *rig) load(ctx context.Context) error {
	for _, cfg := range []load.SteadyConfig{
		{Topic: replicated, Rate: 60, Bytes: 4000, Producers: 4}, {Topic: single, Rate: 5, Bytes: 100},
	} {
		cfg.Client, cfg.Partitions = r.bed.Client(), partitions
		l, err := load.StartSteady(cfg)
		if err != nil {
			return err
		}
		r.loads = append(r.loads, l)
	}
	watching, stop := context.WithCancel(ctx)
	measured := make(chan sizes, 1)
	go func() { measured <- r.zones.watch(watching, r.Retention+2*sweepInterval) }()
	err := r.kill(ctx)
	stop()
	size := <-measured
	for _, l := range r.loads {
		err = errors.Join(err, l.Stop(ctx))
	}
	r.zones.ended = time.Now()
	r.figures.PeakBytes = size.peak
	r.figures.PeakOverBound = size.overBound
	r.Log("%d bytes were stored at a time, %.2f times what had come in the retention and two sweeps", size.peak, size.overBound)
	for _, l := range r.loads {
		r.figures.Acked += l.Acked()
	}
	if err == nil {
		err = r.loads[0].Verify(ctx) // The other topic's first records were deleted.
	}
	return errors.Join(err, r.bed.ExitErr())
}

// kill kills daemons at random until the load has lasted long enough. Half way it deletes the first records of the topic with
// one replica, so that what is needed changes.
func (r *rig) kill(ctx context.Context) error {
	random := rand.New(rand.NewPCG(r.Seed, 0))
	began, shortened := time.Now(), false
	for time.Since(began) < r.Length {
		if err := await.Sleep(ctx, time.Second+upTo(random, 14*time.Second)); err != nil {
			return err
		}
		if !shortened && time.Since(began) > r.Length/2 {
			shortened = true
			if err := r.shorten(ctx, false); err != nil {
				return err
			}
		}
		z := r.bed.Zones[random.IntN(len(r.bed.Zones))]
		z.Daemon.Kill()
		r.figures.Killed++
		if err := await.Sleep(ctx, upTo(random, 2*time.Second)); err != nil {
			return err
		}
		if err := z.Daemon.Start(ctx); err != nil {
			return err
		}
	}
	return nil
}

func upTo(random *rand.Rand, most time.Duration) time.Duration {
	return time.Duration(random.Int64N(int64(most)))
}

// shorten deletes the first records of the topic with one replica: half of them, or all.
func (r *rig) shorten(ctx context.Context, all bool) error {
	ends, err := r.bed.Admin().ListEndOffsets(ctx, single)
	if err != nil {
		return err
	}
	offsets := kadm.Offsets{}
	ends.Each(func(o kadm.ListedOffset) {
		if !all {
			o.Offset /= 2
		}
		offsets.AddOffset(o.Topic, o.Partition, o.Offset, -1)
	})
	deleted, err := r.bed.Admin().DeleteRecords(ctx, offsets)
	return errors.Join(err, deleted.Error())
}

// timeout is how long data may stay: its minute ends, its time passes, and two sweeps come.
func (r *rig) timeout() time.Duration { return time.Minute + r.Retention + openFor + 2*sweepInterval }

// replicatedGoes waits until nothing is left of what was stored for partitions with other replicas.
func (r *rig) replicatedGoes(ctx context.Context) error { return r.goes(ctx, r.zones.replicated) }

// neededStays looks for every record of the topic with one replica. All of it is older than the retention by now.
func (r *rig) neededStays(ctx context.Context) error {
	var verified struct {
		OK     bool
		Frames int
		Topics struct {
			Same       int
			Missing    int64
			Partitions []struct {
				Topic    string
				LogEnd   int64 `json:"log_end"`
				StoredTo int64 `json:"stored_to"`
			}
		}
	}
	out, failed := r.bed.Zones[0].Daemon.Run(ctx, "verify", "--output", "json", "--rate", "0B",
		"--bootstrap-server", strings.Join(r.bed.Cluster.Addresses(), ","))
	if err := json.Unmarshal(out, &verified); err != nil {
		return errors.Join(failed, err)
	}
	r.figures.NeededMissing = verified.Topics.Missing
	seen := 0
	for _, p := range verified.Topics.Partitions {
		if p.Topic == single {
			seen++
			r.figures.NeededMissing += p.LogEnd - 1 - p.StoredTo
		}
	}
	r.Log("verified %d frames and %d record batches", verified.Frames, verified.Topics.Same)
	if failed != nil {
		return fmt.Errorf("%w: %s", failed, out)
	}
	if r.figures.NeededMissing != 0 {
		return fmt.Errorf("wrong records: %d of partitions with one replica are missing: %s", r.figures.NeededMissing, out)
	}
	if seen < partitions {
		return fmt.Errorf("of %d partitions with one replica %d are stored: %s", partitions, seen, out)
	}
	return nil
}

// restGoes deletes all records of the topic with one replica, and waits until nothing is left.
func (r *rig) restGoes(ctx context.Context) error {
	if r.Short {
		return nil
	}
	if err := r.shorten(ctx, true); err != nil {
		return err
	}
	return r.goes(ctx, r.zones.all)
}

func (r *rig) goes(ctx context.Context, left func(context.Context) (int, error)) error {
	began := time.Now()
	err := await.Until(ctx, r.timeout(), "nothing is left", func(ctx context.Context) (err error) {
		if err = r.bed.ExitErr(); err == nil && r.Short {
			err = r.sweep(ctx)
		}
		if err != nil {
			return err
		}
		if r.figures.Orphans, err = left(ctx); err == nil && r.figures.Orphans > 0 {
			err = errors.Join(fmt.Errorf("%d objects are left", r.figures.Orphans), await.Sleep(ctx, 2*time.Second))
		}
		return err
	})
	r.Log("waited %v: %d objects are left", time.Since(began).Round(time.Second), r.figures.Orphans)
	if err != nil {
		r.explain(ctx)
	}
	return err
}

// explain logs why daemons keep what they keep.
func (r *rig) explain(ctx context.Context) {
	for _, z := range r.bed.Zones {
		out, err := z.Daemon.Run(ctx, "gc", "--dry-run")
		r.Log("broker %d: %s%v", z.Broker.ID, out, err)
	}
}

// sweep has every daemon delete now what may go, as `walbridge gc` does.
func (r *rig) sweep(ctx context.Context) error {
	for _, z := range r.bed.Zones {
		stream, err := z.Daemon.Client().RunGC(ctx, &walbridgev1.RunGCRequest{})
		for err == nil {
			_, err = stream.Recv()
		}
		if !errors.Is(err, io.EOF) {
			return fmt.Errorf("gc of broker %d: %w", z.Broker.ID, err)
		}
	}
	return nil
}
