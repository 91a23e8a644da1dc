//go:build integration

package packaging_test

import (
	"testing"

	"github.com/walbridge/walbridge/integration/harness/fixture"
)

// The version comes from the Git tag, in a repository without a remote.
func TestVersionFromTag(t *testing.T) {
	t.Parallel()
	runScript(t, t.TempDir(), `
		commit() { echo $1 >file; git add file; git -c user.name=a -c user.email=a@example.com commit -qm $1; }
		want() { [[ $("$SCRIPT") == $1 ]]; }
		git init -q; commit 1;  want '0.0.1-snapshot.1.g????????????'
		git tag v0.9.0-rc.1;    want 0.9.0-rc.1
		git tag v0.9.0;         want 0.9.0
		echo edited >file;      want '0.9.1-snapshot.1.g*.dirty'
		commit 2;               want '0.9.1-snapshot.2.g????????????'
		git tag v0.10.0-rc.1
		commit 3;               want '0.9.1-snapshot.3.g????????????'
	`, "SCRIPT="+fixture.RepoPath(t, "tools/version"), "GIT_CONFIG_GLOBAL=/dev/null")
}
