package integration_test

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
)

// buildDemo builds the demo, once for all tests.
var buildDemo = sync.OnceValues(func() (string, error) {
	root, err := artifact.Root()
	if err != nil {
		return "", err
	}
	path := filepath.Join(root, "bin", "demo")
	if out, err := exec.Command("go", "build", "-o", path, "./demo").CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the demo: %w\n%s", err, out)
	}
	return path, nil
})

// run is what a demo printed last, and its exit status.
type run struct {
	lastLine string
	status   int
	output   string
}

// runDemo runs the demo. interruptAt, if set, is what the output contains when it gets a SIGINT.
func runDemo(t *testing.T, interruptAt string, args ...string) run {
	t.Helper()
	if testing.Short() {
		t.Skip("runs a real broker")
	}
	path, err := buildDemo()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, args...)
	out := &watched{until: interruptAt, then: func() { _ = cmd.Process.Signal(os.Interrupt) }}
	cmd.Stdout, cmd.Stderr = out, out
	var exit *exec.ExitError
	if err := cmd.Run(); err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	output := out.all.String()
	t.Log(output)
	lines := strings.Split(strings.TrimSuffix(output, "\n"), "\n")
	return run{lastLine: lines[len(lines)-1], status: cmd.ProcessState.ExitCode(), output: output}
}

// watched collects an output and calls then once it contains until.
type watched struct {
	all   bytes.Buffer
	until string
	then  func()
}

func (w *watched) Write(p []byte) (int, error) {
	w.all.Write(p)
	if w.until != "" && bytes.Contains(w.all.Bytes(), []byte(w.until)) {
		w.until = ""
		w.then()
	}
	return len(p), nil
}

func (r run) check(t *testing.T, status int, lastLine string) {
	t.Helper()
	if r.status != status {
		t.Errorf("exit status %d, want %d", r.status, status)
	}
	if !regexp.MustCompile("^" + lastLine + "$").MatchString(r.lastLine) {
		t.Errorf("last line %q, want %q", r.lastLine, lastLine)
	}
}

// theDemo is the demo, once for all tests, with phases that are shorter than those of `make demo`. It leaves .cache/demo.
var theDemo struct {
	sync.Once
	run
}

func runTheDemo(t *testing.T) run {
	t.Helper()
	if testing.Short() {
		t.Skip("runs real brokers")
	}
	theDemo.Do(func() { theDemo.run = runDemo(t, "", "-phase", "10s") })
	return theDemo.run
}

// Most of the traffic between zones is gone once followers replicate through the store, also while it loses a zone.
func TestDemo(t *testing.T) {
	r := runTheDemo(t)
	r.check(t, 0, `demo: (ok|low saving \(see above\)) records=\d{4,} cross_zone_before=\d+\.\d\dMB/s cross_zone_after=\d+\.\d\dMB/s saved=[5-9]\d\.\d% lost=0`)
	for _, want := range []string{`clicks: relayed`, `orders: direct`, `Walbridge on +[\d.]+ MB/s( +[\d.]+ / \d+ ms){3}`} {
		if !regexp.MustCompile(want).MatchString(r.output) {
			t.Errorf("the output does not match %q", want)
		}
	}
	root, err := artifact.Root()
	if err != nil {
		t.Fatal(err)
	}
	chart, err := os.ReadFile(filepath.Join(root, ".cache", "demo", "demo.svg"))
	if err != nil {
		t.Fatal(err)
	}
	if err := xml.Unmarshal(chart, new(struct{})); err != nil {
		t.Errorf("demo.svg: %v", err)
	}
}

// Ctrl-C ends the demo, and everything that it has started.
func TestDemoInterrupted(t *testing.T) {
	dir := socketdir.New(t)
	r := runDemo(t, "three stock Kafka", "-work-dir", dir)
	r.check(t, 1, "demo: failed: interrupted")
	commands, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	for _, command := range commands {
		// One that is gone by now is no error.
		if line, _ := os.ReadFile(command); bytes.Contains(line, []byte(dir)) {
			t.Errorf("%s still runs", bytes.ReplaceAll(line, []byte{0}, []byte(" ")))
		}
	}
}

// What fails while the demo starts ends in one clear error, with the log's path and what it says.
func TestDemoThatCannotStart(t *testing.T) {
	t.Setenv("JAVA_TOOL_OPTIONS", "-XX:NoSuchFlag")
	dir := socketdir.New(t)
	r := runDemo(t, "", "-work-dir", dir)
	r.check(t, 1, "demo: failed: format of broker [123] ended: .*/broker.log: see above")
	for _, want := range []string{"Unrecognized VM option 'NoSuchFlag'", "log: " + dir} {
		if !strings.Contains(r.output, want) {
			t.Errorf("the output lacks %q", want)
		}
	}
	if strings.Contains(r.output, "goroutine ") {
		t.Error("it panicked")
	}
}

// What is missing is named, with the command that brings it, before anything starts.
func TestDemoNamesWhatIsMissing(t *testing.T) {
	if testing.Short() {
		t.Skip("builds the demo")
	}
	if _, err := buildDemo(); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", t.TempDir())
	r := runDemo(t, "", "-work-dir", t.TempDir())
	r.check(t, 1, "demo: failed: java is missing; run: apt-get install .*")
}

// A directory with somebody else's files is not emptied.
func TestDemoKeepsOffAForeignDirectory(t *testing.T) {
	dir := t.TempDir()
	precious := filepath.Join(dir, "precious")
	if err := os.WriteFile(precious, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	runDemo(t, "", "-work-dir", dir).check(t, 1, "demo: failed: work directory: .* is not empty.*")
	if _, err := os.Stat(precious); err != nil {
		t.Error(err)
	}
}
