package main

// scaleShardsPart measures a replay that hosts share, at the size of KIP-1176's cluster and in virtual time.
func scaleShardsPart(t *trial) []Row {
	const kip = "one of 90 shards for 90 brokers at 30 MB/s, with 7 days of backup, into a cluster that takes 250 MB/s from each"
	const onGCS = "the same if all shards share the documented request rate of one GCS bucket"
	const hour = 3600
	results := runSimulations(t, "^(TestShardOfBusyBrokers|TestShardsReadEachRecordOnce)$", "./command/recovery")
	rows := []Row{
		{Name: "scale.kip_week_replay_h", Unit: "h", Value: results.value("kip_week_replay") / hour, Floor: results.value("kip_week_replay.floor") / hour, Note: kip},
		{Name: "scale.kip_week_replay_h/gcs", Unit: "h", Value: results.value("kip_week_replay/gcs") / hour, Note: onGCS},
		{
			Name: "scale.kip_recent_replay_s", Unit: "s", Value: results.value("kip_recent_replay"), Floor: results.value("kip_recent_replay.floor"),
			Note: kip + "; the last six hours",
		},
		{Name: "scale.kip_recent_replay_s/gcs", Unit: "s", Value: results.value("kip_recent_replay/gcs"), Note: onGCS},
		{Name: "scale.kip_shard_heap_mib", Unit: "MiB", Value: results.value("kip_shard_heap_mib"), Note: "live heap"},
	}
	for i := range rows {
		rows[i].Simulated, rows[i].Extrapolated = true, true
	}
	return append(rows, Row{
		Name: "scale.shard_read_ratio", Unit: "x", Value: results.value("shard_read_ratio"), Floor: 1, Simulated: true,
		Note: "bytes of records that nine shards read, per byte that one replay reads; nine brokers, whose leaders have not changed",
	})
}
