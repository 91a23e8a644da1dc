package rpc

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// A catalog scan can take hours, and the agent times out without keepalives.
func TestReadTailsKeepalive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keepalives := 0
		_, stop := withKeepalive(t.Context(), func(m *walbridgev1.ReadTailsResponse) error {
			if m.GetKeepalive() {
				keepalives++
			}
			return nil
		})
		time.Sleep(time.Hour + time.Second)
		stop()
		time.Sleep(time.Minute)
		require.Equal(t, 360, keepalives)
	})
}
