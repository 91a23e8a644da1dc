//go:build integration

package packaging_test

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
)

// TestDaemonTour runs the commands of the guide in one shell. Their output must contain the lines of the guide's text
// blocks, in the same order. In those lines, … stands for any text.
func TestDaemonTour(t *testing.T) {
	_, guide, _ := strings.Cut(readDocs(t)["docs/guides/try-it.md"], "\n## Tour the daemon")
	guide, _, _ = strings.Cut(guide, "\n## ")
	var script string
	for _, block := range shellBlock.FindAllStringSubmatch(guide, -1) {
		script += block[2]
	}
	shell := exec.CommandContext(fixture.Deadline(t, 2*time.Minute), "bash", "-c", script+"wait")
	shell.Dir = newCheckout(t)
	shell.Env = append(os.Environ(), "MAKEFLAGS=--dry-run", "TMPDIR="+socketdir.New(t))
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	shell.Cancel = func() error { return syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) }
	output, err := shell.CombinedOutput()
	require.NoError(t, err, "%s", output)
	t.Log(string(output))

	rest := string(output)
	textBlocks := regexp.MustCompile("(?ms)^```text\n(.*?)^```").FindAllStringSubmatch(guide, -1)
	require.NotEmpty(t, textBlocks)
	for _, block := range textBlocks {
		for line := range strings.Lines(block[1]) {
			pattern := strings.ReplaceAll(regexp.QuoteMeta(strings.TrimSpace(line)), "…", ".*")
			match := regexp.MustCompile(`(?m)^ *` + pattern + `$`).FindStringIndex(rest)
			require.NotNil(t, match, "the guide shows %q, but the remaining output is:\n%s", line, rest)
			rest = rest[match[1]:]
		}
	}
}
