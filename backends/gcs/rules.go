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
	// SoftDeleteRetention is how long deleted objects are retained and billed. With Versions, that is forever.
	SoftDeleteRetention time.Duration
	Versions            bool
}

// Rules returns the rules at the time when the bucket was opened.
func (b *Bucket) Rules() Rules { return b.rules }

func rulesOf(attrs *storage.BucketAttrs, prefix string) Rules {
	r := Rules{Versions: attrs.VersioningEnabled}
	if attrs.SoftDeletePolicy != nil {
		r.SoftDeleteRetention = attrs.SoftDeletePolicy.RetentionDuration
	}
	for _, rule := range attrs.Lifecycle.Rules {
		if c := rule.Condition; rule.Action.Type == storage.DeleteAction && matchesLiveObjects(c) && matchesPrefix(c, prefix) {
			r.Expirations = append(r.Expirations, time.Duration(c.AgeInDays)*24*time.Hour)
		}
	}
	return r
}

// matchesLiveObjects reports whether a rule can apply to objects that were neither deleted nor given a custom time.
func matchesLiveObjects(c storage.LifecycleCondition) bool {
	return c.Liveness != storage.Archived && c.NumNewerVersions == 0 && c.DaysSinceNoncurrentTime == 0 &&
		c.NoncurrentTimeBefore.IsZero() && c.CustomTimeBefore.IsZero() && c.DaysSinceCustomTime == 0
}

// matchesPrefix reports whether a rule can apply to objects in the directory dir.
func matchesPrefix(c storage.LifecycleCondition, dir string) bool {
	overlaps := func(prefix string) bool { return objstore.Overlaps(dir, prefix) }
	return len(c.MatchesPrefix) == 0 || slices.ContainsFunc(c.MatchesPrefix, overlaps)
}
