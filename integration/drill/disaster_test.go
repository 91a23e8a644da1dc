//go:build integration

package drill_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/oracle"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// ownTopic is in the target cluster before any recovery.
const ownTopic = "own-orders"

// loss is the loss of the cluster at one moment: a copy of the buckets, and of the ledgers.
type loss struct {
	occasion string
	dir      string
	topics   []*oracle.Topic
	// shards is the number of hosts that share its recovery, or 0 for a plain replay.
	shards int
}

// loseCluster copies the buckets while the daemons are frozen. The cluster then lives on.
func (d *drill) loseCluster() {
	time.Sleep(time.Duration(d.random.IntN(2000)) * time.Millisecond) // The last writes may or may not be uploaded.
	l := loss{occasion: fmt.Sprint("after loss ", len(d.losses)+1), dir: filepath.Join(d.dir, fmt.Sprint("loss-", len(d.losses)+1))}
	if d.plan.seed != smallSeed {
		const firstStream = 1 << 32 // A stream of its own keeps the seed's history as it is.
		l.shards = pick(newRandom(d.plan.seed, firstStream+uint64(len(d.losses))), 0, 0, 2, 3)
	}
	fixture.CopyFrozen(d.t, d.bucketsDir, l.dir, d.source.Zones[0].Daemon, d.source.Zones[1].Daemon)
	d.logf("loss %d of the cluster", len(d.losses)+1)
	d.writeConfig(l.dir)
	d.eachExisting(func(l *life, ctx context.Context) error { return l.observe(ctx, nil) })
	for _, life := range d.lives {
		for _, t := range life.ledgers() {
			l.topics = append(l.topics, t.Clone())
		}
	}
	d.losses = append(d.losses, l)
}

// rehearse starts the target cluster, and brings each loss so far back into it. It leaves the target empty.
func (d *drill) rehearse() {
	ctx := d.t.Context()
	d.target = d.startSite("target", testbed.Config{Brokers: 1, Kafka: kafka.Config{Properties: d.plan.targetDefaults}})
	for _, l := range d.losses {
		d.recoverLoss(d.target, l)
		topics, err := d.target.topics(ctx)
		require.NoError(d.t, err)
		require.NoError(d.t, d.target.deleteTopics(ctx, topics...))
	}
}

// recoverLastLoss brings the cluster back for good. By now, the target has a topic and a backup of its own.
func (d *drill) recoverLastLoss() {
	ctx, target := d.t.Context(), d.target
	own := d.plainLife(target)
	require.NoError(d.t, target.selectTopics(ctx, pick(d.random, ownTopic, allTopicsExcept())))
	require.NoError(d.t, own.create(ctx, ownTopic, 2))
	last := d.losses[len(d.losses)-1]
	r := d.recoverLoss(target, last)
	if r.SelectCommand != "" {
		selected, err := d.run(ctx, r.SelectCommand)
		require.NoError(d.t, err)
		require.Zero(d.t, selected.exitCode, "%s\n%s", r.SelectCommand, selected.stderr)
	}
	own.logf("a recovery has printed the command %.200q", r.SelectCommand)
	require.NoError(d.t, errors.Join(own.write(ctx), d.awaitBackup(ctx, oracle.OtherBackupsGoOn, own)))
	d.sufferSecondDisaster(target, r, last)
}

// plainLife returns a life whose records any cluster accepts.
func (d *drill) plainLife(s *site) *life {
	return &life{drill: d, site: s, random: newRandom(d.random.Uint64(), 0), configs: map[string]string{}}
}

// recoverLoss follows the guide's section "The cluster is lost".
func (d *drill) recoverLoss(target *site, l loss) *oracle.Recovery {
	ctx := d.t.Context()
	var verified result
	var listed map[string]listedTopic
	var r *oracle.Recovery
	require.NoError(d.t, together(
		func() (err error) { verified, err = d.run(ctx, backupCommand(l.dir, "verify")); return err },
		func() (err error) { listed, err = d.verify(ctx, l.dir, d.source.id()); return err },
		func() (err error) {
			r, err = d.replayInShards(ctx, l, backupCommand(l.dir, "replay", "--all-topics", target.bootstrapFlag()))
			return err
		},
	))
	d.logf("%s, verify exits with %d, and replay with %d", l.occasion, verified.exitCode, r.ExitCode)
	d.report(l.occasion, nil, r.JudgeExitCode()...)
	require.NoError(d.t, target.awaitCleanup(ctx))

	isPredicted := verified.exitCode == 0 && !strings.Contains(verified.stdout+verified.stderr, "WARNING")
	var judgments []func() error
	for _, t := range l.topics {
		isLive := !t.IsDeleted && !t.IsDeselected
		if isLive && (isPredicted && r.Blames(t) || listed[t.ID].Complete && r.MissesRecords(t)) {
			d.report(l.occasion, t, oracle.Violationf(oracle.VerifyPredicts, "verify passes, but replay prints %+v", r.Verdicts(t)))
		}
		judgments = append(judgments, func() error {
			if (t.IsDeleted || r.OffersID(t)) && len(r.Verdicts(t)) == 0 && r.Holds(t) { // Another topic had its name.
				return d.recoverAside(ctx, l.occasion+", by its ID", l.dir, target, t)
			}
			return d.judge(ctx, l.occasion, target, r, t, t.Name)
		})
	}
	require.NoError(d.t, together(judgments...))
	return r
}

