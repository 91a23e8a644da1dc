// Package usage marks the errors that invalid arguments or an invalid configuration cause. They have their own exit code.
package usage

import (
	"errors"
	"fmt"
)

type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

// Wrap marks an error, which must not be nil, and keeps its message.
func Wrap(err error) error { return usageError{err} }

// Errorf is like [fmt.Errorf], and marks its result.
func Errorf(format string, args ...any) error { return Wrap(fmt.Errorf(format, args...)) }

// IsError reports whether err is or wraps a marked error.
func IsError(err error) bool {
	_, isMarked := errors.AsType[usageError](err)
	return isMarked
}
