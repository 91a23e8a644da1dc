package replay

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// expiryMargin is how long an unproven retention must keep every replayed record. A wrong one may be too short for records that were
// seconds old at the accident.
const expiryMargin = 10 * time.Minute

// Configuration describes the settings of a target after the replay.
type Configuration struct {
	// Overrides are the topic's own settings.
	Overrides map[string]string `json:"overrides"`
	// Rejected names each stored setting that the topic does not get, with the reason.
	Rejected []string `json:"rejected,omitempty"`
	// Postponed has the settings in which the topic differs from the stored ones, because those would delete or reject replayed records.
	// Later changes them to the stored ones, where it can.
	Postponed []Conflict `json:"postponed,omitempty"`
	Later     Changes    `json:"later,omitzero"`
	// Pending has the changes that the topic still needs, because the replay may not alter it.
	Pending Changes `json:"pending,omitzero"`
	// IsUnfinished reports whether the topic keeps the overrides with which it takes any record, because other partitions may follow.
	IsUnfinished bool `json:"unfinished,omitempty"`
	// Differences has every difference from the stored topic, whatever its cause. Finish sets it.
	Differences []Difference `json:"-"`
	Retention   Retention    `json:"-"`
}

// Finish gives each topic that a replay has created its stored settings, in one request. It never alters another topic. Nor does
// a run that has only some partitions: another host may still be writing, and LogAppendTime would replace its timestamps.
func (c *Cluster) Finish(ctx context.Context, targets []*Target) error {
	return forEach(ctx, targets, func(ctx context.Context, t *Target) error {
		t.IsComplete = !c.isDryRun
		s := t.settings
		postponed := t.findPostponed(time.Now())
		final := resolve(maps.Clone(s.wanted), postponed)
		pending := s.changesBetween(s.overrides, final)
		if t.isOwn() && t.Original.IsPartial {
			t.Configuration.IsUnfinished, t.Configuration.Pending = true, pending
			return nil
		}
		if t.isOwn() {
			err := c.apply(ctx, t, pending)
			if err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) {
				return fmt.Errorf("topic %s has all records, but not its settings: %w; run this command again", t.Name, err)
			}
			if err == nil {
				s.overrides, pending = final, Changes{}
			}
		}
		t.describeSettings()
		t.Configuration.Pending = pending
		t.Configuration.Postponed = postponed
		t.Configuration.Later = t.changesToOld(final)
		t.Configuration.Differences = t.findDifferences(c.isDryRun)
		return nil
	})
}

// changesToOld returns the changes from some overrides to the wanted ones, without those that lead to another value than the old one.
func (t *Target) changesToOld(overrides map[string]string) Changes {
	s := t.settings
	isNotOld := func(key string) bool { return !t.Original.isOld(s.with(s.wanted), key) }
	changes := s.changesBetween(overrides, s.wanted)
	maps.DeleteFunc(changes.Set, func(key, _ string) bool { return isNotOld(key) })
	changes.Delete = slices.DeleteFunc(changes.Delete, isNotOld)
	return changes
}

// apply alters a topic, and waits until every broker has the change. It reads the inherited values that the deleted overrides had hidden.
func (c *Cluster) apply(ctx context.Context, t *Target, changes Changes) error {
	if c.isDryRun {
		return nil
	}
	if err := c.alter(ctx, t.Name, changes, false); err != nil {
		return err
	}
	return c.awaitBrokers(ctx, func(ctx context.Context, broker *kgo.Broker) (bool, error) {
		s, err := describeOn(ctx, broker, t.Name)
		if err != nil || slices.ContainsFunc(changes.Delete, s.isOverridden) {
			return false, err
		}
		maps.Copy(t.settings.inherited, s.inherited)
		return true, nil
	})
}

// describeSettings sets t.Configuration from the topic's current settings.
func (t *Target) describeSettings() {
	s := t.settings
	t.Configuration = &Configuration{Overrides: s.overrides, Retention: newRetention(s.current(), t.records(), time.Now())}
	for _, key := range slices.Sorted(maps.Keys(t.rejected)) {
		setting := key + "=" + t.rejected[key].value
		if key == replicationFactorKey {
			setting = "the " + key + " " + t.rejected[key].value
		}
		t.Configuration.Rejected = append(t.Configuration.Rejected, fmt.Sprintf("%s: %v", setting, t.rejected[key].cause))
	}
	for _, key := range t.Original.Settings.GetOmittedKeys() {
		t.Configuration.Rejected = append(t.Configuration.Rejected, key+": "+tooLongReason)
	}
}

// findPostponed returns the wanted settings that would delete replayed records. The backup must not restore the accident. With a proven
// retention, only the newest record and the groups' unread records count. A segment.bytes that is too small is postponed too, because
// Kafka also applies it to a new replica, unless the operator has given the finished topic its old one.
func (t *Target) findPostponed(now time.Time) []Conflict {
	needed, at := t.records(), now.Add(expiryMargin)
	if t.Original.IsRetentionProven {
		needed, at = t.unread(), now
	}
	// A topic keeps the records without a key that it has. Its cleaner drops them, as the original's would have.
	needed.needsHistory, needed.withoutKey = t.records().needsHistory, 0
	needed.maxBytes = t.records().maxBytes
	hasOldSegmentBytes := !t.isOwn() && t.Original.isOld(t.settings.current(), segmentBytesKey)
	return slices.DeleteFunc(findConflicts(t.settings.with(t.settings.wanted), needed, at), func(c Conflict) bool {
		return brokerKeys[c.Key] == "" || (c.Key == segmentBytesKey && hasOldSegmentBytes)
	})
}
