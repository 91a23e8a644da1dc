package process

import "syscall"

// attr puts the child into its own process group, so that Ctrl-C in the terminal reaches only this process, which can
// then shut its children down cleanly. The kernel kills the child if this process dies.
func attr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
