package replay

import (
	"fmt"
	"maps"
	"slices"
)

// The keys of the differences that are not settings in Kafka's sense.
const (
	replicationFactorKey = "replication factor"
	partitionsKey        = "partitions"
)

const tooLongReason = "its value was too long for the backup"

// Difference is a setting in which a target differs from the stored topic, whether it had inherited the value or not.
type Difference struct {
	Key string `json:"key"`
	// Old is empty if the backup lacks the value, and New if the cluster has no such setting.
	Old string `json:"old"`
	New string `json:"new"`
	// Reason is a clause such as "the brokers have another default".
	Reason string `json:"reason"`
}

// findDifferences compares a finished topic with the stored one. A dry run does not know all inherited values, and omits the others.
func (t *Target) findDifferences(isDryRun bool) (differences []Difference) {
	stored := t.Original.Settings
	old := (&settings{inherited: stored.GetDefaults()}).with(stored.GetOverrides())
	config := t.settings.current()
	reasons := map[string]string{}
	for key := range old {
		if _, isKnown := config[key]; isKnown {
			reasons[key] = "the brokers have another default"
		} else if !isDryRun {
			reasons[key] = "this cluster has no such setting"
		}
	}

	for key := range neverDelete {
		if _, isKnown := old[key]; isKnown && t.Original.KeepsRecords {
			reasons[key] = "that topic must keep its records until you delete it"
		}
	}

	const existedReason = "the topic existed before this run"
	config[replicationFactorKey] = fmt.Sprint(t.ReplicationFactor)
	if t.Created != nil {
		config[replicationFactorKey] = fmt.Sprint(t.Created.ReplicationFactor)
	} else if t.Original.IsPartitionCountKnown {
		old[partitionsKey], config[partitionsKey] = fmt.Sprint(t.Original.Partitions), fmt.Sprint(t.Partitions)
		reasons[partitionsKey] = existedReason
	}
	if replicas := stored.GetReplicationFactor(); replicas > 0 {
		old[replicationFactorKey], reasons[replicationFactorKey] = fmt.Sprint(replicas), existedReason
	}

	pending := t.Configuration.Pending
	for _, key := range slices.Concat(slices.Collect(maps.Keys(pending.Set)), pending.Delete) {
		if _, isKnown := old[key]; isKnown {
			reasons[key] = "replay may not alter the topic"
		}
	}
	for key, r := range t.rejected {
		reasons[key] = fmt.Sprintf("the cluster rejects %s: %v", r.value, r.cause)
	}
	for _, key := range stored.GetOmittedKeys() {
		reasons[key] = tooLongReason
	}
	for key := range stored.GetOverrides() {
		if isUnfinished(stored.GetOverrides()) && isTemporary(key) {
			delete(old, key)
			reasons[key] = "an earlier replay had not finished the topic when its backup ended, so that value is unknown"
		}
	}
	for _, conflict := range t.Configuration.Postponed {
		if _, isPending := pending.Set[conflict.Key]; !isPending {
			reasons[conflict.Key] = conflict.Reason
		}
	}

	for _, key := range slices.Sorted(maps.Keys(reasons)) {
		if value, isKnown := old[key]; !isKnown || !isSameValue(key, value, config[key]) {
			differences = append(differences, Difference{Key: key, Old: value, New: config[key], Reason: reasons[key]})
		}
	}
	return differences
}
