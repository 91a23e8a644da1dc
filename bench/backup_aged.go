package main

import "strings"

// agedRows measures a backup that is days or years old, in virtual time.
func agedRows(t *trial) []Row {
	const (
		week       = "three brokers, one topic of 380 MB, S3 Express and an archive"
		tenYears   = "three brokers, one topic of 10 GB, S3 Express and an archive"
		unarchived = "one broker, four writes per second, S3 Express"
	)
	rows := []Row{
		{Name: "backup.gc_dollars_per_month", Unit: "$/month", Note: "requests per broker, on the tenth day, with seven days of retention"},
		{Name: "backup.gc_merging_dollars_per_month", Unit: "$/month", Note: "the same for a broker whose windows merge"},
		{Name: "backup.check_dollars_per_month", Unit: "$/month", Note: "the requests of the daily check, for the broker of backup.gc_dollars_per_month"},
		{Name: "backup.check_requests_per_month", Unit: "requests/month", Note: "the number of those requests, in all buckets"},
		{Name: "backup.gc_heap_mib_per_year", Unit: "MiB", Note: "live heap for one broker's archive of a year of minutes"},
		{Name: "backup.week_restore_seconds", Unit: "s", Note: week},
		{Name: "backup.week_replay_seconds", Unit: "s", Note: week},
		{Name: "backup.unarchived_restore_seconds_per_day", Unit: "s", Note: unarchived},
		{Name: "backup.unarchived_replay_seconds_per_day", Unit: "s", Note: unarchived},
	}
	for _, backup := range []struct{ name, note string }{
		{"backup.ten_years", tenYears},
		{"backup.ten_years_beside_large_topic", tenYears + ", beside eight days of a large topic"},
	} {
		rows = append(rows,
			Row{Name: backup.name + ".verify_s", Unit: "s", Note: backup.note},
			Row{Name: backup.name + ".restore_s", Unit: "s", Note: backup.note},
			Row{Name: backup.name + ".replay_s", Unit: "s", Note: backup.note},
			Row{Name: backup.name + ".restore_heap_mib", Unit: "MiB", Note: backup.note},
			Row{Name: backup.name + ".replay_heap_mib", Unit: "MiB", Note: backup.note},
		)
	}
	results := runSimulations(t, "^(TestSteadyState|TestHeapPerYear|TestWeekOfBackup|TestTenYearsOfBackup)$",
		"./server/gc", "./internal/command/recovery")
	for i, row := range rows {
		rows[i].Simulated = true
		rows[i].Value = results.value(strings.TrimPrefix(row.Name, "backup."))
	}
	return rows
}
