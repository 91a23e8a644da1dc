package objstore

import (
	"strconv"
	"strings"
	"unicode"
)

// QuoteError returns an error that wraps err. Its text is quoted if it has a line break or another control character, because a
// store's response can choose that text, which ends up in terminals and logs.
func QuoteError(err error) error {
	if !strings.ContainsFunc(err.Error(), func(r rune) bool { return !unicode.IsPrint(r) }) {
		return err
	}
	return quotedError{err}
}

type quotedError struct{ error }

func (e quotedError) Error() string { return strconv.Quote(e.error.Error()) }

func (e quotedError) Unwrap() error { return e.error }
