package main

import (
	"cmp"
	"fmt"
	"slices"
)

// scaleRecoveryPart measures the recovery commands in virtual time, on windows that the real compactor has written.
func scaleRecoveryPart(t *trial) (rows []Row) {
	const (
		three = "3 brokers at 30 MB/s for 8 days"
		kip   = "90 brokers at 30 MB/s for 7 days"
	)
	results := runSimulations(t, "^(TestBusyBrokers|TestManyPartitions)$", "./command/recovery")
	times := map[string]string{
		"small_replay_s":     three + ", 100 partitions each; a topic of 830 MB",
		"small_restore_s":    "one broker of scale.small_replay_s",
		"kip_small_replay_s": kip + "; a topic of 3 GB on 12 brokers",
		"kip_tb_replay_s":    kip + "; a topic of 1 TB on all brokers, into a cluster that takes 250 MB/s",
		"kip_verify_s":       kip + ", 100 partitions each",
	}
	if !quick {
		times["small_replay_s/1_partition"] = three + ", 1 partition each"
		times["small_replay_s/1000_partitions"] = three + ", 1,000 partitions each"
		times["small_replay_s/10000_partitions"] = three + ", 10,000 partitions each"
		for _, name := range []string{"small_replay_s", "small_restore_s"} {
			name += "/without_archive"
			rows = append(rows, Row{Name: name, Unit: "s", Value: results.value(name), Note: "the same with all windows on S3 Express"})
		}
	}
	for name, note := range times {
		rows = append(rows, Row{Name: name, Unit: "s", Value: results.value(name), Floor: results.value(name + ".floor"), Note: note})
	}
	rows = append(rows, Row{Name: "kip_verify_heap_mib", Unit: "MiB", Value: results.value("kip_verify_s.heap_mib"), Note: "live heap"})
	for i := range rows {
		rows[i].Extrapolated = true
	}

	for suffix, partitions := range map[string]string{"/1_partition": "1 partition", "": "4,000 partitions", "/10000_partitions": "10,000 partitions"} {
		name := "restore_read_ratio" + suffix
		rows = append(rows, Row{
			Name: name, Unit: "x", Value: results.value(name), Floor: 1,
			Note: fmt.Sprintf("bytes read per byte written by restore or export; 80 MB in %s, without an archive", partitions),
		})
	}
	for i := range rows {
		rows[i].Name, rows[i].Simulated = "scale."+rows[i].Name, true
	}
	slices.SortFunc(rows, func(a, b Row) int { return cmp.Compare(a.Name, b.Name) })
	return rows
}
