package recovery

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/internal/usage"
	"github.com/walbridge/walbridge/recovery/inventory"
	"github.com/walbridge/walbridge/recovery/replay"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

// search is findTopics with a store that stays open until the replay ends.
func (r *replayRun) search(ctx context.Context, j Job, s Selection) (*foundTopics, error) {
	s.asOf = r.options.Until
	found, err := j.findTopics(ctx, s)
	r.searches = append(r.searches, found)
	return found, err
}

// selectTopic selects the one topic that the options name.
func (r *replayRun) selectTopic(ctx context.Context) error {
	o := r.options
	targets, err := r.cluster.Open(ctx, o.ToTopic)
	if err != nil {
		return err
	}
	target := targets[o.ToTopic]
	if err := target.Err(); err != nil {
		return err
	}
	found, err := r.search(ctx, r.Job, o.Selection)
	if err != nil {
		return err
	}
	// The target may have a backup too. Replaying that into the target would change it during the replay.
	isTarget := func(t storedTopic) bool { return t.ID == target.ID }
	hasTargetBackup := slices.ContainsFunc(found.topics, isTarget)
	candidates := *found
	candidates.topics = slices.DeleteFunc(slices.Clone(found.topics), func(t storedTopic) bool {
		return isTarget(t) || slices.Contains(o.ReplacedIDs, t.ID.String())
	})
	if hasTargetBackup && (len(candidates.topics) == 0 || o.TopicID == target.ID.String()) {
		return usage.Errorf("topic %s still exists: choose a new topic with --to-topic", o.Topic)
	}
	topic, err := candidates.choose(o.Selection)
	if err != nil {
		return err
	}
	r.report = found.newReport(topic)
	r.source = replay.NewSource(topic.cluster.store, o.Period)
	added, err := r.add(topic, target)
	if err != nil || len(o.ReplacedIDs) == 0 {
		return err
	}
	return r.appendReplaced(ctx, added, found)
}

// appendReplaced lets the records of the replaced topics follow those of a topic. They are in the backup of the target cluster.
func (r *replayRun) appendReplaced(ctx context.Context, t *replayedTopic, found *foundTopics) (err error) {
	ids := r.options.ReplacedIDs
	if i := slices.Index(ids, t.target.ID.String()); i >= 0 && i < len(ids)-1 {
		return usage.Errorf("--replace-topic-id: %s is the newest topic, so it must come last", ids[i])
	}
	t.target.Replaces = slices.Contains(ids, t.target.ID.String())
	if id := r.Config.ClusterID; id != "" && id != r.cluster.ID {
		found, err = r.search(ctx, r.inCluster(r.cluster.ID), Selection{Topic: r.options.Topic})
		if err != nil {
			return err
		}
	}
	for _, id := range ids {
		i := slices.IndexFunc(found.topics, func(stored storedTopic) bool { return stored.ID.String() == id })
		if i < 0 {
			r.report.addWarning("the backup has no records of the topic with ID %s", id)
			continue
		}
		replaced := found.topics[i]
		r.source.Then(replaced.cluster.store)
		t.assign(r.source.Add(replaced.Logs, nil))
		t.target.Original.Partitions = max(t.target.Original.Partitions, int32(len(replaced.Logs)))
	}
	return nil
}

