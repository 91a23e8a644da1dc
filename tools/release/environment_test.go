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
	const variables = "AWS_PROFILE=leak https_proxy=leak LANG=leak KAFKA_OPTS=leak JAVA_TOOL_OPTIONS=leak WALBRIDGE_BROKER_ID=leak"
	output, err := checkout{root}.shell(variables + " WALBRIDGE_SEED=7 tools/isolate env")
	require.NoError(t, err, output)
	require.NotContains(t, output, "leak")
	require.Contains(t, output, "WALBRIDGE_SEED=7\n")
}

// Maven would use this JDK, although the one on the PATH is recent enough.
func TestNeedRejectsAnOldJavaHome(t *testing.T) {
	jdk := checkout{t.TempDir()}
	jdk.write(t, "bin/javac", "#!/bin/sh\necho javac 11.0.2\n")
	output, err := checkout{root}.shell("JAVA_HOME=" + jdk.dir + " tools/need java javac")
	require.Error(t, err, output)
	require.Contains(t, output, jdk.dir+"/bin/javac is not from JDK 17 or later")
}
