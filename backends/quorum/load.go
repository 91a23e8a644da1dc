package quorum

// load counts a zone's operations in progress. It is an immutable value.
type load struct {
	ops            int   // operations in progress
	stragglers     int   // those whose callers have returned
	stragglerBytes int64 // bytes held by stragglers
	stuck          int   // operations that timed out and are still running
}

// loadLimit limits a load.
type loadLimit struct {
	ops            int
	stragglerBytes int64
}

// admits reports whether the zone may start another operation.
func (l load) admits(limit loadLimit) bool { return l.ops < limit.ops }

// holds reports whether the zone may hold n more bytes for stragglers.
func (l load) holds(n int64, limit loadLimit) bool { return l.stragglerBytes+n <= limit.stragglerBytes }

// begin returns l with one more operation.
func (l load) begin() load {
	l.ops++
	return l
}

// detach returns l after the caller of an operation with n bytes has returned.
func (l load) detach(n int64) load {
	l.stragglers++
	l.stragglerBytes += n
	return l
}

// markStuck returns l after an operation has timed out.
func (l load) markStuck() load {
	l.stuck++
	return l
}

// end returns l after an operation with n bytes has ended, given whether it was a straggler and stuck.
func (l load) end(n int64, late, stuck bool) load {
	l.ops--
	if late {
		l.stragglers--
		l.stragglerBytes -= n
	}
	if stuck {
		l.stuck--
	}
	return l
}
