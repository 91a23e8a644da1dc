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
		{"go", "go1.26.8", "PATH=$old/bin:$PATH", "go reports 1.26.8. To fix: install Go 1.27"},
		{"mvn", "Apache Maven 3.9.11", "PATH=$old/bin:$PATH", "mvn reports 3.9.11. To fix: install Maven 3.10"},
		{"java", "openjdk 21.0.2", "PATH=$old/bin:$PATH", "java reports 21.0.2. To fix: install JDK 25"},
		{"java", "", "PATH=$old/bin:$PATH", "java reports no version"},
		{"javac", "javac 21.0.2", "JAVA_HOME=$old", "/bin/javac reports 21.0.2"},
		{"node", "v24.1.0", "PATH=$old/bin:$PATH", "node reports 24.1.0. To fix: install Node.js 26"},
		{"python3", "Python 3.9.2", "PATH=$old/bin:$PATH", "python3 reports 3.9.2. To fix: install Python 3.15"},
	} {
		old := checkout{t.TempDir()}
		old.write(t, "bin/"+c.tool, "#!/bin/sh\necho "+c.version+"\n")
		output, err := checkout{root}.shell("old=" + old.dir + "; " + c.environment + " tools/need go java javac mvn npm python3")
		require.Error(t, err, output)
		require.Contains(t, output, c.want)
	}
}
