// Package hedge shortens the tail latency of the relay's bucket requests. If a request is slow or fails, a second request
// is sent, and the first success counts. No request is canceled, so each must have its own timeout.
package hedge

import (
	"context"
	"time"
)

// Reaction is what the failure of the first request means for the second.
type Reaction int

// The reactions to a failure.
const (
	AtOnce     Reaction = iota // The second request starts now.
	AfterDelay                 // The second request keeps its time.
	Never                      // A second request would fail in the same way.
)

// Request is one request. It runs on its own goroutine, and can outlast [Call.Do].
type Request[T any] func() (T, error)

// Call describes a request and its hedge.
type Call[T any] struct {
	First Request[T]
	// Delay is how long the first request may take before the second is due.
	Delay time.Duration
	// Second returns the second request, or nil if there may be none. Do calls it at most once, and then sends that request.
	Second func() Request[T]
	// OnFailure returns the reaction to the first request's error. Default: AtOnce.
	OnFailure func(error) Reaction
	// Discard, if set, receives each success that Do does not return.
	Discard func(T)
}

// response is the outcome of one request.
type response[T any] struct {
	value T
	err   error
}

// Do returns the first success. If there is none when the requests have ended or ctx is done, it returns the first error.
func (c Call[T]) Do(ctx context.Context) (T, error) {
	ctx, abandon := context.WithCancel(ctx)
	defer abandon()
	responses := make(chan response[T])
	due := time.NewTimer(c.Delay)
	defer due.Stop()

	go c.send(ctx, c.First, responses)
	pending := 1
	canHedge := true
	var none T
	var firstErr error
	// If the first request has failed, no request is pending, and the loop waits for the timer to start the second.
	for pending > 0 || canHedge {
		select {
		case got := <-responses:
			pending--
			if got.err == nil {
				return got.value, nil
			}
			if firstErr == nil {
				firstErr = got.err
			}
			canHedge = canHedge && c.react(got.err, due)
		case <-due.C:
			canHedge = false
			if second := c.Second(); second != nil {
				pending++
				go c.send(ctx, second, responses)
			}
		case <-ctx.Done():
			if firstErr != nil {
				return none, firstErr
			}
			return none, ctx.Err()
		}
	}
	return none, firstErr
}

// react applies the reaction to the first request's error, and reports whether a second request remains possible.
func (c Call[T]) react(err error, due *time.Timer) bool {
	reaction := AtOnce
	if c.OnFailure != nil {
		reaction = c.OnFailure(err)
	}
	if reaction == AtOnce {
		due.Reset(0)
	}
	return reaction != Never
}

// send performs a request, and passes its outcome on unless ctx is done.
func (c Call[T]) send(ctx context.Context, request Request[T], responses chan<- response[T]) {
	value, err := request()
	select {
	case responses <- response[T]{value: value, err: err}:
	case <-ctx.Done():
		if err == nil && c.Discard != nil {
			c.Discard(value)
		}
	}
}
