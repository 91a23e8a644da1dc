//go:build integration

package drill_test

// An ingredient is a part of a history with which the product is known to break a rule. The drill leaves these out, and nothing else.
// To mend a fault, first see it fail with `make drill WITH=NAME`, and then delete its ingredient.
type ingredient string

const (
	lossDuringCopy   ingredient = "loss-during-copy"
	trimmedTable     ingredient = "trimmed-table"
	emptiedLog       ingredient = "emptied-log"
	newTableReplica  ingredient = "new-table-replica"
	policyChange     ingredient = "policy-change"
	synchronousTable ingredient = "synchronous-table"
)

// knownFaults describes what fails with each ingredient.
var knownFaults = map[ingredient]string{
	lossDuringCopy:   "until a new leader's copy is complete, a table lacks its newest records, and no check heals that copy",
	trimmedTable:     "--include-deleted does not return the deleted rows of a table",
	emptiedLog:       "--include-deleted calls the records of a log superseded if that was emptied before an election",
	newTableReplica:  "records are called superseded once a new replica of a cleaned log leads",
	policyChange:     "erase leaves the values from before a topic became compacted",
	synchronousTable: "the acks of a compacted topic do not wait for the backup",
}
