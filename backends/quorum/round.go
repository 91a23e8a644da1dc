package quorum

import (
	"context"
	"errors"
	"slices"

	"github.com/walbridge/walbridge/backends"
)

// round is one request of a writer to its zones: to open the object, or to append a frame. It is guarded by writer.mu.
type round struct {
	kind      opKind          // opOpen, or opWrite of p
	operation string          // "append x"
	ctx       context.Context // the zones see its values
	p         []byte
	crc       uint32

	tally          Tally
	decided        chan struct{} // closed when the verdict is no longer Possible
	ops            []*op         // each zone's operation, nil if none was started
	errs           []error       // each zone's error
	reserveReasons []string      // why a zone is held in reserve
	returned       bool          // the caller has returned
	acked          bool          // success was returned to the caller
}

func newRound(ctx context.Context, kind opKind, operation string, zones, quorum int) *round {
	return &round{
		ctx:            ctx,
		kind:           kind,
		operation:      operation,
		tally:          NewTally(zones, quorum),
		decided:        make(chan struct{}),
		ops:            make([]*op, zones),
		errs:           make([]error, zones),
		reserveReasons: make([]string, zones),
	}
}

// vote counts the vote of zone i; err is nil on success.
func (r *round) vote(i int, err error) {
	before := r.tally.Verdict()
	if !r.tally.Vote(i, err == nil) {
		return
	}
	r.errs[i] = err
	if before == Possible && r.tally.Verdict() != Possible {
		close(r.decided)
	}
}

// needsReserves reports whether the zones contacted so far cannot form a quorum, even if all of them succeed.
func (r *round) needsReserves() bool {
	n := r.tally.Copies()
	for i, o := range r.ops {
		if o != nil && !r.tally.Voted(i) {
			n++
		}
	}
	return n < r.tally.quorum
}

// noQuorumError returns the error if there can be no quorum.
func (r *round) noQuorumError() error {
	f := &failure{operation: r.operation, zones: slices.Clone(r.errs)}
	if count(r.errs, backends.ErrExists) > 0 {
		f.is = append(f.is, backends.ErrExists) // One zone is enough: the name is in use.
	}
	if count(r.errs, backends.ErrClosed) > 0 {
		f.is = append(f.is, backends.ErrClosed) // One zone is enough: a new object may reach a quorum.
	}
	f.is = append(f.is,
		unanimous(r.errs, backends.ErrDenied, backends.ErrThrottled, backends.ErrNotFound, backends.ErrRange)...)
	// If the caller's checksum is right, the bytes were corrupted in transit to a zone.
	if r.kind == opWrite && count(r.errs, backends.ErrChecksum) > 0 && backends.Checksum(r.p) != r.crc {
		f.is = append(f.is, backends.ErrChecksum)
	}
	return f
}

// canceledError returns the error if the caller stopped waiting before the verdict.
func (r *round) canceledError(err error) error {
	return &failure{operation: r.operation, is: []error{err}, zones: append(slices.Clone(r.errs), errors.New("undecided"))}
}
