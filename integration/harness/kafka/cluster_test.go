//go:build integration && release

package kafka_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/kafka"
)

func TestStartupFailureIncludesLog(t *testing.T) {
	c, err := kafka.New(t.Context(), kafka.Config{Dir: t.TempDir()})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	c.Brokers[0].Properties = map[string]string{"num.network.threads": "none"}
	require.ErrorContains(t, c.Start(t.Context()), "num.network.threads")
	require.FileExists(t, c.Brokers[0].LogFile())
}
