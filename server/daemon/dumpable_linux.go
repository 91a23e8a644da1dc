package daemon

import "golang.org/x/sys/unix"

// protectMemory disables core dumps, and denies other unprivileged processes of the same user access to the daemon's
// memory, which holds records and their keys. See PR_SET_DUMPABLE(2const).
func protectMemory() error { return unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) }
