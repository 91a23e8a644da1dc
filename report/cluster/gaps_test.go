package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/internal/shell/shelltest"
)

func TestGroupIDsHaveNoShellSyntax(t *testing.T) {
	for _, id := range shelltest.HostileNames {
		require.NotRegexp(t, "[$`!;&|<>()'\n\r]", listGroups([]string{id}))
	}
}
