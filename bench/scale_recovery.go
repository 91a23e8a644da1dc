package main

// scaleRecoveryPart measures the recovery commands in virtual time.
func scaleRecoveryPart(t *trial) []Row {
	results := runSimulations(t, "^TestManyPartitions$", "./internal/command/recovery")
	return []Row{{
		Name: "scale.restore_read_ratio", Unit: "bytes read per byte", Value: results.value("restore_read_ratio"), Floor: 1, Simulated: true,
		Note: "80 MB in 4,000 partitions, without an archive",
	}}
}
