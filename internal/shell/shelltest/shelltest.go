// Package shelltest checks what a shell would execute if an operator pasted a command's output.
package shelltest

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// HostileNames are names that try to execute a command. The long ones also move their payload to the start of a wrapped line.
var HostileNames = []string{
	"reboot", "$(reboot)", "`reboot`", "';reboot;'", `";reboot;"`, "a\nreboot\n", "a\rreboot", `a\`, "a>file", "a&reboot", "!!",
	"$(reboot)" + strings.Repeat("x", 68), strings.Repeat("x", 100) + " reboot",
}

// tracedCommand matches the name of a command in the output of bash -x.
var tracedCommand = regexp.MustCompile(`(?m)^\++ (\S+)`)

// Run runs a script in bash, with a stub for kafka-configs.sh, and returns how often the script called it. The test fails if the
// script is invalid, executes anything else, or creates a file.
func Run(t *testing.T, script string) (calls int) {
	t.Helper()
	const stub = "kafka-configs.sh"
	stubs := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(stubs, stub), []byte("#!/bin/sh\n"), 0o700))

	bash := exec.CommandContext(t.Context(), "bash", "-e", "-x")
	bash.Dir = t.TempDir()
	bash.Env = []string{"PATH=" + stubs}
	bash.Stdin = strings.NewReader(script)
	trace, err := bash.CombinedOutput()
	require.NoError(t, err, "script:\n%s\ntrace:\n%s", script, trace)

	commands := tracedCommand.FindAllStringSubmatch(string(trace), -1)
	for _, command := range commands {
		require.Equal(t, stub, command[1], "script:\n%s", script)
	}
	files, err := os.ReadDir(bash.Dir)
	require.NoError(t, err)
	require.Empty(t, files, "script:\n%s", script)
	return len(commands)
}
