// Package frozen runs a cluster of which one host freezes with its broker and its daemon, is restored elsewhere, and wakes up.
package frozen

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

// Config describes a run. Dir must be set.
type Config struct {
	// Dir holds everything. Its path must be short enough for sockets.
	Dir string
	// Version is Kafka's; default the newest.
	Version string
	// Log is told what happens.
	Log func(format string, args ...any)
}

// Figures are what was seen.
type Figures struct {
	// Acked records were acknowledged with acks=all. AckedAfterFence of them were sent to the old host after it had woken up, and
	// acknowledged there.
	Acked           int `json:"acked"`
	AckedAfterFence int `json:"acked_after_fence"`
	// Lost are acknowledged records that are not there in the end, and Duplicated records that are there more than once.
	Lost       int `json:"lost"`
	Duplicated int `json:"duplicated"`
	// FrozenToServing is the time until the other host served.
	FrozenToServing float64 `json:"frozen_to_serving_s"`
}

const (
	// free is written by clients that find the new host, and stuck by clients that only reach the old one.
	free, stuck = "free", "stuck"
	partitions  = 3
	timeout     = 2 * time.Minute
	// again is how long the old host's processes have after they were started again.
	again = 10 * time.Second
)

// host is one of those that the broker runs on.
type host struct {
	broker *kafka.Broker
	daemon *daemon.Daemon
}

type rig struct {
	Config
	cluster  *kafka.Cluster
	old, new host
	admin    *kadm.Client
	free     *load.Steady
	stuck    *load.Steady
	// onlyOld has the clients of stuck reach nothing but the old host.
	onlyOld atomic.Bool
	figures Figures
}

// Run freezes, restores and wakes. The figures are those until an error.
func Run(ctx context.Context, cfg Config) (*Figures, error) {
	r := &rig{Config: cfg}
	defer r.close()
	for _, step := range []func(context.Context) error{r.start, r.replace, r.wake, r.count} {
		if err := step(ctx); err != nil {
			return &r.figures, err
		}
	}
	return &r.figures, nil
}

func (r *rig) start(ctx context.Context) (err error) {
	r.cluster, err = kafka.New(ctx, kafka.Config{
		Dir: filepath.Join(r.Dir, "kafka"), Version: r.Version, Brokers: 3, OneController: true,
		Options: []string{"-XX:TieredStopAtLevel=1"}, Properties: map[string]string{"broker.session.timeout.ms": "6000"},
	})
	if err != nil {
		return err
	}
	r.old.broker = r.cluster.Brokers[0]
	if err := r.old.install(ctx, r, "old"); err != nil {
		return err
	}
	if err := r.cluster.Start(ctx); err != nil {
		return err
	}
	client, err := kafka.NewClient(r.cluster.Addresses()[1:], kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return err
	}
	r.admin = kadm.NewClient(client)
	onOld := slices.Repeat([][]int32{{int32(r.old.broker.ID)}}, partitions)
	for _, topic := range []string{free, stuck} {
		if err := kafka.CreateTopic(ctx, client, topic, nil, onOld...); err != nil {
			return err
		}
	}
	r.onlyOld.Store(true)
	dialer := &net.Dialer{Timeout: time.Second}
	old := kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		if r.onlyOld.Load() {
			address = r.old.broker.Address()
		}
		return dialer.DialContext(ctx, network, address)
	})
	seeds := kgo.SeedBrokers(r.cluster.Addresses()...)
	if r.free, err = r.load(free, seeds); err == nil {
		r.stuck, err = r.load(stuck, seeds, old)
	}
	return errors.Join(err, r.goOn(ctx, r.free), r.goOn(ctx, r.stuck))
}

func (r *rig) load(topic string, client ...kgo.Opt) (*load.Steady, error) {
	return load.StartSteady(load.SteadyConfig{Client: client, Topic: topic, Partitions: partitions, Producers: 4, Rate: 200, Bytes: 1000})
}

