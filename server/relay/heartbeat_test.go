package relay

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestHeartbeatInterval(t *testing.T) {
	var shared activity
	one, other := heartbeatTimer{activity: &shared}, heartbeatTimer{activity: &shared}
	now := time.Unix(1, 0).Add(30 * time.Millisecond)
	countHeartbeats := func(d time.Duration, each func()) (n int) {
		for end := now.Add(d); now.Before(end); n++ {
			each()
			now = now.Add(one.next(now))
		}
		return n
	}
	require.Equal(t, 51, countHeartbeats(10*time.Second, func() {}), "without records")
	require.Equal(t, 150*time.Millisecond, other.next(now.Add(50*time.Millisecond)), "idle timers are aligned")
	require.Equal(t, 100, countHeartbeats(10*time.Second, func() { shared.responses.Add(1) }), "with records")
}
