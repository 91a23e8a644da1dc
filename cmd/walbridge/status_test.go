package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fakekafka"
)

func TestStatusUsage(t *testing.T) {
	expect(t, exitUsage, "must be a positive duration", "status", "--timeout", "0")
	expect(t, exitUsage, "must be unix", "status", "--target", "/run/w.sock")
	expect(t, exitUsage, "1 to 65535", "status", "--cluster", "--bootstrap-server", "a:9092,b:99999")
}

func TestClusterStatusFailsWithoutAnswers(t *testing.T) {
	kafka, err := fakekafka.Start(fakekafka.Config{Racks: []string{"a", "b", "c"}})
	require.NoError(t, err)
	defer kafka.Close()
	out := expect(t, exitFailed, "no broker's agent has responded", "status", "--cluster", "--bootstrap-server", kafka.ListenAddrs()[0])
	require.Contains(t, out, "it does not run the agent")
}
