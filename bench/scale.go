package main

// scaleParts measure the product at the size of KIP-1176's cluster, and with thousands of partitions. Each has a file of its own. Their
// rows are named scale.*, and have a Floor or a Baseline.
var scaleParts = []group{
	{"scale.recovery", scaleRecoveryPart},
	{"scale.shards", scaleShardsPart},
	{"scale.speedup", scaleSpeedupPart},
	{"scale.initial", scaleInitialPart},
	{"scale.fetch", scaleFetchPart},
	{"scale.pins", scalePinsPart},
	{"scale.groups", scaleGroupsPart},
	{"scale.idle", scaleIdlePart},
	{"scale.compacted", scaleCompactedPart},
}
