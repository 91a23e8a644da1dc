package daemon

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/write/appender"
	"github.com/walbridge/walbridge/server/write/combine"
)

// Heartbeats pause only while a writer is stuck.
func TestWatchdog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var heartbeats atomic.Int64
		opts := Options{
			Config: config.Default(), Logger: slog.New(slog.DiscardHandler),
			OnHeartbeat: func() { heartbeats.Add(1) }, HeartbeatInterval: time.Second,
		}
		var second atomic.Pointer[combine.Heartbeat] // The first writer is idle.
		second.Store(&combine.Heartbeat{State: appender.Appending, Since: time.Now()})
		go runWatchdog(t.Context(), func() []combine.Heartbeat { return []combine.Heartbeat{{}, *second.Load()} }, opts)
		time.Sleep(15*time.Second + 500*time.Millisecond)
		require.EqualValues(t, 16, heartbeats.Load(), "while busy")
		time.Sleep(time.Minute)
		require.EqualValues(t, 16, heartbeats.Load(), "while stuck")
		second.Store(&combine.Heartbeat{State: appender.Idle, Since: time.Now()})
		time.Sleep(10 * time.Second)
		require.EqualValues(t, 26, heartbeats.Load(), "after recovery")
	})
}
