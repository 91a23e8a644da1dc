// Package powerloss takes the power of a broker whose topics have one replica, and with it the end of their logs. What was
// acknowledged with acks=all is in a quorum of zones, and must be there afterwards.
package powerloss

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

// Config describes a run. Dir must be set.
type Config struct {
	Dir string
	// Version is Kafka's; default the newest.
	Version string
	Seed    uint64
	// Rounds is how often the power fails; default 1.
	Rounds int
	// Log is told what happens.
	Log func(format string, args ...any)
}

// Figures are what was seen.
type Figures struct {
	Seed   uint64 `json:"seed"`
	Rounds int    `json:"rounds"`
	// Acked records were acknowledged. Lost are those that are not there in the end, Duplicated those that are there more than
	// once although their producer is idempotent, and Unordered those that come after later ones.
	Acked      int `json:"acked"`
	Lost       int `json:"lost"`
	Duplicated int `json:"duplicated"`
	Unordered  int `json:"unordered"`
	// CutBytes is how much was cut off the logs.
	CutBytes int64 `json:"cut_bytes"`
}

const (
	partitions = 4
	// timeout is for everything that a broker does by itself.
	timeout = time.Minute
	// maxBacklog is how much may wait for the zones.
	maxBacklog = 4 << 20
)

// rig is a broker with its daemon and three zones. Its methods are for one goroutine.
type rig struct {
	Config
	random    *rand.Rand
	zones     []*s3test.Server
	cluster   *kafka.Cluster
	daemon    *daemon.Daemon
	client    *kgo.Client
	producers []*producer
	figures   Figures
}

// Run runs the rounds, and then takes the zones away. The figures are those until an error.
func Run(ctx context.Context, cfg Config) (*Figures, error) {
	r := &rig{Config: cfg, random: rand.New(rand.NewPCG(cfg.Seed, 0)), figures: Figures{Seed: cfg.Seed}}
	defer r.close()
	err := r.start(ctx)
	for err == nil && r.figures.Rounds < max(1, cfg.Rounds) {
		if err = r.round(ctx); err == nil {
			r.figures.Rounds++
		}
	}
	if err == nil {
		err = r.count(ctx)
	}
	if err == nil {
		err = r.withoutQuorum(ctx)
	}
	return &r.figures, err
}

func (r *rig) start(ctx context.Context) error {
	urls := map[string]string{}
	for _, name := range []string{"zone-a", "zone-b", "zone-c"} {
		zone, err := s3test.Start(s3test.Options{Bucket: "walbridge-" + name + "--use1-az1--x-s3"})
		if err != nil {
			return err
		}
		r.zones = append(r.zones, zone)
		urls[name] = fmt.Sprintf("s3://%s?region=%s&endpoint=%s", zone.Bucket(), s3test.Region, zone.URL())
	}
	agent, err := upload.Option()
	if err != nil {
		return err
	}
	r.cluster, err = kafka.New(ctx, kafka.Config{
		Dir: filepath.Join(r.Dir, "kafka"), Version: r.Version, Heap: "384m", Options: []string{agent, "-XX:TieredStopAtLevel=1"},
	})
	if err != nil {
		return err
	}
	r.daemon, err = daemon.New(ctx, daemon.Config{
		Dir: r.Dir, ClusterID: r.cluster.ID, BrokerID: 1, URLs: urls,
		Env: []string{"AWS_ACCESS_KEY_ID=" + s3test.AccessKey, "AWS_SECRET_ACCESS_KEY=" + s3test.SecretKey},
	})
	if err != nil {
		return err
	}
	if err := r.daemon.Start(ctx); err != nil {
		return err
	}
	properties := upload.Settings(r.daemon.Target(), ".*")
	properties["walbridge.durable.acks.enable"] = "true"
	properties["walbridge.upload.max.backlog.bytes"] = fmt.Sprint(maxBacklog)
	properties["broker.session.timeout.ms"], properties["broker.heartbeat.interval.ms"] = "1500", "300"
	r.broker().Properties = maps.Clone(properties)
	if err := r.cluster.Start(ctx); err != nil {
		return err
	}
	if r.client, err = kafka.NewClient(r.cluster.Addresses()); err != nil {
		return err
	}
	for _, kind := range []kind{plain, idempotent, transactional} {
		if err := r.create(ctx, string(kind)); err != nil {
			return err
		}
		r.producers = append(r.producers, startProducer(r.cluster.Addresses(), kind, r.Log))
	}
	return nil
}

