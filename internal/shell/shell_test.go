package shell_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/internal/shell"
	"github.com/walbridge/walbridge/internal/shell/shelltest"
)

func TestHostileNamesExecuteNothing(t *testing.T) {
	for _, name := range shelltest.HostileNames {
		script := shell.Comment(name) + "\nkafka-configs.sh " + shell.Quote(name) + "\n"
		require.Equal(t, 1, shelltest.Run(t, script), name)
	}
}
