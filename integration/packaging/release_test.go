//go:build integration && release

package packaging_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fixture"
)

func TestReproducibleRelease(t *testing.T) {
	first, second := t.TempDir(), t.TempDir()
	for _, dist := range []string{first, second} {
		buildRelease(t, "package", dist)
		buildRelease(t, "image", dist)
	}
	require.Equal(t, fixture.ReadFile(t, first+"/SHA256SUMS"), fixture.ReadFile(t, second+"/SHA256SUMS"))
	runScript(t, first, "sha256sum --check --strict SHA256SUMS")
	findFile(t, first, "*_darwin_arm64.tar.gz")
	for _, architecture := range []string{"amd64", "arm64"} {
		findFile(t, first, "*_"+architecture+".deb")
		binary := unpackImage(t, first, "walbridge", architecture).root + "/usr/bin/walbridge"
		require.Contains(t, fixture.Run(t, "go", "version", "-m", binary), "GOARCH="+architecture)
	}
}

// The release binary, which has different linker flags, passes the daemon suite.
func TestPackagedDaemon(t *testing.T) {
	root := unpackDeb(t)
	t.Setenv("TEST_DAEMON", root+"/usr/bin/walbridge")
	t.Setenv("TEST_AGENT", root+"/usr/share/walbridge/walbridge-agent.jar") // doctor compares their versions.
	fixture.Run(t, "go", "test", "-count=1", "-tags=integration", "../daemon")
}
