package integration_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync"
	"testing"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/integration/installed"
)

// A newcomer installs the deb, edits the example wrongly, and is told each time what is wrong and where.
func TestNewcomer(t *testing.T) {
	r := emptyRoot(t)
	if err := r.Install(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := r.Newcomer(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// The deb makes the daemon's user and folders also if systemd is not running, as while an image is built.
func TestInstalledWithoutSystemd(t *testing.T) {
	r := emptyRoot(t)
	if os.Getuid() != 0 {
		t.Skip("gives folders to another user: needs root")
	}
	if _, err := exec.LookPath("systemd-tmpfiles"); err != nil {
		t.Skip(err) // The package depends on it.
	}
	if err := r.InstallForReal(t.Context()); err != nil {
		t.Fatal(err)
	}
	passwd, err := os.ReadFile(r.Path("etc/passwd"))
	if err != nil {
		t.Fatal(err)
	}
	user := regexp.MustCompile(`(?m)^walbridge:[^:]*:(\d+):(\d+):`).FindSubmatch(passwd)
	if user == nil {
		t.Fatalf("no user walbridge: %s", passwd)
	}
	for folder, mode := range map[string]string{"run/walbridge": "755", "srv/walbridge": "750"} {
		out, err := exec.CommandContext(t.Context(), "stat", "--format=%u %g %a", r.Path(folder)).CombinedOutput()
		if want := fmt.Sprintf("%s %s %s\n", user[1], user[2], mode); string(out) != want {
			t.Errorf("%s: owner, group and mode %q, want %q, %v", folder, out, want, err)
		}
	}
}

// packages builds the packages, once for all tests.
var packages = sync.OnceValues(func() (dist string, err error) {
	root, err := artifact.Root()
	if err != nil {
		return "", err
	}
	dist = filepath.Join(root, ".cache", "test-dist")
	if err := os.RemoveAll(dist); err != nil {
		return "", err
	}
	return dist, installed.Build(context.Background(), dist)
})

// emptyRoot is a folder to install the packages in.
func emptyRoot(t *testing.T) installed.Root {
	t.Helper()
	if testing.Short() {
		t.Skip("builds the packages")
	}
	dist, err := packages()
	if err != nil {
		t.Fatal(err)
	}
	return installed.Root{Dir: socketdir.New(t), Dist: dist}
}
