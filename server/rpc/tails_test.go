package rpc

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// listener counts how often the daemon says that it still looks.
type listener struct {
	tailsStream
	ctx   context.Context
	heard int
}

func (l *listener) Context() context.Context { return l.ctx }

func (l *listener) Send(m *walbridgev1.ReadTailsResponse) error {
	if m.GetKeepalive() {
		l.heard++
	}
	return nil
}

// An agent gives up on a daemon that is silent, and it can take hours to look through everything.
func TestTheAgentHearsThatTheDaemonStillLooks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &listener{ctx: t.Context()}
		done := looking(l)
		time.Sleep(time.Hour + time.Second)
		done()
		if l.heard != 360 {
			t.Errorf("heard %d times in an hour", l.heard)
		}
		time.Sleep(time.Minute)
		if done(); l.heard != 360 {
			t.Error("it says so after it has found the tails")
		}
	})
}
