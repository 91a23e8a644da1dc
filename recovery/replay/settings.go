package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// unfinishedRetentionMs is the retention.ms of a topic that a replay has created, and has not yet given its stored settings. It keeps
// all records, and allows the next run to alter the topic.
const unfinishedRetentionMs = "9223372036854775806"

// expiryMargin is how long an unproven retention must keep every replayed record. A wrong one may be too short for records that were
// seconds old at the accident.
const expiryMargin = 10 * time.Minute

// settings is the configuration of a target topic, as it is and as the backup has it.
type settings struct {
	// inherited has the values that the topic has without its overrides. It can lack the key of an override.
	inherited map[string]string
	overrides map[string]string
	// wanted has the overrides that give it the stored configuration, without those that the cluster rejects.
	wanted   map[string]string
	rejected []string
}

// with returns the configuration of the topic with other overrides.
func (s *settings) with(overrides map[string]string) map[string]string {
	config := maps.Clone(s.inherited)
	maps.Copy(config, overrides)
	return config
}

func (s *settings) current() map[string]string { return s.with(s.overrides) }

func (s *settings) isUnfinished() bool { return s.overrides[retentionMsKey] == unfinishedRetentionMs }

// describe returns the configuration of an existing topic.
func (c *Cluster) describe(ctx context.Context, topic string) (*settings, error) {
	described, err := c.admin.DescribeTopicConfigs(ctx, topic)
	resource, missingErr := described.On(topic, nil)
	if err = cmp.Or(err, missingErr, resource.Err); err != nil {
		return nil, fmt.Errorf("describe the configuration of topic %s: %w", topic, err)
	}
	s := &settings{inherited: map[string]string{}, overrides: map[string]string{}}
	for _, setting := range resource.Configs {
		if setting.Source == kmsg.ConfigSourceDynamicTopicConfig {
			s.overrides[setting.Key] = setting.MaybeValue()
		} else {
			s.inherited[setting.Key] = setting.MaybeValue()
		}
	}
	return s, nil
}

// isSameValue reports whether two values of a setting have the same effect. Every negative retention is unlimited.
func isSameValue(key, a, b string) bool {
	isRetention := key == retentionMsKey || key == retentionBytesKey
	return a == b || (isRetention && strings.HasPrefix(a, "-") && strings.HasPrefix(b, "-"))
}

// isRejection reports whether a cluster has found fault with the content of a request to create or alter a topic.
func isRejection(err error) bool {
	return errors.Is(err, kerr.InvalidConfig) || errors.Is(err, kerr.PolicyViolation) || errors.Is(err, kerr.InvalidRequest) ||
		errors.Is(err, kerr.InvalidReplicationFactor)
}

