package process

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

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

// CompilerTime returns the part of CPUTime that a JVM's compiler threads have used.
func CompilerTime(pid int) (time.Duration, error) {
	tasks := fmt.Sprintf("/proc/%d/task", pid)
	threads, err := os.ReadDir(tasks)
	if err != nil {
		return 0, err
	}
	var total time.Duration
	for _, thread := range threads {
		name, err := os.ReadFile(filepath.Join(tasks, thread.Name(), "comm"))
		if err != nil || !strings.Contains(string(name), " Compiler") {
			continue // The thread may have exited.
		}
		stat, err := os.ReadFile(filepath.Join(tasks, thread.Name(), "schedstat"))
		if err != nil {
			return 0, err
		}
		var onCPU time.Duration
		if _, err := fmt.Sscan(string(stat), &onCPU); err != nil {
			return 0, fmt.Errorf("%s/%s/schedstat: %w", tasks, thread.Name(), err)
		}
		total += onCPU
	}
	return total, nil
}
