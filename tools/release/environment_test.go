package release_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// checkout is a directory in which scripts run.
type checkout struct{ dir string }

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

func TestMakeRejectsAPathWithASpace(t *testing.T) {
	c := checkout{filepath.Join(t.TempDir(), "my clone")}
	c.write(t, "Makefile", readFile(t, "Makefile"))
	output, err := c.shell("make help")
	require.Error(t, err)
	require.Contains(t, output, "has a space")
}

func TestMakeIgnoresOptionsInTheEnvironment(t *testing.T) {
	c := checkout{root}
	output, err := c.shell("KAFKA=/opt/kafka ZONES=a,b VERBOSE=true make help")
	require.NoError(t, err, output)
	output, err = c.shell("make help KAFKA=/opt/kafka")
	require.Error(t, err, output)
}

func TestIsolateHidesTheCallersVariables(t *testing.T) {
	const variables = "AWS_PROFILE=leak GOOGLE_CLOUD_PROJECT=leak https_proxy=leak LANG=leak KAFKA_OPTS=leak JAVA_TOOL_OPTIONS=leak WALBRIDGE_BROKER_ID=leak"
	output, err := checkout{root}.shell(variables + " WALBRIDGE_SEED=7 tools/isolate env")
	require.NoError(t, err, output)
	require.NotContains(t, output, "leak")
	require.Contains(t, output, "WALBRIDGE_SEED=7\n")
}

func TestNeedRejectsOldTools(t *testing.T) {
	for _, c := range []struct{ tool, version, environment, want string }{
		{"go", "go1.19.8", "PATH=$old/bin:$PATH", "too old: go1.19.8"},
		{"mvn", "Apache Maven 3.6.3", "PATH=$old/bin:$PATH", "is not Maven 3.8 or later"},
		{"java", "openjdk 11.0.2", "PATH=$old/bin:$PATH", "java is not from JDK 17 or later"},
		{"javac", "javac 11.0.2", "JAVA_HOME=$old", "/bin/javac is not from JDK 17 or later"},
	} {
		old := checkout{t.TempDir()}
		old.write(t, "bin/"+c.tool, "#!/bin/sh\necho "+c.version+"\n")
		output, err := checkout{root}.shell("old=" + old.dir + "; " + c.environment + " tools/need go java javac mvn")
		require.Error(t, err, output)
		require.Contains(t, output, c.want)
	}
}
