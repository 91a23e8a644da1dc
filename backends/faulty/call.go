package faulty

import (
	"context"
	"fmt"
	"time"

	"github.com/walbridge/walbridge/internal/sleep"
)

// faultKind is the fault of one operation.
type faultKind int

const (
	none faultKind = iota
	fail
	torn
	lostAck
	hang
	dropResponse
	stuck
	corrupt
)

// call is one operation and its random draws.
type call struct {
	op        Op
	name      string
	faultKind faultKind
	latency   time.Duration
	at        uint64 // where a Torn operation ends, or which bit Corrupt flips
	err       error
	stuckFor  time.Duration
	timeout   time.Duration
}

// step is an operation, a part of it, or its corrupted form.
type step func(context.Context) error

// run executes the operation with its fault. part and corrupted are nil if the operation does not support them.
func (c *call) run(ctx context.Context, whole, part, corrupted step) error {
	if c.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.timeout)
		defer cancel()
	}
	if c.latency > 0 {
		if err := sleep.For(ctx, c.latency); err != nil {
			return c.wrap(err)
		}
	}
	switch c.faultKind {
	case fail:
		return c.wrap(c.err)
	case torn:
		if part != nil {
			if err := part(ctx); err != nil {
				return err
			}
		}
		return c.wrap(c.err)
	case lostAck:
		if err := whole(ctx); err != nil {
			return err
		}
		return c.wrap(c.err)
	case hang:
		<-ctx.Done()
		return c.wrap(ctx.Err())
	case dropResponse:
		if err := whole(ctx); err != nil {
			return err
		}
		<-ctx.Done()
		return c.wrap(ctx.Err())
	case stuck:
		time.Sleep(c.stuckFor)
		return whole(context.WithoutCancel(ctx))
	case corrupt:
		if corrupted != nil {
			return corrupted(ctx)
		}
	}
	return whole(ctx)
}

func (c *call) wrap(err error) error { return fmt.Errorf("faulty: %s %s: %w", c.op, c.name, err) }

// flip flips the drawn bit of p.
func (c *call) flip(p []byte) {
	if len(p) > 0 {
		bit := c.at % uint64(8*len(p))
		p[bit/8] ^= 1 << (bit % 8)
	}
}
