package process

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// CPUTime returns the CPU time of the process and its threads. It uses the kernel's clock for the process, which is
// more precise than the ticks in /proc.
func CPUTime(pid int) (time.Duration, error) {
	const processClock = 2 // clock_getcpuclockid(3)
	var t unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|processClock), &t); err != nil {
		return 0, fmt.Errorf("CPU time of process %d: %w", pid, err)
	}
	return time.Duration(t.Nano()), nil
}

// CPUs describes the CPUs that this process may use. Under taskset or in a cpuset, they are not all of the machine's.
type CPUs struct {
	Count int
	// MeanIdle is the mean time for which a CPU has been idle since boot. Time that a hypervisor withheld is not idle.
	MeanIdle time.Duration
}

// ReadCPUs reads /proc/stat.
func ReadCPUs() (CPUs, error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return CPUs{}, err
	}
	stat, err := proc.Stat()
	if err != nil {
		return CPUs{}, err
	}
	self, err := proc.Self()
	if err != nil {
		return CPUs{}, err
	}
	status, err := self.NewStatus()
	if err != nil {
		return CPUs{}, err
	}
	// A container's /proc/stat may already have only the allowed CPUs, under other numbers.
	allowed := status.CpusAllowedList
	if len(allowed) > 0 && len(allowed) < len(stat.CPU) {
		maps.DeleteFunc(stat.CPU, func(id int64, _ procfs.CPUStat) bool { return !slices.Contains(allowed, uint64(id)) })
	}
	var idleSeconds float64
	for _, cpu := range stat.CPU {
		idleSeconds += cpu.Idle + cpu.Iowait
	}
	idle := time.Duration(idleSeconds * float64(time.Second))
	return CPUs{Count: len(stat.CPU), MeanIdle: idle / time.Duration(len(stat.CPU))}, nil
}
