package release_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// standInSteps log their names, and the step `second` fails while the file `broken` exists.
const standInSteps = `
RELEASE_STEPS += first second third
NIGHTLY_STEPS += long
step-first:
	$(call command-step,echo first >>ran)
step-second:
	$(call command-step,echo second >>ran && ! cat broken)
step-third: ROUNDS = 3
step-third:
	$(call go-step,./pool,TestA TestB/c)
step-long:
	$(call command-step,echo long >>ran)
`

// checkout is a Git repository with the real makefiles, and stand-ins for the steps and their tools.
type checkout struct{ dir string }

func newCheckout(t *testing.T) checkout {
	c := checkout{t.TempDir()}
	for _, path := range []string{"Makefile", "tools/stage", "tools/release/release.mk"} {
		c.write(t, path, readFile(t, path))
	}
	c.write(t, "tools/release/steps.mk", standInSteps)
	c.write(t, "tools/gotest", "#!/bin/sh\necho \"$WALBRIDGE_TIER,$WALBRIDGE_ROUNDS,$WALBRIDGE_RUN\" >>ran\n")
	c.write(t, "source", "original")
	c.write(t, ".gitignore", "/.cache\n/broken\n/ran\n")
	output, err := c.shell(`git init -q && git add . && git -c user.name=a -c user.email=a@example.com commit -qm a &&
		mkdir -p .cache/bin && touch tools/go.mod .cache/bin/{gotestsum,testgate,testselect,testsummary}`)
	require.NoError(t, err, output)
	return c
}

func (c checkout) write(t *testing.T, path, content string) {
	t.Helper()
	path = filepath.Join(c.dir, path)
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(t, os.WriteFile(path, []byte(content), 0o755))
}

func (c checkout) shell(script string) (string, error) {
	cmd := exec.Command("bash", "-c", script)
	cmd.Dir = c.dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	output, err := cmd.CombinedOutput()
	return string(output), err
}

// release runs `make test-release`, checks which steps ran, and returns its output.
func (c checkout) release(t *testing.T, arguments string, wantPass bool, wantSteps ...string) string {
	t.Helper()
	c.write(t, "ran", "")
	output, err := c.shell("make test-release " + arguments)
	require.Equal(t, wantPass, err == nil, output)
	ran, err := os.ReadFile(filepath.Join(c.dir, "ran"))
	require.NoError(t, err)
	require.Equal(t, strings.Join(wantSteps, " "), strings.Join(strings.Fields(string(ran)), " "), output)
	return output
}

func TestReleaseResumes(t *testing.T) {
	const third = "release,3,^TestA$|^TestB$/^c$"
	c := newCheckout(t)

	c.write(t, "broken", "the reason")
	require.Contains(t, c.release(t, "", false, "first", "second", third), "the reason")
	status, err := c.shell("make release-status")
	require.NoError(t, err)
	require.Regexp(t, `first +passed\nsecond +pending\nthird +passed\n$`, status)

	require.NoError(t, os.Remove(filepath.Join(c.dir, "broken")))
	c.release(t, "", true, "second")
	c.release(t, "", true)
	c.release(t, "STEP=first", true, "first")
	c.release(t, "NIGHTLY=1", true, "long")

	// A pass does not count for other code, or for a part of a step.
	c.write(t, "source", "changed")
	c.release(t, "STEP=third 'RUN=TestA$' ROUNDS=5", true, "release,5,TestA$")
	c.release(t, "", true, "first", "second", third)
	c.write(t, "untracked", "new")
	c.release(t, "", true, "first", "second", third)
}

func TestReleaseRejectsInvalidArguments(t *testing.T) {
	c := newCheckout(t)
	require.Contains(t, c.release(t, "STEP=frist", false), "must be one of first second third long")
	require.Contains(t, c.release(t, "RUN=TestA", false), "RUN requires STEP")
	require.Contains(t, c.release(t, "STEP=first RUN=TestA", false), "do not apply to the step first")
}
