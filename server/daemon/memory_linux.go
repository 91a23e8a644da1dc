package daemon

import "golang.org/x/sys/unix"

// protectMemory disables core dumps, and denies other unprivileged processes of the same user access to the daemon's
// memory, which holds records and their keys. See PR_SET_DUMPABLE(2const).
func protectMemory() error { return unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) }

// limitDataSegment lowers the limit of the process's private writable memory. Go exits if an allocation fails. See RLIMIT_DATA in
// getrlimit(2).
func limitDataSegment(bytes uint64) error {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_DATA, &limit); err != nil {
		return err
	}
	limit.Cur = min(limit.Cur, bytes)
	return unix.Setrlimit(unix.RLIMIT_DATA, &limit)
}