// replayInShards runs a replay of all topics. If hosts share it, the result is that of --finish, which must be the verdict for all.
func (d *drill) replayInShards(ctx context.Context, l loss, line string) (*oracle.Recovery, error) {
	var shards []func() error
	for index := range l.shards {
		shards = append(shards, func() error {
			shard, err := d.run(ctx, fmt.Sprintf("%s --shard=%d/%d", line, index, l.shards))
			if err == nil && shard.exitCode != 0 && shard.exitCode != oracle.ExitAtRisk {
				d.report(l.occasion, nil, oracle.Violationf(oracle.StoredComesBack, "shard %d exits with %d: %s", index, shard.exitCode, shard.stderr))
			}
			return err
		})
	}
	if err := together(shards...); err != nil {
		return nil, err
	}
	if l.shards > 0 {
		d.logf("%s, %d shards have ended", l.occasion, l.shards)
		line += " --finish"
	}
	r, _, err := d.replay(ctx, l.dir, line)
	return r, err
}

// sufferSecondDisaster deletes some recovered topics after they have got new records. Both clusters have a backup of them.
func (d *drill) sufferSecondDisaster(target *site, first *oracle.Recovery, l loss) {
	const occasion, victims = "after the second disaster", 3
	ctx := d.t.Context()
	var lives []*life
	for _, i := range d.random.Perm(len(l.topics)) {
		t := l.topics[i]
		replayed := first.Target(t.Name)
		if len(lives) < victims && !t.IsDeleted && !t.IsDeselected && len(first.Verdicts(t)) > 0 && replayed.Error == "" {
			life := d.plainLife(target)
			require.NoError(d.t, life.adopt(ctx, t.Name))
			life.isTiered = t.Settings()["remote.storage.enable"] == "true"
			life.logf("recovered from the lost cluster's %s", t.ID)
			lives = append(lives, life)
		}
	}
	d.each(lives, (*life).write)
	require.NoError(d.t, d.awaitBackup(ctx, oracle.StoredComesBack, lives...))
	d.each(lives, (*life).deleteTopic)

	line := backupCommand(d.bucketsDir, "replay", "--all-topics", target.bootstrapFlag())
	r, asked, err := d.replay(ctx, d.bucketsDir, line)
	if choice := "--cluster-id=" + target.id(); err == nil && r.ExitCode == exitUsage && strings.Contains(asked.stderr, choice) {
		r, _, err = d.replay(ctx, d.bucketsDir, line+" "+choice)
	}
	require.NoError(d.t, errors.Join(err, target.awaitCleanup(ctx)))
	d.report(occasion, nil, r.JudgeExitCode()...)
	d.each(lives, func(l *life, ctx context.Context) error {
		return d.judge(ctx, occasion, target, r, l.topic, l.topic.Name)
	})
}

const cloneName = "clone"

// snapshotDisks copies the disks of the running cluster at one instant.
func (d *drill) snapshotDisks() {
	fixture.CopyFrozen(d.t, filepath.Join(d.source.Dir, "kafka"), filepath.Join(d.dir, cloneName, "kafka"), d.source.Cluster.Cluster.Nodes()...)
	d.logf("the disks are copied")
	d.awaitInSync()
}

// runClone starts a broker and the controller from a snapshot, with the original's buckets. The clone deletes a topic.
func (d *drill) runClone() {
	const lifetime = 15 * time.Second
	ctx := d.t.Context()
	clone := d.startSite(cloneName, testbed.Config{Brokers: 1, Kafka: kafka.Config{ID: d.source.id(), Properties: d.sourceProperties()}})
	topics, err := clone.topics(ctx)
	require.NoError(d.t, err)
	i := slices.IndexFunc(d.lives, func(l *life) bool { return !l.topic.IsDeleted && slices.Contains(topics, l.topic.Name) })
	require.NoError(d.t, clone.deleteTopics(ctx, d.lives[i].topic.Name))
	d.logf("a clone runs, and deletes %s", d.lives[i].topic.Name)
	time.Sleep(lifetime) // A clone that is refused does nothing that the drill could wait for.
	clone.Close()

	daemon := d.source.Zones[0].Daemon
	daemon.Kill()
	require.NoError(d.t, daemon.Launch())
	require.NoError(d.t, d.awaitBackup(ctx, oracle.OtherBackupsGoOn, d.lives...))
}
