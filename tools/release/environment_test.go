package release_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMakeIgnoresOptionsInTheEnvironment(t *testing.T) {
	c := newCheckout(t)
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
