package process

import (
	"os"
	"path/filepath"
	"strconv"
	"syscall"
)

// RaisePriority raises the scheduling priority of this process and its future children, if it runs as root. This makes
// heartbeat timeouts less likely on a busy machine.
func RaisePriority() {
	const high = -10
	threads, _ := filepath.Glob("/proc/self/task/*") // Only Linux has these.
	for _, thread := range threads {
		if id, err := strconv.Atoi(filepath.Base(thread)); err == nil && os.Geteuid() == 0 {
			_ = syscall.Setpriority(syscall.PRIO_PROCESS, id, high) // The thread may have exited.
		}
	}
}
