package daemon

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// kernelTimerSlack is the default of Linux; see PR_SET_TIMERSLACK(2const).
	kernelTimerSlack = 50 * time.Microsecond
	timerSlack       = time.Millisecond
)

// raiseTimerSlack lets the kernel delay this process's timers by up to timerSlack. Otherwise the Go runtime's monitor thread
// wakes every 70 µs while a request is running. It keeps a value that the operator has set, for example with
// TimerSlackNSec in a systemd unit.
func raiseTimerSlack() {
	current, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil || time.Duration(current) != kernelTimerSlack {
		return
	}
	// This fails in a build with cgo, which only costs CPU time. New threads inherit the value.
	_, _, _ = syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack.Nanoseconds()), 0)
}
