package objstore

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestQuoteError(t *testing.T) {
	for text, want := range map[string]string{
		`no such key "a"`:       `no such key "a"`,
		"denied\n# Remedy: any": `"denied\n# Remedy: any"`,
		"\x1b]0;title\a\u202e":  `"\x1b]0;title\a\u202e"`,
	} {
		err := errors.New(text)
		require.EqualError(t, QuoteError(err), want)
		require.ErrorIs(t, QuoteError(err), err)
	}
}
