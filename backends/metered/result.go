package metered

import (
	"context"
	"errors"

	"github.com/walbridge/walbridge/backends"
)

// results maps errors to values of the label result. The first match wins.
var results = []struct {
	err    error
	result string
}{
	{backends.ErrExists, "exists"},
	{backends.ErrNotFound, "not_found"},
	{backends.ErrRange, "range"},
	{backends.ErrChecksum, "checksum"},
	{backends.ErrThrottled, "throttled"},
	{backends.ErrDenied, "denied"},
	{context.Canceled, "canceled"},
}

// result returns the label for err. An error of the store takes precedence over the deadline that ended the call.
func result(err error) string {
	if err == nil {
		return "ok"
	}
	for _, r := range results {
		if errors.Is(err, r.err) {
			return r.result
		}
	}
	var timeout interface{ Timeout() bool }
	if errors.As(err, &timeout) && timeout.Timeout() {
		return "timeout" // of a context, a socket, or a client's own deadline
	}
	return "error"
}
