package oracle

import (
	"strconv"
	"strings"
	"time"
)

// This file lists every exception to the rules, each with its reason. Never add one to make a seed pass.
//
// The drill avoids these cases instead of excusing them, because no backup can get them right:
//
//   - A clone of a stopped original, from a snapshot that is newer than its last pins: nothing in the buckets tells the two apart.
//     Every clone of the drill starts beside its running original, from an older snapshot.
//   - Transactions on a synchronous topic: the guide rules them out, because a commit does not wait for the backup of its markers.
//   - An erasure of the first records of a batch: Kafka's log keeps them too. Only whole writes must be gone.

// propagation is how long two brokers may disagree about a setting or an offset. A state counts for that long after its end.
const propagation = 2 * time.Second

// isYoungGroup reports whether a group is younger than the stored offsets, so that no backup can know it.
func isYoungGroup(reader Reader, stored time.Time) bool {
	return reader.Kind != Job && reader.Commits[0].Time.After(stored.Add(-propagation))
}

// isExpired reports whether the retention of an old version would have deleted a record by now, as it does in the original.
func isExpired(record Record, versions []Version, now time.Time) bool {
	for _, v := range versions {
		retention, err := strconv.ParseInt(v.Settings["retention.ms"], 10, 64)
		deletes := strings.Contains(v.Settings["cleanup.policy"], "delete")
		if err == nil && deletes && retention >= 0 && now.UnixMilli()-record.MinTimestamp > retention {
			return true
		}
	}
	return false
}

// ForgetPromises is for buckets that have lost objects. A record that was only there is gone, even if it was synchronous or verified.
func (t *Topic) ForgetPromises() {
	t.Verified = time.Time{}
	t.wasDamaged = true
	t.hasUnhealedDamage = t.IsDeleted || t.IsDeselected
	for record := range t.Records {
		record.IsSynchronous = false
	}
}

// mayHaveGapInCopy reports whether a table can lack offsets that the buckets hold. A leader heals a table only with a new copy, so not
// its deleted rows, and none heals a deleted or deselected table. A reader joins only one copy with the original batches above it (ADR 21).
// Filling a hole from another upload can bring deleted keys back.
func (r *Recovery) mayHaveGapInCopy(t *Topic) bool {
	return t.WasCompacted() && (t.hasUnhealedDamage || t.wasDamaged && r.IncludesDeleted)
}
