package rpc

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

type keepaliveCounter struct {
	tailsStream
	ctx   context.Context
	count int
}

func (l *keepaliveCounter) Context() context.Context { return l.ctx }

func (l *keepaliveCounter) Send(m *walbridgev1.ReadTailsResponse) error {
	if m.GetKeepalive() {
		l.count++
	}
	return nil
}

// A catalog scan can take hours, and the agent times out without keepalives.
func TestReadTailsKeepalive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &keepaliveCounter{ctx: t.Context()}
		done := startKeepalive(l)
		time.Sleep(time.Hour + time.Second)
		done()
		if l.count != 360 {
			t.Errorf("%d keepalives in an hour, want 360", l.count)
		}
		time.Sleep(time.Minute)
		if done(); l.count != 360 {
			t.Error("keepalive sent after stop")
		}
	})
}
