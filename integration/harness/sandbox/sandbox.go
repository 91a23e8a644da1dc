// Package sandbox runs a program, such as systemd, as PID 1 of a disposable Debian system. A sandbox has its own mounts,
// processes, host name, network (loopback only) and cgroups, which are children of the caller's. It protects the host from
// accidental changes, but is not a security boundary. It requires Linux and root.
package sandbox

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
)

const (
	startTimeout  = time.Minute
	scriptTimeout = 5 * time.Minute
)

// confine prefixes every command. It resets the environment, and drops the capabilities that no namespace restricts.
var confine = []string{
	"env", "-i", "container=sandbox", "HOME=/root", "PATH=/shared/bin:/usr/sbin:/usr/bin", "DEBIAN_FRONTEND=noninteractive",
	"setpriv", "--bounding-set=-sys_module,-sys_time,-sys_rawio,-syslog,-audit_control,-audit_read",
}

// Config describes a sandbox.
type Config struct {
	// Packages are installed in addition to a minimal Debian 13. The root file system is cached for each set of packages.
	Packages []string
	// Init is the command line of PID 1. Its output goes to init.log in [Sandbox.Dir].
	Init []string
	// Mounts maps directories of the host to the absolute paths at which they are mounted read-only.
	Mounts map[string]string
	// CgroupV1 mounts the host's cgroup v1 hierarchies, if it has any, instead of the unified one. The unified hierarchy
	// has no controllers in a sandbox: systemd does not need them, but a kubelet does.
	CgroupV1 bool
}

// Sandbox is a running system. Its root is an overlay; /disk is an empty directory on an ordinary file system, for
// programs that create overlays themselves. All methods are safe for concurrent use.
type Sandbox struct {
	// Dir is the host directory that is mounted at /shared. It is kept if the test fails. /shared/bin is in PATH.
	Dir string

	pid string // of PID 1, in the host's namespace
}

// Start returns once commands can run, which may be before cfg.Init is ready. When the test ends, all processes in the
// sandbox are killed, and its cgroups and files are removed. If the test binary is killed, the processes end too, but the
// files and the empty cgroups, named walbridge-*, remain.
func Start(t testing.TB, cfg Config) *Sandbox {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("a sandbox requires root")
	}
	repo, err := artifact.Root()
	require.NoError(t, err)
	scripts := filepath.Join(repo, "integration/harness/sandbox")
	install := exec.CommandContext(t.Context(), scripts+"/install", cfg.Packages...)
	install.Stderr = os.Stderr
	root, err := install.Output()
	require.NoError(t, err, "install the root file system")

	s, scratch := &Sandbox{Dir: socketdir.New(t)}, t.TempDir()
	cgroups, v1 := createCgroups(t, "walbridge-"+filepath.Base(s.Dir))
	if !cfg.CgroupV1 {
		v1 = nil
	}
	var mounts string
	for source, target := range cfg.Mounts {
		mounts += source + ":" + target + "\n"
	}
	const launch = `for cgroup in $CGROUPS; do echo $$ >"$cgroup/cgroup.procs"; done
exec unshare --fork --kill-child --pid --mount --net --uts --ipc --cgroup "$@"`
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	p, err := process.Serve(ctx, process.Spec{
		Name: "sandbox", Path: "sh", Log: filepath.Join(s.Dir, "init.log"),
		Args: slices.Concat([]string{"-ec", launch, "sh", scripts + "/init", strings.TrimSpace(string(root)), scratch, s.Dir}, confine, cfg.Init),
		Env:  []string{"CGROUPS=" + strings.Join(cgroups, " "), "CGROUP_V1=" + strings.Join(v1, " "), "MOUNTS=" + mounts},
	}, "the sandbox has started", func(context.Context) error {
		pid, _ := os.ReadFile(filepath.Join(s.Dir, "init.pid"))
		if s.pid = strings.TrimSpace(string(pid)); s.pid == "" {
			return errors.New("no init.pid")
		}
		return nil
	})
	require.NoError(t, err)
	t.Cleanup(p.Kill)
	return s
}

// HostPath returns the path at which the host sees a file of the sandbox, such as a Unix socket.
func (s *Sandbox) HostPath(path string) string { return filepath.Join("/proc", s.pid, "root", path) }

// Command returns a command that runs as root in the sandbox's namespaces, in its root directory.
func (s *Sandbox) Command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "nsenter", slices.Concat([]string{"--all", "--target", s.pid}, confine, args)...)
	cmd.WaitDelay = time.Second // A background process may keep the output open.
	return cmd
}

// Try runs a script with `bash -e -o pipefail`, and returns its combined output without surrounding white space. An error
// includes the script and its output.
func (s *Sandbox) Try(ctx context.Context, script string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, scriptTimeout)
	defer cancel()
	out, err := s.Command(ctx, "bash", "-e", "-o", "pipefail", "-c", script).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out)), err
}

// Run is like [Sandbox.Try], for a script that must succeed.
func (s *Sandbox) Run(t testing.TB, script string) string {
	t.Helper()
	out, err := s.Try(t.Context(), script)
	require.NoError(t, err)
	return out
}

// createCgroups creates a child of this process's cgroup in every hierarchy, until the test ends. It returns their
// directories and the names of the v1 hierarchies.
func createCgroups(t testing.TB, name string) (dirs, v1 []string) {
	t.Helper()
	own, err := os.ReadFile("/proc/self/cgroup")
	require.NoError(t, err)
	for line := range strings.Lines(string(own)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3) // id, controllers and path: see cgroups(7)
		hierarchy, mount := fields[1], strings.TrimPrefix(fields[1], "name=")
		if hierarchy != "" {
			v1 = append(v1, hierarchy)
		} else if strings.Count(string(own), "\n") > 1 {
			mount = "unified"
		}
		parent := filepath.Join("/sys/fs/cgroup", mount, fields[2])
		dir := filepath.Join(parent, name)
		require.NoError(t, os.Mkdir(dir, 0o755))
		t.Cleanup(func() {
			// This fails until the kernel has killed the sandbox's last process.
			require.NoError(t, await.Until(context.Background(), time.Minute, dir+" is removed",
				func(context.Context) error { return removeCgroup(dir) }))
		})
		if hierarchy == "cpuset" { // A new v1 cpuset is empty, and rejects processes.
			for _, file := range []string{"cpuset.cpus", "cpuset.mems"} {
				value, readErr := os.ReadFile(filepath.Join(parent, file))
				require.NoError(t, readErr)
				require.NoError(t, os.WriteFile(filepath.Join(dir, file), value, 0))
			}
		}
		dirs = append(dirs, dir)
	}
	return dirs, v1
}

// removeCgroup removes a cgroup and its descendants. Their files cannot be removed, and need not be.
func removeCgroup(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, entry := range slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return !e.IsDir() }) {
		err = errors.Join(err, removeCgroup(filepath.Join(dir, entry.Name())))
	}
	return errors.Join(err, syscall.Rmdir(dir))
}
