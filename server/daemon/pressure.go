package daemon

import "github.com/prometheus/procfs"

// cpuPressure returns the fraction of the last ten seconds in which a task on the host waited for a CPU. It returns zero
// if the kernel has no pressure stall information (https://docs.kernel.org/accounting/psi.html).
func cpuPressure() float64 {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return 0
	}
	stats, err := proc.PSIStatsForResource("cpu")
	if err != nil || stats.Some == nil {
		return 0
	}
	return stats.Some.Avg10 / 100
}
