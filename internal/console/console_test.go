package console

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTableReplacesControlCharacters(t *testing.T) {
	var table Table
	table.Add("a\x1bb\nc\u009bd\u202ee\u2028ü")
	var out strings.Builder
	require.NoError(t, table.Print(&out))
	require.Equal(t, "a b c d e ü\n", out.String())
}
