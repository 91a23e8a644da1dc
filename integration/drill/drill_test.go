//go:build integration

// The drill runs random histories on real brokers, and judges every recovery by what the applications get back. It knows nothing of
// how the backup is stored. It uses Kafka's clients, the documented commands, the commands that those print, and a search of the
// buckets' bytes. Package oracle has the rules, and their exceptions.
package drill_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/oracle"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

const exitUsage = 2

func TestDrill(t *testing.T) {
	for _, p := range selectedPlans(t) {
		t.Run(fmt.Sprint("seed ", p.seed), func(t *testing.T) {
			d := &drill{t: t, plan: p, random: newRandom(p.seed, 1<<32), dir: socketdir.New(t)}
			d.bucketsDir = filepath.Join(d.dir, "buckets")
			defer func() {
				if t.Failed() {
					t.Logf("To repeat this seed, run: %s", p.command())
				}
			}()
			d.logf("%+v", p)
			d.live()
			d.recoverLastLoss()
			d.logf("%d topics are judged", d.judged.Load())
		})
	}
}

// drill is the run of one seed.
type drill struct {
	t      *testing.T
	plan   plan
	random *rand.Rand
	// dir has the clusters, the buckets, their copies, and the output of each command.
	dir, bucketsDir string

	source, target *site
	lives          []*life
	losses         []loss

	records, commands, judged atomic.Int64
	// reported has the topic IDs whose history is printed.
	reported sync.Map
}

func newRandom(seed, stream uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, stream)) }

// live takes the source cluster through its history, and loses it several times on the way.
func (d *drill) live() {
	d.createCluster()
	if d.plan.upgrades {
		d.upgrade()
	}
	for _, u := range d.plan.upheavals {
		d.runRound(u)
	}
	if d.plan.isWide {
		d.snapshotDisks()
	}
	d.eraseSome(func(others []*life) {
		d.rehearse()
		d.each(others, (*life).undergoEvent)
	})
	d.runApplications()
	d.loseCluster()
	if d.plan.isWide {
		d.runClone()
	}
	d.source.Close()
}

func (d *drill) sourceProperties() map[string]string {
	properties := maps.Clone(d.plan.sourceDefaults)
	properties["walbridge.backup.sync.topics"] = "_*" + synchronousPrefix + ".*"
	return properties
}

func (d *drill) createCluster() {
	const widePartitions, wideTopics = 100, 10
	ctx := d.t.Context()
	d.source = d.startSite("source", testbed.Config{Brokers: 2, Build: d.firstBuild(), Kafka: kafka.Config{Properties: d.sourceProperties()}})
	d.writeConfig(d.bucketsDir)
	require.NoError(d.t, d.source.selectTopics(ctx, allTopicsExcept()))
	for i := range d.plan.topics {
		d.lives = append(d.lives, d.newLife(d.source, i))
	}
	if d.plan.isWide {
		for range wideTopics {
			require.NoError(d.t, d.source.CreateTopic(ctx, d.source.scratchName(), widePartitions, nil))
		}
	}
	d.each(d.lives, func(l *life, ctx context.Context) error {
		index := slices.Index(d.lives, l)
		name, partitions := fmt.Sprintf("topic%d.v1", index), 1+l.random.IntN(4)
		if l.isSynchronous {
			name = synchronousPrefix + name
		}
		if index%2 == 1 && !d.plan.upgrades { // The earlier build takes such a topic for one of Kafka's own.
			name = "__" + name
		}
		if d.plan.isWide && index == slices.IndexFunc(d.lives, func(l *life) bool { return len(l.configs) == 0 }) {
			partitions = widePartitions
		}
		if err := l.create(ctx, name, partitions); err != nil || !l.isSegmented {
			return err
		}
		return l.writeSegments(ctx)
	})
	d.runApplications()
	d.settle(d.lives)
}

