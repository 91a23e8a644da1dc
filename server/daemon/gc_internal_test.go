package daemon

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/cost/costmodel"
)

// The estimates of `walbridge savings` and `walbridge trial` must assume the same storage time as the daemon.
func TestDefaultRetention(t *testing.T) {
	require.Equal(t, costmodel.DefaultRetention, relayedLifetime(config.Default()).Round(time.Minute))
}
