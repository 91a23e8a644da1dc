package backends

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCheckName(t *testing.T) {
	for name, ok := range map[string]bool{
		"a": true,
		"5L6g3nShT-eMCtK--X86sw/1/0000000001/20260102T0304/01ARZ3NDEKTSV4RRFFQ69G5FAV": true,
		"-x/_y":                  true,
		"a.b":                    true,
		strings.Repeat("a", 512): true,
		"":                       false,
		"/a":                     false,
		"a/":                     false,
		"a//b":                   false,
		"..":                     false,
		"a/../b":                 false,
		"a/.tmp":                 false,
		"a b":                    false,
		"a\x00":                  false,
		"a\\b":                   false,
		"é":                      false,
		strings.Repeat("a", 513): false,
	} {
		if ok {
			require.NoError(t, CheckName(name))
		} else {
			require.ErrorIs(t, CheckName(name), ErrName, "%q", name)
		}
	}
	require.NoError(t, CheckDir(""), "the whole bucket")
}
