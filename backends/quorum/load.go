package quorum

// load counts a zone's operations in progress. It is an immutable value.
type load struct {
	ops       int   // operations in progress
	late      int   // those whose callers have returned
	lateBytes int64 // bytes held by late operations
	stuck     int   // operations that timed out and are still running
}

// loadLimit limits a load.
type loadLimit struct {
	ops       int
	lateBytes int64
}

// admits reports whether the zone may start another operation.
func (l load) admits(limit loadLimit) bool { return l.ops < limit.ops }

// holds reports whether the zone may hold n more bytes for stragglers.
func (l load) holds(n int64, limit loadLimit) bool { return l.lateBytes+n <= limit.lateBytes }

// begin returns l with one more operation.
func (l load) begin() load {
	l.ops++
	return l
}

// leave returns l after the caller of an operation with n bytes has returned.
func (l load) leave(n int64) load {
	l.late++
	l.lateBytes += n
	return l
}

// stick returns l after an operation has timed out.
func (l load) stick() load {
	l.stuck++
	return l
}

// end returns l after an operation with n bytes has ended, given whether it was a straggler and stuck.
func (l load) end(n int64, late, stuck bool) load {
	l.ops--
	if late {
		l.late--
		l.lateBytes -= n
	}
	if stuck {
		l.stuck--
	}
	return l
}
