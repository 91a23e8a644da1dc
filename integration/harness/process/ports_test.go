package process_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/process"
)

// Without reservations, 500 random ports out of 12,000 collide with a probability above 99.99 %.
func TestPortsAreNotReturnedTwice(t *testing.T) {
	seen := map[int]bool{}
	for range 500 {
		ports, err := process.FreePorts(1)
		require.NoError(t, err)
		require.False(t, seen[ports[0]], "port %d", ports[0])
		seen[ports[0]] = true
	}
}