func (r *rig) create(ctx context.Context, topic string) error {
	small := "1048576" // The least that Kafka takes, so that logs have several segments.
	created, err := kadm.NewClient(r.client).CreateTopics(ctx, partitions, 1, map[string]*string{"segment.bytes": &small}, topic)
	return errors.Join(err, created.Error())
}

func (r *rig) broker() *kafka.Broker { return r.cluster.Brokers[0] }

func (r *rig) close() {
	for _, p := range r.producers {
		p.close()
	}
	if r.client != nil {
		r.client.Close()
	}
	if r.cluster != nil {
		r.cluster.Close()
	}
	if r.daemon != nil {
		r.daemon.Close()
	}
	for _, zone := range r.zones {
		zone.Close()
	}
}

// round takes the power at a random moment, while everybody produces.
func (r *rig) round(ctx context.Context) error {
	if err := r.produce(ctx); err != nil {
		return err
	}
	if err := await.Sleep(ctx, time.Duration(r.random.IntN(1000))*time.Millisecond); err != nil {
		return err
	}
	r.broker().Kill()
	cut, err := r.cut()
	if err != nil {
		return err
	}
	r.figures.CutBytes += cut
	began := time.Now()
	if err := r.broker().Start(ctx); err != nil {
		return err
	}
	if err := r.produce(ctx); err != nil {
		return err
	}
	r.Log("%d bytes were cut off; producers go on after %v", cut, time.Since(began).Round(time.Millisecond))
	return nil
}

// produce waits until every producer has had some more records acknowledged.
func (r *rig) produce(ctx context.Context) error {
	for _, p := range r.producers {
		before := p.acknowledged()
		err := await.Until(ctx, timeout, fmt.Sprintf("the %s producer goes on", p.kind), func(context.Context) error {
			if n := p.acknowledged() - before; n < 200 {
				return errors.Join(fmt.Errorf("%d records were acknowledged", n), r.broker().ExitErr(), r.daemon.ExitErr())
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// cut takes a random part of each log's last segment, as if it had never been written to the disk, and some indexes.
func (r *rig) cut() (cut int64, err error) {
	for _, p := range r.producers {
		for id := range partitions {
			dir := filepath.Join(r.broker().LogDirs[0], fmt.Sprintf("%s-%d", p.kind, id))
			segments, err := filepath.Glob(filepath.Join(dir, "*.log"))
			if err != nil || len(segments) == 0 {
				return 0, fmt.Errorf("no segments in %s: %w", dir, err)
			}
			slices.Sort(segments)
			last := segments[len(segments)-1]
			info, err := os.Stat(last)
			if err != nil {
				return 0, err
			}
			keep := r.random.Int64N(info.Size() + 1)
			if err := os.Truncate(last, keep); err != nil {
				return 0, err
			}
			cut += info.Size() - keep
			indexes, err := filepath.Glob(filepath.Join(dir, "*index"))
			if err != nil {
				return 0, err
			}
			for _, index := range indexes {
				if filepath.Ext(index) != ".txnindex" && r.random.IntN(2) == 0 {
					if err := os.Remove(index); err != nil {
						return 0, err
					}
				}
			}
		}
	}
	return cut, nil
}

// count looks for every acknowledged record.
func (r *rig) count(ctx context.Context) error {
	for _, p := range r.producers {
		if err := p.stop(ctx); err != nil {
			return err
		}
		if err := p.count(ctx, &r.figures); err != nil {
			return err
		}
	}
	if f := r.figures; f.Lost+f.Duplicated+f.Unordered > 0 {
		return fmt.Errorf("wrong records: of %d acknowledged %d are lost, %d are there twice, and %d are out of order", f.Acked, f.Lost,
			f.Duplicated, f.Unordered)
	}
	return nil
}
