package replay

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// rejection is a stored value that the cluster does not accept.
type rejection struct {
	value string
	cause error
}

// keepEverything stands in for settings that the backup lacks. Even the oldest record can be current, for example in a table.
var keepEverything = &framev1.TopicSettings{
	Overrides: map[string]string{retentionMsKey: "-1"}, Defaults: map[string]string{retentionBytesKey: "-1"},
}

// neverDelete has the overrides with which a topic keeps its records, even if the brokers' defaults change.
var neverDelete = map[string]string{cleanupPolicyKey: "delete", retentionMsKey: "-1", retentionBytesKey: "-1"}

// stored returns the settings that the target should get.
func (o Original) stored() *framev1.TopicSettings {
	if o.KeepsRecords {
		overrides := (&settings{inherited: o.Settings.GetOverrides()}).with(neverDelete)
		return &framev1.TopicSettings{Overrides: overrides, Defaults: o.Settings.GetDefaults()}
	}
	if o.Settings == nil {
		return keepEverything
	}
	if isUnfinished(o.Settings.GetOverrides()) { // With the markers, the target would stay unfinished too.
		overrides := maps.Clone(o.Settings.GetOverrides())
		maps.DeleteFunc(overrides, func(_, value string) bool { return value == unfinishedMarker })
		overrides[retentionMsKey] = "-1"
		return &framev1.TopicSettings{Overrides: overrides, Defaults: o.Settings.GetDefaults()}
	}
	return o.Settings
}

// needsOverride reports whether a value that the original topic inherited becomes an override (ADR 25). A lower retention that is not
// proven may be an accident of the old brokers, and would outlast its repair as an override on every topic.
func (o Original) needsOverride(key, old string, inherited map[string]string) bool {
	value, isKnown := inherited[key]
	switch {
	case key != cleanupPolicyKey && !isRetention(key), isKnown && isSameValue(key, old, value):
		return false
	case !isKnown, key == cleanupPolicyKey, o.IsRetentionProven:
		return true
	}
	oldLimit, limit := limitOf(map[string]string{key: old}, key), limitOf(inherited, key)
	return limit != unlimited && (oldLimit == unlimited || oldLimit > limit)
}

// chooseWanted sets the overrides that the finished topic should have. validate asks the cluster about a set of overrides.
func (t *Target) chooseWanted(validate func(map[string]string) error) error {
	s, stored := t.settings, t.Original.stored()
	wanted := map[string]string{}
	for key, value := range s.overrides {
		if t.keepsOverride(key, value) {
			wanted[key] = value
		}
	}
	for key, old := range stored.GetDefaults() {
		if t.Original.needsOverride(key, old, s.inherited) {
			wanted[key] = old
		}
	}
	if old, isKnown := stored.GetDefaults()[segmentBytesKey]; isKnown && t.needsOldSegmentBytes(old) {
		wanted[segmentBytesKey] = old
	}
	maps.Copy(wanted, stored.GetOverrides())
	for key := range t.rejected {
		delete(wanted, key)
	}
	accepted, rejected, err := findAccepted(wanted, validate)
	if err != nil {
		return fmt.Errorf("validate the settings of topic %s: %w", t.Name, err)
	}
	s.wanted = accepted
	maps.Copy(t.rejected, rejected)

	// Without such an override, the topic would get an unknown value, which could delete its records.
	for key := range brokerKeys {
		if _, isKnown := s.with(s.wanted)[key]; isKnown {
			continue
		}
		if value, isSet := s.overrides[key]; value == unfinishedMarker {
			s.wanted[key] = "-1"
		} else if isSet {
			s.wanted[key] = value
		}
	}
	return nil
}

// needsOldSegmentBytes reports whether the brokers have another segment.bytes than the old one, and one that is too small for a record.
func (t *Target) needsOldSegmentBytes(old string) bool {
	inherited := t.settings.inherited
	limit := limitOf(inherited, segmentBytesKey)
	return limit != unlimited && limit < t.records().batchBytes() && !isSameValue(segmentBytesKey, old, inherited[segmentBytesKey])
}

// isOld reports whether a configuration is known to have the value of a setting that the original topic had.
func (o Original) isOld(config map[string]string, key string) bool {
	old, wasKnown := (&settings{inherited: o.stored().GetDefaults()}).with(o.stored().GetOverrides())[key]
	value, isKnown := config[key]
	return wasKnown && isKnown && isSameValue(key, old, value)
}

// keepsOverride reports whether an override of the existing topic stays, unless the stored settings have another value.
func (t *Target) keepsOverride(key, value string) bool {
	if strings.HasSuffix(key, ".throttled.replicas") { // It belongs to a reassignment.
		return true
	}
	if t.isOwn() {
		return false
	}
	if old, wasInherited := t.Original.stored().GetDefaults()[key]; wasInherited {
		return isSameValue(key, old, value)
	}
	return t.Original.Settings == nil || slices.Contains(t.Original.Settings.GetOmittedKeys(), key)
}

// findAccepted divides overrides into those that validate accepts together, and the others.
func findAccepted(overrides map[string]string, validate func(map[string]string) error) (map[string]string, map[string]rejection, error) {
	if err := validate(overrides); !isRejection(err) {
		return overrides, nil, err
	}
	// One setting can depend on another, so the rejected ones are tried until no more are accepted.
	accepted, rejected := map[string]string{}, map[string]rejection{}
	for count := -1; count < len(accepted); {
		count = len(accepted)
		for _, key := range slices.Sorted(maps.Keys(overrides)) {
			if _, isAccepted := accepted[key]; isAccepted {
				continue
			}
			accepted[key] = overrides[key]
			delete(rejected, key)
			if err := validate(accepted); isRejection(err) {
				delete(accepted, key)
				rejected[key] = rejection{value: overrides[key], cause: err}
			} else if err != nil {
				return nil, nil, err
			}
		}
	}
	return accepted, rejected, nil
}