// chooseWanted sets s.wanted and s.rejected. A value that the original topic inherited becomes an override only if this topic would
// inherit another one. validate asks the cluster about a set of overrides.
func (s *settings) chooseWanted(original Original, validate func(map[string]string) error) error {
	stored := map[string]string{}
	for key, value := range original.Settings.GetDefaults() {
		if !isSameValue(key, value, s.inherited[key]) {
			stored[key] = value
		}
	}
	maps.Copy(stored, original.Settings.GetOverrides())
	for _, key := range original.Settings.GetOmittedKeys() {
		s.rejected = append(s.rejected, key+": its value was too long for the backup")
	}
	s.wanted = stored
	if err := validate(stored); !isRejection(err) {
		return err
	}

	// One setting can depend on another, so the rejected ones are tried until no more are accepted.
	s.wanted = map[string]string{}
	reasons := map[string]error{}
	for accepted := -1; accepted < len(s.wanted); {
		accepted = len(s.wanted)
		for _, key := range slices.Sorted(maps.Keys(stored)) {
			s.wanted[key] = stored[key]
			reasons[key] = validate(s.wanted)
			if isRejection(reasons[key]) {
				delete(s.wanted, key)
			} else if reasons[key] != nil {
				return reasons[key]
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(stored)) {
		if reasons[key] != nil {
			s.rejected = append(s.rejected, fmt.Sprintf("%s=%s: %v", key, stored[key], reasons[key]))
		}
	}
	return nil
}

// Configuration describes the settings of a target after the replay.
type Configuration struct {
	// Overrides are the topic's own settings.
	Overrides map[string]string `json:"overrides"`
	// Rejected names each stored setting that the topic does not get, with the reason.
	Rejected []string `json:"rejected,omitempty"`
	// Postponed has the settings in which the topic differs from the stored ones, because those would delete or reject replayed records.
	// Later changes them to the stored ones.
	Postponed []Conflict `json:"postponed,omitempty"`
	Later     Changes    `json:"later,omitzero"`
	// Pending has the changes that the topic still needs, because the replay may not alter it.
	Pending   Changes   `json:"pending,omitzero"`
	Retention Retention `json:"-"`
}

// Changes alter a topic's overrides.
type Changes struct {
	Set    map[string]string `json:"set,omitempty"`
	Delete []string          `json:"delete,omitempty"`
}

// IsZero reports whether there is no change.
func (c Changes) IsZero() bool { return len(c.Set) == 0 && len(c.Delete) == 0 }

// changesBetween returns the changes that give a topic other overrides. It keeps the lists of throttled replicas, which belong to a
// reassignment, and the keys whose stored values are unknown.
func (s *settings) changesBetween(from, to map[string]string, unknownKeys []string) Changes {
	changes := Changes{Set: map[string]string{}}
	config := s.with(from)
	for key, value := range to {
		if present, isKnown := config[key]; !isKnown || !isSameValue(key, present, value) {
			changes.Set[key] = value
		}
	}
	for _, key := range slices.Sorted(maps.Keys(from)) {
		if _, isKept := to[key]; !isKept && !strings.HasSuffix(key, ".throttled.replicas") && !slices.Contains(unknownKeys, key) {
			changes.Delete = append(changes.Delete, key)
		}
	}
	return changes
}

// alter applies changes in one request, or only validates them.
func (c *Cluster) alter(ctx context.Context, topic string, changes Changes, validateOnly bool) error {
	var operations []kadm.AlterConfig
	for key, value := range changes.Set {
		operations = append(operations, kadm.AlterConfig{Op: kadm.SetConfig, Name: key, Value: &value})
	}
	for _, key := range changes.Delete {
		operations = append(operations, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: key})
	}
	request := c.admin.AlterTopicConfigs
	if validateOnly {
		request = c.admin.ValidateAlterTopicConfigs
	}
	altered, err := request(ctx, operations, topic)
	resource, missingErr := altered.On(topic, nil)
	return withMessage(cmp.Or(err, missingErr, resource.Err), resource.ErrMessage)
}

// withMessage adds a broker's explanation to an error, which may be nil.
func withMessage(err error, message string) error {
	if err == nil || message == "" {
		return err
	}
	return explained{err, message}
}

type explained struct {
	error
	message string
}

func (e explained) Error() string { return e.message }
func (e explained) Unwrap() error { return e.error }

// Finish gives each topic that a replay has created its stored settings, in one request. It never alters another topic.
func (c *Cluster) Finish(ctx context.Context, targets []*Target) error {
	return forEach(ctx, targets, func(ctx context.Context, t *Target) error {
		t.IsComplete = !c.isDryRun
		if t.Original.Settings == nil {
			return nil
		}
		s, unknownKeys := t.settings, t.Original.Settings.GetOmittedKeys()
		final := maps.Clone(s.wanted)
		postponed := t.findPostponed(time.Now())
		for _, conflict := range postponed {
			final[conflict.Key] = conflict.Value
		}
		pending := s.changesBetween(s.overrides, final, unknownKeys)
		if s.isUnfinished() {
			var err error
			if !c.isDryRun {
				err = c.alter(ctx, t.Name, pending, false)
			}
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
		t.Configuration.Later = s.changesBetween(final, s.wanted, unknownKeys)
		return nil
	})
}

// describeSettings sets t.Configuration from the topic's current settings.
func (t *Target) describeSettings() {
	s := t.settings
	t.Configuration = &Configuration{Overrides: s.overrides, Rejected: s.rejected, Retention: newRetention(s.current(), t.records(), time.Now())}
}

// findPostponed returns the wanted settings that would delete replayed records. The backup must not restore the accident. With a proven
// retention, only the newest record and the groups' unread records count. A segment.bytes that is too small is postponed too, because
// Kafka also applies it to a new replica.
func (t *Target) findPostponed(now time.Time) []Conflict {
	needed, at := t.records(), now.Add(expiryMargin)
	if t.Original.IsRetentionProven {
		needed, at = t.unread(), now
	}
	// A topic keeps the records without a key that it has. Its cleaner drops them, as the original's would have.
	needed.needsHistory, needed.withoutKey = t.records().needsHistory, 0
	needed.maxBytes = t.records().maxBytes
	return slices.DeleteFunc(findConflicts(t.settings.with(t.settings.wanted), needed, at), func(c Conflict) bool {
		return !slices.Contains([]string{retentionMsKey, retentionBytesKey, cleanupPolicyKey, segmentBytesKey}, c.Key)
	})
}
