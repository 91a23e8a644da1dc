package process

import (
	"os"
	"path/filepath"
	"strconv"
	"syscall"
)

// Prefer raises the priority of this process and of all that it starts later, if permitted. Otherwise daemons that
// monitor each other might take a busy machine for a failure.
func Prefer() {
	const high = -10
	threads, _ := filepath.Glob("/proc/self/task/*") // Only Linux has these.
	for _, thread := range threads {
		if id, err := strconv.Atoi(filepath.Base(thread)); err == nil && os.Geteuid() == 0 {
			_ = syscall.Setpriority(syscall.PRIO_PROCESS, id, high) // The thread may have ended.
		}
	}
}
