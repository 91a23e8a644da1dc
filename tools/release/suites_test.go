package release_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// runSuites runs tools/suites in a small repository, whose programs only print their command line.
func runSuites(t *testing.T, options, command string) string {
	t.Helper()
	c := checkout{t.TempDir()}
	c.write(t, "tools/suites", readFile(t, "tools/suites"))
	c.write(t, "tools/stage", "#!/bin/sh\nshift\nexec \"$@\"\n")
	programs := []string{"bin/make", "bin/testsummary", "tools/gotest", "tools/need", "bench/clients/install"}
	for _, name := range []string{"kafka", "librdkafka", "upstream"} {
		programs = append(programs, "integration/harness/"+name+"/install")
	}
	for _, program := range programs {
		c.write(t, program, "#!/bin/sh\necho "+program+" \"$@\"\n")
	}
	c.write(t, "integration/harness/kafka/3.9.2/pom.xml", "")
	c.write(t, "integration/harness/kafka/4.4.0/pom.xml", "")
	c.write(t, "integration/relay/a_test.go", "func TestBill(t *testing.T) {}\n")
	c.write(t, "integration/upload/a_test.go", "func TestSyncAcks(t *testing.T) {}\n")
	c.write(t, "integration/recovery/a_test.go", "func TestSync(t *testing.T) {}\n")
	output, err := c.shell("PATH=$PWD/bin:$PATH " + options + " tools/suites " + command)
	require.NoError(t, err, output)
	return output
}

func TestOptionsSelectSuitesAndTheirDependencies(t *testing.T) {
	for _, c := range []struct {
		options        string
		want, unwanted []string
	}{
		{
			options:  "SUITE=upload",
			want:     []string{"make -s test-tools build agent\n", "kafka/install 4.4.0\n", "50m ./integration/upload\n"},
			unwanted: []string{"root", "librdkafka", "upstream"},
		},
		{
			options: "SUITE=upload WALBRIDGE_KAFKA=mixed",
			want:    []string{"kafka/install 4.4.0 3.9.2 4.4.0\n"},
		},
		{
			options: "SUITE=relay",
			want:    []string{"need root\n", "kafka/install 3.9.2 4.4.0\n", "librdkafka/install", "upstream/install"},
		},
		{
			options:  "WALBRIDGE_RUN='^TestSync$/Acks|Bill'",
			want:     []string{"50m ./integration/harness/netns ./integration/relay ./integration/recovery\n"},
			unwanted: []string{"root"},
		},
	} {
		output := runSuites(t, c.options, "test-integration")
		for _, text := range c.want {
			require.Contains(t, output, text, c.options)
		}
		for _, text := range c.unwanted {
			require.NotContains(t, output, text, c.options)
		}
	}
}

func TestBenchmarksInstallOnlyWhatTheyNeed(t *testing.T) {
	const (
		brokers = "bin/make -s agent\nintegration/harness/kafka/install 4.4.0\n"
		daemon  = "bin/make -s bin/walbridge-x5\n"
		clients = "bench/clients/install 4.4.0\n"
	)
	for only, want := range map[string]string{
		"": brokers + daemon + clients, "daemon": daemon, "producers": brokers + clients, "scale": brokers, "scale.recovery": "", "core": "",
	} {
		require.Equal(t, want, runSuites(t, "ONLY="+only, "bench-deps"), only)
	}
}
