package faulty

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/walbridge/walbridge/backends"
)

// writer implements backends.Writer.
type writer struct {
	inner  backends.Writer
	plan   *Plan
	name   string
	closed bool // an injected error also closes this Writer, although the inner Writer stays open
}

func (w *writer) Append(ctx context.Context, p []byte, crc uint32) error {
	if w.closed {
		return fmt.Errorf("faulty: append %s: %w", w.name, backends.ErrClosed)
	}
	c := w.plan.draw(Append, w.name, len(p))
	whole := func(ctx context.Context) error { return w.inner.Append(ctx, p, crc) }
	damaged := func(damage func() []byte) step {
		return func(ctx context.Context) error {
			if backends.Checksum(p) != crc {
				return whole(ctx) // a store rejects these bytes before it can corrupt them
			}
			q := damage()
			return w.inner.Append(ctx, q, backends.Checksum(q))
		}
	}
	err := c.run(ctx, whole,
		damaged(func() []byte { return p[:c.at%uint64(max(len(p), 1))] }),
		damaged(func() []byte {
			q := bytes.Clone(p)
			c.flip(q)
			return q
		}))
	w.closed = err != nil
	return err
}

func (w *writer) Close(ctx context.Context) error {
	c := w.plan.draw(CloseWriter, w.name, 0)
	nothing := func(context.Context) error { return nil }
	// Close is called only once, so always release the inner Writer.
	return errors.Join(c.run(ctx, nothing, nil, nil), w.inner.Close(ctx))
}
