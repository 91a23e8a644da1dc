package artifact_test

import (
	"os/exec"
	"testing"

	"github.com/walbridge/walbridge/integration/harness/artifact"
)

// The documentation tests run `make agent` while other tests' brokers use the jars, so it must be a no-op.
func TestJarsAreUpToDate(t *testing.T) {
	root, err := artifact.Root()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := artifact.AgentJar(); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "make", "--question", "agent")
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("make agent would build the jars again, run it first: %v\n%s", err, out)
	}
}
