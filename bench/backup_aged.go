package main

import "strings"

// backupGCPart measures GC on a backup that is days old, in virtual time.
func backupGCPart(t *trial) []Row {
	rows := []Row{
		{Name: "backup.gc_dollars_per_month", Unit: "$/month", Note: "requests per broker, on the tenth day, with seven days of retention"},
		{Name: "backup.gc_merging_dollars_per_month", Unit: "$/month", Note: "the same for a broker whose windows merge"},
		{Name: "backup.check_dollars_per_month", Unit: "$/month", Note: "the requests of the daily check, for the broker of backup.gc_dollars_per_month"},
		{Name: "backup.check_requests_per_month", Unit: "requests/month", Note: "the number of those requests, in all buckets"},
		{Name: "backup.gc_heap_mib_per_year", Unit: "MiB", Note: "live heap for one broker's archive of a year of minutes"},
	}
	return withAttributes(rows, runSimulations(t, "^(TestSteadyState|TestHeapPerYear)$", "./server/backup/gc"))
}

// backupYearsPart measures the recovery of a topic that has been backed up for ten years, in virtual time.
func backupYearsPart(t *trial) (rows []Row) {
	const tenYears = "three brokers, one topic of 10 GB, S3 Express and an archive"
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
	return withAttributes(rows, runSimulations(t, "^TestTenYearsOfBackup$", "./command/recovery"))
}

// withAttributes gives each row the value of the attribute with its name.
func withAttributes(rows []Row, results attributes) []Row {
	for i, row := range rows {
		rows[i].Simulated = true
		rows[i].Value = results.value(strings.TrimPrefix(row.Name, "backup."))
	}
	return rows
}
