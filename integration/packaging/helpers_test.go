//go:build integration

// Package packaging_test tests the release packages, the container images, the demo and the commands in the
// documentation. It builds only into temporary directories, because other suites use bin/ and the jars concurrently.
package packaging_test

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
)

// sharedDist holds the packages for the host architecture. See [packages].
var sharedDist struct {
	sync.Once
	dir     string
	isBuilt bool
}

func TestMain(m *testing.M) {
	m.Run()
	_ = os.RemoveAll(sharedDist.dir)
}

// packages builds the packages on first use and returns their directory.
func packages(t *testing.T) string {
	t.Helper()
	sharedDist.Do(func() {
		var err error
		sharedDist.dir, err = os.MkdirTemp("", "walbridge-dist")
		require.NoError(t, err)
		buildRelease(t, "package", sharedDist.dir, runtime.GOARCH)
		sharedDist.isBuilt = true
	})
	require.True(t, sharedDist.isBuilt, "the package build failed in another test")
	return sharedDist.dir
}

// buildRelease runs tools/package or tools/image.
func buildRelease(t *testing.T, tool, dist string, architectures ...string) {
	t.Helper()
	fixture.Run(t, fixture.RepoPath(t, "tools/"+tool), append([]string{dist}, architectures...)...)
}

// findFile returns the only file in dir that matches the pattern.
func findFile(t *testing.T, dir, pattern string) string {
	t.Helper()
	matches, err := filepath.Glob(filepath.Join(dir, pattern))
	require.NoError(t, err)
	require.Len(t, matches, 1, "%s in %s", pattern, dir)
	return matches[0]
}

// installDeb unpacks the deb into a new root directory and returns that directory.
func installDeb(t *testing.T) string {
	t.Helper()
	root := socketdir.New(t)
	runInRoot(t, root, "apt install ./"+filepath.Base(findFile(t, packages(t), "*.deb")))
	return root
}

var installedPath = regexp.MustCompile(`/(etc|run|srv|usr/share)/walbridge`)

// runInRoot runs a script with Walbridge's absolute paths redirected into root. The stubs in testdata/bin replace the
// commands that would modify the host.
func runInRoot(t *testing.T, root, script string) {
	t.Helper()
	fixture.RequireTools(t, "dpkg-deb", "curl", "java")
	stubs := fixture.RepoPath(t, "integration/packaging/testdata/bin")
	runScript(t, root, installedPath.ReplaceAllString(script, root+"$0"),
		"ROOT="+root, "DIST="+packages(t), "PATH="+stubs+":"+root+"/usr/bin:"+os.Getenv("PATH"))
}

// runScript runs a script with `bash -e` and then kills its background processes.
func runScript(t *testing.T, dir, script string, env ...string) {
	t.Helper()
	ctx := fixture.Deadline(t, 3*time.Minute)
	log, err := os.Create(filepath.Join(t.TempDir(), "output")) // Background processes would keep a pipe open.
	require.NoError(t, err)
	defer log.Close()
	cmd := exec.CommandContext(ctx, "bash", "-exc", script)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, append(os.Environ(), env...), log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	require.NoError(t, cmd.Start())
	err = cmd.Wait()
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	require.NoError(t, err, fixture.ReadFile(t, log.Name()))
}

// readMarkdown returns the contents of the Markdown files at or below the paths, keyed by their path relative to root.
func readMarkdown(t *testing.T, root string, paths ...string) map[string]string {
	t.Helper()
	pages := map[string]string{}
	for _, start := range paths {
		require.NoError(t, fs.WalkDir(os.DirFS(root), start, func(path string, _ fs.DirEntry, err error) error {
			if filepath.Ext(path) == ".md" {
				pages[path] = fixture.ReadFile(t, filepath.Join(root, path))
			}
			return err
		}))
	}
	return pages
}
