//go:build integration

// Package packaging_test tests the release packages, the container images, the demo and the commands in the
// documentation. It builds only into temporary directories, because other suites use bin/ and the jars concurrently.
package packaging_test

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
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

// buildRelease runs tools/package or tools/image, with the version that the documentation installs.
func buildRelease(t *testing.T, tool, dist string, targets ...string) {
	t.Helper()
	fixture.Run(t, "env", append([]string{"VERSION=" + documentedVersion(t), fixture.RepoPath(t, "tools/"+tool), dist}, targets...)...)
}

func documentedVersion(t *testing.T) string {
	t.Helper()
	versions := findInDocs(t, `walbridge(?:-agent)?[-_:](\d+\.\d+\.\d+)`)
	require.Len(t, versions, 1, "the documentation names several releases")
	return versions[0]
}

// findFile returns the only file in dir that matches the pattern.
func findFile(t *testing.T, dir, pattern string) string {
	t.Helper()
	matches, err := filepath.Glob(filepath.Join(dir, pattern))
	require.NoError(t, err)
	require.Len(t, matches, 1, "%s in %s", pattern, dir)
	return matches[0]
}

// unpackDeb extracts the deb into a new root directory and returns that directory.
func unpackDeb(t *testing.T) string {
	t.Helper()
	fixture.RequireTools(t, "dpkg-deb")
	root := socketdir.New(t)
	fixture.Run(t, "dpkg-deb", "--extract", findFile(t, packages(t), "*.deb"), root)
	return root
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
