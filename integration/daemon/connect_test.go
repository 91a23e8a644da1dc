//go:build integration

package daemon_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/walbridge/walbridge/integration/harness/fixture"
)

func TestConnectionErrorAppearsOnce(t *testing.T) {
	kafka, err := kfake.NewCluster(kfake.EnableSASL(), kfake.Superuser("PLAIN", "user", "right"))
	require.NoError(t, err)
	defer kafka.Close()
	const wrongPassword = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n" +
		`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="user" password="wrong";`
	for _, name := range []string{"savings", "exporter"} {
		refused := command{name, "--bootstrap-server", "127.0.0.1:1"}.expect(t, 1)
		require.Equal(t, 1, strings.Count(refused, "connection refused"), refused)
		require.NotContains(t, refused, "--command-config")

		for _, properties := range []string{"", wrongPassword} {
			connect := command{name, "--bootstrap-server", kafka.ListenAddrs()[0], "--command-config", fixture.TempFile(t, properties)}
			output := connect.expect(t, 1, "--command-config")
			require.NotContains(t, strings.TrimSpace(output), "\n")
		}
	}
}