// runRound gives each topic an event, the cluster an upheaval, and then the applications some work.
func (d *drill) runRound(u upheaval) {
	d.logf("a round begins")
	d.each(d.lives, (*life).undergoEvent)
	victim := pick(d.random, d.source.Zones...)
	if u == brokerCrash {
		d.logf("broker %d is killed", victim.Broker.ID)
		victim.Broker.Kill()
		require.NoError(d.t, victim.Broker.Start(d.t.Context()))
		d.awaitInSync()
	}
	switch u {
	case bucketDamage:
		d.damageBuckets()
	case daemonOutage:
		d.logf("the daemon of broker %d is killed", victim.Broker.ID)
		victim.Daemon.Kill()
	}
	d.runApplications()
	if u != bucketDamage { // The last loss follows that one.
		d.loseCluster()
	}
	d.endOutage()
}

// endOutage starts the daemon that is down, if there is one.
func (d *drill) endOutage() {
	for _, z := range d.source.Zones {
		if z.Daemon.ExitErr() != nil {
			d.logf("the daemon of broker %d starts", z.Broker.ID)
			require.NoError(d.t, z.Daemon.Start(d.t.Context()))
			d.settle(d.lives)
		}
	}
}

// runApplications lets the readers commit, and then the producers write. Without a daemon, a synchronous producer would wait.
func (d *drill) runApplications() {
	hasOutage := d.source.ExitErr() != nil
	d.eachExisting((*life).consume)
	d.eachExisting(func(l *life, ctx context.Context) error {
		if l.isSynchronous && hasOutage {
			return nil
		}
		return l.write(ctx)
	})
}

// settle waits until the initial uploads have ended, and some topics are verified as of a later time.
func (d *drill) settle(lives []*life) {
	require.NoError(d.t, d.source.awaitInitialUploads(d.t.Context()))
	require.NoError(d.t, d.awaitBackup(d.t.Context(), oracle.StoredComesBack, lives...))
	d.logf("the backup has caught up")
}

func (d *drill) awaitInSync() {
	d.eachExisting(func(l *life, ctx context.Context) error { return l.site.AwaitInSync(ctx, l.topic.Name) })
}

// each runs a step of some lives at the same time. An error means that the drill cannot go on.
func (d *drill) each(lives []*life, step func(*life, context.Context) error) {
	steps, ctx := errgroup.WithContext(d.t.Context())
	for _, l := range lives {
		steps.Go(func() error {
			err := step(l, ctx)
			if err != nil && l.topic != nil {
				return fmt.Errorf("%s: %w\n%s", l.topic.Name, err, strings.Join(l.topic.History, "\n"))
			}
			return err
		})
	}
	require.NoError(d.t, steps.Wait())
}

func (d *drill) eachExisting(step func(*life, context.Context) error) {
	d.each(slices.DeleteFunc(slices.Clone(d.lives), func(l *life) bool { return l.topic.IsDeleted }), step)
}

// together runs functions at the same time, and returns the first error.
func together(functions ...func() error) error {
	var group errgroup.Group
	for _, function := range functions {
		group.Go(function)
	}
	return group.Wait()
}

// stamp returns a line that begins with the time, as the commands print it.
func stamp(format string, args ...any) string {
	return time.Now().UTC().Format("15:04:05.000 ") + fmt.Sprintf(format, args...)
}

func (d *drill) logf(format string, args ...any) {
	d.t.Helper()
	d.t.Log(stamp(format, args...))
}

// report fails the test for each violation, and prints the topic's history once. t is nil if they concern a whole command.
func (d *drill) report(occasion string, t *oracle.Topic, violations ...oracle.Violation) {
	var text strings.Builder
	subject := "the command"
	if t != nil {
		subject = fmt.Sprintf("%s (%s)", t.Name, t.ID)
	}
	for _, v := range violations {
		fmt.Fprintf(&text, "BROKEN: %s: %s %s: %s\n", v.Rule, subject, occasion, v.Text)
	}
	if len(violations) == 0 {
		return
	}
	if t != nil {
		if _, isPrinted := d.reported.LoadOrStore(t.ID, true); !isPrinted {
			text.WriteString("  " + strings.Join(t.History, "\n  "))
		}
	}
	d.t.Error(text.String())
}
