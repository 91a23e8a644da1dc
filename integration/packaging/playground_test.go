//go:build integration && release

package packaging_test

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
)

// TestPlayground starts the playground as an unprivileged user, pastes the commands that it prints, and presses Ctrl-C.
func TestPlayground(t *testing.T) {
	home := socketdir.New(t)
	require.NoError(t, os.Chmod(home, 0o777))
	demo := filepath.Join(home, "demo")
	fixture.Run(t, "go", "build", "-o", demo, "../demo")
	command := func(name string, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(fixture.Deadline(t, 10*time.Minute), name, args...)
		cmd.Env = append(os.Environ(), "HOME="+home, "TMPDIR="+home)
		if os.Getuid() == 0 {
			const nobody = 65534
			cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		}
		return cmd
	}

	playground := command(demo, "-playground")
	stdout, err := playground.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, playground.Start())
	var welcome string
	for lines := bufio.NewScanner(stdout); !strings.Contains(welcome, "is ready") && lines.Scan(); {
		welcome += lines.Text() + "\n"
	}
	t.Log(welcome)
	printed := regexp.MustCompile(`(?s)\n(\. .*\n)The playground is ready`).FindStringSubmatch(welcome)
	require.NotNil(t, printed, "the playground has printed no commands")
	require.FileExists(t, regexp.MustCompile(`(?m)^config +(.*), and`).FindStringSubmatch(welcome)[1])

	paste := func(script string) string {
		output, _ := command("bash", "-c", script).CombinedOutput() // status exits with 1 during the failures.
		t.Log(string(output))
		return string(output)
	}
	paragraphs := strings.Split(strings.TrimSpace(printed[1]), "\n\n")
	environment := paragraphs[0] + "\n"
	status := environment + `walbridge status --cluster --bootstrap-server "$BOOTSTRAP_SERVER"`
	awaitRelay := func() {
		fixture.Eventually(t, "the relay works", func(context.Context) error {
			output, _ := command("bash", "-c", status).CombinedOutput()
			return fixture.ErrorUnless(regexp.MustCompile(`(?m)^verdict +working`).Match(output), "%s", output)
		})
	}
	awaitRelay()
	wanted := []string{
		`^(buckets/zone-[abc]/.*\n){2,3}$`,
		`^hello from the playground\n$`,
		`(?s)^(buckets/zone-[bc]/[^\n]*\n){2}verdict .*unavailable bucket in zone-a\n.*2 of 3 are available.*pre-warmed writers`,
		`^$`,
		`broker 2`,
		`Cross-AZ traffic costs`,
		`(?m)^notes( \(deleted\))? +1 `,
		`(?s)Created topic notes .*Replayed 2 records to notes.*\nhello from the playground\n`,
	}
	require.Len(t, paragraphs[1:], len(wanted))
	var output string
	for i, paragraph := range paragraphs[1:] {
		output = paste(environment + paragraph)
		require.Regexp(t, wanted[i], output, paragraph)
	}
	require.NotContains(t, output, "WARNING")
	awaitRelay()
	consume := `kafka-console-consumer.sh --bootstrap-server "$BOOTSTRAP_SERVER" --topic notes --from-beginning --max-messages 2`
	require.Contains(t, paste(environment+consume), "hello from the playground\ntwo of three\n")
	require.Contains(t, paste(environment+`kafka-topics.sh --bootstrap-server "$BOOTSTRAP_SERVER" --list`), "notes\n")
	describe := `kafka-configs.sh --bootstrap-server "$BOOTSTRAP_SERVER" --entity-type brokers --entity-default --describe`
	require.Contains(t, paste(environment+describe), "walbridge.backup.sync.topics=notes")
	reset := `echo notes,0,1 >readers.csv
kafka-consumer-groups.sh --bootstrap-server "$BOOTSTRAP_SERVER" --group readers --reset-offsets --from-file readers.csv --execute`
	require.Regexp(t, `readers +notes +0 +1`, paste(environment+reset))

	require.NoError(t, playground.Process.Signal(os.Interrupt))
	require.NoError(t, playground.Wait())
	commandLines, err := filepath.Glob("/proc/[0-9]*/cmdline")
	require.NoError(t, err)
	for _, path := range commandLines {
		commandLine, _ := os.ReadFile(path) // The process may have exited.
		require.NotContains(t, string(commandLine), home)
	}
	leftovers, err := filepath.Glob(filepath.Join(home, "walbridge-*"))
	require.NoError(t, err)
	require.Empty(t, leftovers)
}