// selectAllTopics selects each stored topic of one cluster that has not expired, and that the target cluster lacks.
func (r *replayRun) selectAllTopics(ctx context.Context) error {
	found, err := r.search(ctx, r.Job, Selection{})
	if err != nil {
		return err
	}
	if len(found.warnings) > 0 {
		return fmt.Errorf("%s; run this command again, or choose a cluster with --cluster-id", found.warnings[0])
	}
	names := map[string]bool{}
	for _, topic := range found.topics {
		names[topic.Name] = true
	}
	for _, cluster := range found.clusters {
		for _, name := range inventory.UnselectedTopics(cluster.catalog.Pins) {
			names[name] = true
		}
	}
	targets, err := r.cluster.Open(ctx, slices.Collect(maps.Keys(names))...)
	if err != nil {
		return err
	}
	absent := *found
	absent.topics = slices.DeleteFunc(slices.Clone(found.topics), func(t storedTopic) bool { return t.IsExpired || t.ID == targets[t.Name].ID })
	cluster, err := absent.chooseCluster(r.cluster.ID)
	if err != nil {
		return err
	}

	r.report = newReport(cluster.catalog)
	r.report.Buckets, r.report.Replays = found.buckets, []*Replayed{}
	r.source = replay.NewSource(cluster.store, r.options.Period)
	byName := map[string][]storedTopic{}
	for _, topic := range absent.topics {
		if topic.cluster == cluster {
			byName[topic.Name] = append(byName[topic.Name], topic)
		}
	}
	// A topic that existed to the end hides the deleted ones with its name, whether or not it has a backup.
	for id, name := range inventory.UnselectedTopics(cluster.catalog.Pins) {
		hasRecords := slices.ContainsFunc(byName[name], func(t storedTopic) bool { return t.ID == id })
		if !hasRecords && targets[name].ID != id {
			r.report.WithoutBackup = append(r.report.WithoutBackup, name)
			r.warnOfHidden(byName[name])
			delete(byName, name)
		}
	}
	slices.Sort(r.report.WithoutBackup)
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		if err := r.addOneOf(byName[name], targets[name]); err != nil {
			return err
		}
	}
	return nil
}

// warnOfHidden names the deleted topics that are left out because a later topic had their name.
func (r *replayRun) warnOfHidden(topics []storedTopic) {
	for _, t := range topics {
		if t.IsDeleted {
			r.report.addWarning("an earlier topic named %s was deleted, and is not replayed; to get it, pass --topic=%s --topic-id=%s with --to-topic",
				t.Name, t.Name, t.ID)
		}
	}
}

// chooseCluster returns the only cluster with topics. The target cluster's own backup counts only if there is no other.
func (f *foundTopics) chooseCluster(targetID string) (*storedCluster, error) {
	clusters := slices.DeleteFunc(slices.Clone(f.clusters), func(c *storedCluster) bool {
		return !slices.ContainsFunc(f.topics, func(t storedTopic) bool { return t.cluster == c })
	})
	if len(clusters) > 1 {
		clusters = slices.DeleteFunc(clusters, func(c *storedCluster) bool { return c.id == targetID })
	}
	switch len(clusters) {
	case 0:
		return nil, fmt.Errorf("no data found for a topic that the cluster lacks in %s; walbridge backup list prints the topics", f.buckets)
	case 1:
		return clusters[0], nil
	}
	return nil, usage.Errorf("the buckets have the backups of %d clusters; choose one with --cluster-id:\n%s", len(clusters), f.choices())
}

// addOneOf adds the topic that last had a name. If all of several were deleted, the operator must choose.
func (r *replayRun) addOneOf(topics []storedTopic, target *replay.Target) error {
	if existing := slices.DeleteFunc(slices.Clone(topics), func(t storedTopic) bool { return t.IsDeleted }); len(existing) > 0 {
		r.warnOfHidden(topics)
		topics = existing
	}
	switch topic := topics[0]; {
	case len(topics) > 1:
		var ids []string
		for _, t := range topics {
			ids = append(ids, t.ID.String())
		}
		reason := fmt.Sprintf("%d topics had this name; replay one with --topic and --topic-id: %s", len(topics), human.List(ids))
		r.report.Losses = append(r.report.Losses, Loss{Partition: topic.Name, Reason: reason})
	case topic.hasNoBackup():
		r.report.Losses = append(r.report.Losses, Loss{Partition: topic.Name, Reason: catalog.IneligibleReason})
	default:
		_, err := r.add(topic, target)
		return err
	}
	return nil
}