// install puts a daemon on the host, and the agent into its broker.
func (h *host) install(ctx context.Context, r *rig, name string) (err error) {
	dir := filepath.Join(r.Dir, name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	h.daemon, err = daemon.New(ctx, daemon.Config{
		Dir: dir, ZonesDir: filepath.Join(r.Dir, "zones"), ClusterID: r.cluster.ID, BrokerID: h.broker.ID,
	})
	if err != nil {
		return err
	}
	agent, err := upload.Option()
	if err != nil {
		return err
	}
	h.broker.Options = []string{agent}
	h.broker.Properties = upload.Settings(h.daemon.Target(), free+","+stuck)
	h.broker.Properties["walbridge.durable.acks.enable"] = "true"
	return h.daemon.Start(ctx)
}

func (r *rig) goOn(ctx context.Context, l *load.Steady) error {
	if l == nil {
		return nil
	}
	before := l.Acked()
	return await.Until(ctx, timeout, "the load goes on", func(context.Context) error {
		if n := l.Acked() - before; n < 200 {
			return fmt.Errorf("%d records were acknowledged", n)
		}
		return nil
	})
}

// replace freezes the host and has another one take its place.
func (r *rig) replace(ctx context.Context) (err error) {
	r.Log("broker %d and its daemon freeze", r.old.broker.ID)
	frozen := time.Now()
	if err := errors.Join(r.old.daemon.Pause(), r.old.broker.Pause()); err != nil {
		return err
	}
	if r.new.broker, err = r.old.broker.Replacement(); err != nil {
		return err
	}
	if err := r.new.install(ctx, r, "new"); err != nil {
		return err
	}
	args := []string{"restore", "--output", "json", "--bootstrap-server", r.cluster.Brokers[1].Address(), "--log-dir", r.new.broker.LogDirs[0]}
	var out []byte
	err = await.Until(ctx, timeout, "the broker's logs are restored", func(ctx context.Context) (err error) {
		out, err = r.new.daemon.Run(ctx, args...)
		return err
	})
	var result struct{ OK bool }
	if err = errors.Join(err, json.Unmarshal(out, &result)); err != nil || !result.OK {
		return errors.Join(err, fmt.Errorf("restore: %s", out))
	}
	if err := r.new.broker.Start(ctx); err != nil {
		return err
	}
	if err := r.serves(ctx); err != nil {
		return err
	}
	r.figures.FrozenToServing = time.Since(frozen).Seconds()
	r.Log("another host serves after %.1f s", r.figures.FrozenToServing)
	if err := r.goOn(ctx, r.free); err != nil {
		return err
	}
	// Its session with the controllers ends, and it leads again without a restart.
	if err := r.new.broker.Pause(); err != nil {
		return err
	}
	if err := errors.Join(await.Sleep(ctx, 8*time.Second), r.new.broker.Resume()); err != nil {
		return err
	}
	resumed := time.Now()
	if err := r.serves(ctx); err != nil {
		return err
	}
	if err := r.goOn(ctx, r.free); err != nil {
		return fmt.Errorf("after it was cut off: %w", err)
	}
	r.Log("after it was cut off, it takes records again within %v", time.Since(resumed).Round(time.Millisecond))
	return nil
}

// serves waits until every partition has a leader.
func (r *rig) serves(ctx context.Context) error {
	all := kadm.TopicsSet{}
	for id := range int32(partitions) {
		all.Add(free, id)
		all.Add(stuck, id)
	}
	return kafka.AwaitLeaders(ctx, r.admin, all)
}

// wake has the old host go on, whose clients still try.
func (r *rig) wake(ctx context.Context) error {
	r.Log("the old host wakes up")
	woke := time.Now()
	if err := errors.Join(r.old.broker.Resume(), r.old.daemon.Resume()); err != nil {
		return err
	}
	err := await.Until(ctx, timeout, "the old host's daemon and broker end", func(context.Context) error {
		if r.old.daemon.ExitErr() == nil || r.old.broker.ExitErr() == nil {
			return errors.New("one of them runs")
		}
		return nil
	})
	if err != nil {
		return err
	}
	// systemd does not start a daemon again that has ended with this code.
	if exit, ok := errors.AsType[*exec.ExitError](r.old.daemon.ExitErr()); !ok || exit.ExitCode() != 4 {
		return r.old.daemon.ExitErr()
	}
	r.Log("its daemon and its broker have ended after %v; they are started again", time.Since(woke).Round(time.Millisecond))
	starting, cancel := context.WithTimeout(ctx, again)
	defer cancel()
	_ = r.old.daemon.Start(starting)
	_ = r.old.broker.Start(starting) // The controllers refuse it.
	if err := r.goOn(ctx, r.free); err != nil {
		return err
	}
	for _, ack := range r.stuck.Acks(woke) {
		if ack.At.Add(-ack.Took).After(woke) {
			r.figures.AckedAfterFence++
		}
	}
	r.old.broker.Kill()
	r.old.daemon.Kill()
	r.onlyOld.Store(false)
	if r.figures.AckedAfterFence > 0 {
		return fmt.Errorf("wrong records: the old host acknowledged %d", r.figures.AckedAfterFence)
	}
	if err := r.serves(ctx); err != nil {
		return err
	}
	// The old host's clients find the new one, and go on with the sequence numbers that they had.
	return errors.Join(r.goOn(ctx, r.free), r.goOn(ctx, r.stuck))
}

// count looks for every acknowledged record.
func (r *rig) count(ctx context.Context) error {
	for _, l := range []*load.Steady{r.free, r.stuck} {
		if err := l.Stop(ctx); err != nil {
			return err
		}
		n, err := l.Count(ctx)
		if err != nil {
			return err
		}
		r.figures.Acked += l.Acked()
		r.figures.Lost += len(n.Lost)
		r.figures.Duplicated += n.Twice
		if len(n.Lost)+n.Twice > 0 {
			return fmt.Errorf("wrong records: of %d acknowledged %v", l.Acked(), n)
		}
	}
	return nil
}

func (r *rig) close() {
	for _, l := range []*load.Steady{r.free, r.stuck} {
		if l != nil {
			l.Close()
		}
	}
	if r.admin != nil {
		r.admin.Close()
	}
	if r.cluster != nil {
		r.cluster.Close()
	}
	for _, h := range []host{r.old, r.new} {
		if h.broker != nil {
			h.broker.Kill()
		}
		if h.daemon != nil {
			h.daemon.Close()
		}
	}
}
