// Package relaycases does to a cluster whose followers replicate through the store what happens to clusters: daemons and
// stores fail, leaders and replicas move, topics come and go. Each case has a load that waits for all replicas, and
// measures how long that stalls. Whatever happens, every acknowledged record must be there afterwards, all replicas must
// be the same, and followers must replicate through the store again.
package relaycases

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/walbridge/walbridge/integration/cases"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// rig is the cluster.
type rig struct {
	bed   *testbed.Testbed
	exact bool
	// Of the case that runs: its topic, which broker 1 leads and the others follow, and the load on it.
	topic  string
	steady *load.Steady
}

const (
	partitions = 12
	// A producer sends its next record soon after the last was acknowledged, so that one of them notices every stall.
	producers, rate, recordBytes = 12, 400, 2000
	// others is a topic by which each broker fetches from each other one, as in any cluster.
	others = "others"
)

// Run runs the cases on one cluster, and takes Walbridge from it at the end. version is Kafka's, empty for the newest. Run
// returns how long records stalled in each case. An exact run has every case, on a machine that does nothing else. Others
// allow for a busy one, and end with the first case that fails: what a broken cluster does next says nothing.
func Run(ctx context.Context, dir, version string, exact bool, try cases.Try) (map[string]time.Duration, error) {
	r, err := newRig(ctx, dir, version)
	if err != nil {
		return nil, err
	}
	defer r.close()
	r.exact = exact
	const busy = 10 * time.Second
	var byItself time.Duration // A machine stalls records without any fault.
	if exact {
		if err := r.warm(ctx); err != nil {
			return nil, err
		}
	} else {
		byItself = busy
	}
	stalls := map[string]time.Duration{}
	for _, c := range append(slices.Clone(all), uninstalled) {
		if c.long && !exact {
			continue
		}
		failed := false
		try(c.name, func() error {
			most := c.most + byItself
			stall, err := c.on(ctx, r)
			if err == nil && exact && stall > most && c.name != uninstalled.name {
				stall, err = c.again(ctx, r, stall)
			}
			if c.name == nothing {
				byItself = stall
			}
			stalls[c.name] = stall
			if err == nil && stall > most {
				err = fmt.Errorf("records stalled for %v, at most %v are wanted", stall.Round(time.Millisecond), most.Round(time.Millisecond))
			}
			failed = err != nil
			return err
		})
		if failed && !exact {
			break
		}
	}
	return stalls, nil
}

// newRig starts the cluster, in zones that are apart if this process may do that.
func newRig(ctx context.Context, dir, version string) (*rig, error) {
	bed, err := testbed.Start(ctx, testbed.Config{
		Dir: dir, Namespaces: testbed.NamespacesSupported(), Delay: time.Millisecond, Append: 5 * time.Millisecond, Read: 4 * time.Millisecond,
		Kafka: kafka.Config{Version: version, LogDirs: 2, Tiered: true, Properties: map[string]string{
			"num.replica.fetchers": "2",
			// So that a few MB/s are more of a partition than fits into its responses.
			"replica.fetch.max.bytes": fmt.Sprint(64 << 10),
			"replica.selector.class":  "org.apache.kafka.common.replica.RackAwareReplicaSelector",
		}},
		RelayAll: true, Relay: map[string]string{"min_object_size": "1KiB"}, // The load is small, and shall go through the store.
	})
	if err != nil {
		return nil, err
	}
	r := &rig{bed: bed}
	if err = bed.CreateTopic(ctx, others, 6*len(bed.Zones), nil); err == nil {
		err = bed.Relay(ctx, true)
	}
	if err != nil {
		r.close()
		return nil, err
	}
	return r, nil
}

// warm switches the relay a few times under load: brokers that have just started stall by themselves.
func (r *rig) warm(ctx context.Context) error {
	if err := r.begin(ctx, "warm"); err != nil {
		return err
	}
	for range 5 {
		if _, err := r.stall(ctx, func() error { return offAndOn(ctx, r) }); err != nil {
			return err
		}
	}
	return r.end(ctx)
}

// close ends every process.
func (r *rig) close() {
	r.closeLoad()
	r.bed.Close()
}

func (r *rig) closeLoad() {
	if r.steady != nil {
		r.steady.Close()
		r.steady = nil
	}
}

