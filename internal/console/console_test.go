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

func TestLimitKeepsContinuationsWithTheirRow(t *testing.T) {
	table := Table{Limit: 1}
	table.Add("a", "cause")
	table.AddContinuation("first")
	table.AddContinuation("second")
	table.Add("b", "cause")
	table.AddContinuation("hidden")
	var out strings.Builder
	require.NoError(t, table.Print(&out))
	require.Equal(t, "a  cause\n   first\n   second\nand 1 more; see --output json\n", out.String())
}
