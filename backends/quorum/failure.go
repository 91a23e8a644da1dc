package quorum

import (
	"errors"
	"strings"
)

// failure is the error of an operation that failed in too many zones. Its text includes every zone's error, but
// errors.Is matches only quorum-level outcomes: an object missing from one zone is not ErrNotFound, and one zone's
// timeout is not the caller's deadline.
type failure struct {
	operation string  // "append x"
	is        []error // errors that hold for the quorum
	zones     []error // each zone's error, nil if it succeeded
}

func (f *failure) Error() string {
	var b strings.Builder
	b.WriteString("quorum: " + f.operation)
	for _, err := range f.is {
		b.WriteString(": " + err.Error())
	}
	if len(f.is) == 0 {
		b.WriteString(": unavailable")
	}
	var zoneErrors []string
	for _, err := range f.zones {
		if err != nil {
			zoneErrors = append(zoneErrors, err.Error())
		}
	}
	if len(zoneErrors) > 0 {
		b.WriteString(" (" + strings.Join(zoneErrors, "; ") + ")")
	}
	return b.String()
}

func (f *failure) Unwrap() []error { return f.is }

// count returns how many of errs match target. With a nil target, it counts the successes.
func count(errs []error, target error) int {
	n := 0
	for _, err := range errs {
		if errors.Is(err, target) {
			n++
		}
	}
	return n
}

// unanimous returns each sentinel that matches all failures in errs. It ignores nil errors, and returns nothing if
// there is no failure.
func unanimous(errs []error, sentinels ...error) (is []error) {
	failures := len(errs) - count(errs, nil)
	for _, sentinel := range sentinels {
		if failures > 0 && count(errs, sentinel) == failures {
			is = append(is, sentinel)
		}
	}
	return is
}