// begin starts the load of a case, and returns once it runs steadily through the store.
func (r *rig) begin(ctx context.Context, name string) (err error) {
	r.topic = strings.ReplaceAll(name, "_", "-")
	if err := r.bed.CreateTopicLedBy(ctx, r.topic, partitions, 1); err != nil {
		return err
	}
	r.steady, err = load.StartSteady(load.SteadyConfig{
		Client: r.bed.Client(), Topic: r.topic, Partitions: partitions, Producers: producers, Rate: rate, Bytes: recordBytes,
	})
	if err != nil {
		return err
	}
	// A follower that fetches a new topic before its leader has created it backs off for a second. That is not the case's stall.
	if _, err = r.stall(ctx, func() error { return r.throughStore(ctx) }); err != nil {
		r.closeLoad()
	}
	return err
}

// end waits until everything is in order and the load goes through the store again. Then it ends the load, and fails unless
// every acknowledged record is there and all replicas are the same.
func (r *rig) end(ctx context.Context) error {
	defer r.closeLoad()
	if err := errors.Join(r.inSync(ctx), r.throughStore(ctx), r.steady.Stop(ctx)); err != nil {
		return err
	}
	_, err := r.bed.CompareReplicas(ctx, r.topic)
	if err := errors.Join(err, r.steady.Verify(ctx), r.bed.ExitErr()); err != nil {
		return err
	}
	return r.deleteTopics(ctx)
}

// deleteTopics deletes the case's topic, and those whose names begin with its.
func (r *rig) deleteTopics(ctx context.Context) error {
	topics, err := r.bed.Admin().ListTopics(ctx)
	if err != nil {
		return err
	}
	for _, name := range topics.Names() {
		if strings.HasPrefix(name, r.topic) {
			// The broker that was asked may not have heard that a case has already deleted it.
			if _, err2 := r.bed.Admin().DeleteTopic(ctx, name); !errors.Is(err2, kerr.UnknownTopicOrPartition) {
				err = errors.Join(err, err2)
			}
		}
	}
	return err
}

// inSync waits until every broker leads what it should, and has followers.
func (r *rig) inSync(ctx context.Context) error {
	return errors.Join(r.bed.AwaitInSync(ctx, r.topic), r.bed.AwaitInSync(ctx, others))
}

// throughStore waits until any cooldown has expired and the load goes through the store.
func (r *rig) throughStore(ctx context.Context) error {
	if r.bed.Zones[leader].Daemon == nil {
		return nil // It is uninstalled.
	}
	if err := r.bed.AwaitRelayed(ctx); err != nil {
		return err
	}
	before, err := r.fetched(ctx)
	if err != nil {
		return err
	}
	return await.Until(ctx, time.Minute, "the load goes through the store", func(ctx context.Context) error {
		now, err := r.fetched(ctx)
		if err == nil && now[stored] < before[stored]+20*recordBytes {
			err = fmt.Errorf("since then %d bytes did; all bytes by their way: %v", now[stored]-before[stored], now)
		}
		return err
	})
}

// stored is the way through the store.
const stored = "store"

// fetched returns what the followers of broker 1 have fetched, in bytes by the way: stored, or why not.
func (r *rig) fetched(ctx context.Context) (map[string]uint64, error) {
	status, err := r.bed.Zones[leader].Status(ctx)
	ways := map[string]uint64{}
	for _, p := range status.GetRelay().GetPeers() {
		ways[stored] += p.GetStoredBytes()
		for why, bytes := range p.GetInlineBytes() {
			ways[why] += bytes
		}
	}
	return ways, err
}

// storedOf returns how many bytes of the topic followers of broker 1 have fetched through the store.
func (r *rig) storedOf(ctx context.Context, topic string) (uint64, error) {
	topics, err := r.bed.Admin().ListTopics(ctx, topic)
	if err != nil {
		return 0, err
	}
	id := topics[topic].ID
	client := r.bed.Zones[leader].Daemon.Client()
	status, err := client.GetStatus(ctx, &walbridgev1.GetStatusRequest{Topics: true})
	for _, t := range status.GetRelay().GetTopics() {
		if t.GetTopicId() == base64.RawURLEncoding.EncodeToString(id[:]) {
			return t.GetStoredBytes(), err
		}
	}
	return 0, err
}

// stall does what may stall the load, and returns the longest that a record took from then on, until the load has run
// well for a second.
func (r *rig) stall(ctx context.Context, do func() error) (time.Duration, error) {
	began := time.Now()
	if err := do(); err != nil {
		return 0, err
	}
	const well, most = time.Second, 90 * time.Second
	done := time.Now()
	for last := done; ; {
		if err := await.Sleep(ctx, 10*time.Millisecond); err != nil {
			return 0, err
		}
		now := time.Now()
		if r.steady.Longest(now) > noticed {
			last = now // A record is still on its way.
		}
		if now.Sub(last) > well {
			return r.steady.Longest(began), nil
		}
		if now.Sub(done) > most {
			return 0, fmt.Errorf("records still stall after %v", most)
		}
	}
}
