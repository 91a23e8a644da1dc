package gcs

import (
	"slices"
	"time"

	"cloud.google.com/go/storage"

	"github.com/walbridge/walbridge/backends/internal/objstore"
)

// Rules are the bucket's settings that delete or keep objects.
type Rules struct {
	// Expirations are the ages at which lifecycle rules delete objects under the prefix.
	Expirations []time.Duration
	// SoftDeleteRetention is how long deleted objects are retained and billed.
	SoftDeleteRetention time.Duration
	// Versions is set if object versioning is enabled. Deleted objects are then retained and billed indefinitely.
	Versions bool
}

// Rules returns the rules at the time when the bucket was opened.
func (b *Bucket) Rules() Rules { return b.rules }

func rulesOf(attrs *storage.BucketAttrs, prefix string) Rules {
	rules := Rules{Versions: attrs.VersioningEnabled}
	if attrs.SoftDeletePolicy != nil {
		rules.SoftDeleteRetention = attrs.SoftDeletePolicy.RetentionDuration
	}
	for _, rule := range attrs.Lifecycle.Rules {
		isDelete := rule.Action.Type == storage.DeleteAction
		if isDelete && matchesLiveObjects(rule.Condition) && matchesPrefix(rule.Condition, prefix) {
			age := time.Duration(rule.Condition.AgeInDays) * 24 * time.Hour
			rules.Expirations = append(rules.Expirations, age)
		}
	}
	return rules
}

// matchesLiveObjects reports whether a rule can apply to objects that were neither deleted nor given a custom time.
func matchesLiveObjects(c storage.LifecycleCondition) bool {
	needsOldVersion := c.Liveness == storage.Archived || c.NumNewerVersions != 0 ||
		c.DaysSinceNoncurrentTime != 0 || !c.NoncurrentTimeBefore.IsZero()
	needsCustomTime := !c.CustomTimeBefore.IsZero() || c.DaysSinceCustomTime != 0
	return !needsOldVersion && !needsCustomTime
}

// matchesPrefix reports whether a rule can apply to objects in the directory dir.
func matchesPrefix(c storage.LifecycleCondition, dir string) bool {
	overlaps := func(prefix string) bool { return objstore.Overlaps(dir, prefix) }
	return len(c.MatchesPrefix) == 0 || slices.ContainsFunc(c.MatchesPrefix, overlaps)
}
