package hedge_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/server/relay/hedge"
)

const ms = time.Millisecond

// answer returns a request that ends after some time.
func answer(after time.Duration, value string, err error) hedge.Request[string] {
	return func() (string, error) {
		time.Sleep(after)
		return value, err
	}
}

// The second request is due after 10 ms, and the caller gives up after 100 ms.
func TestDo(t *testing.T) {
	errFirst := errors.New("the first has failed")
	failing, slow := answer(ms, "", errFirst), answer(50*ms, "first", nil)
	second := answer(2*ms, "second", nil)
	for name, c := range map[string]struct {
		first, second       hedge.Request[string]
		reaction            hedge.Reaction
		want, wantDiscarded string
		wantErr             error
		wantTime            time.Duration
	}{
		"fast":                       {first: answer(ms, "first", nil), second: second, want: "first", wantTime: ms},
		"slow":                       {first: slow, second: second, want: "second", wantDiscarded: "first", wantTime: 12 * ms},
		"slow, without a budget":     {first: slow, want: "first", wantTime: 50 * ms},
		"slow, and the second fails": {first: slow, second: failing, want: "first", wantTime: 50 * ms},
		"failure":                    {first: failing, second: second, want: "second", wantTime: 3 * ms},
		"throttled":                  {first: failing, second: second, reaction: hedge.AfterDelay, want: "second", wantTime: 12 * ms},
		"permanent failure":          {first: failing, second: second, reaction: hedge.Never, wantErr: errFirst, wantTime: ms},
		"both fail":                  {first: failing, second: answer(ms, "", errors.New("other")), wantErr: errFirst, wantTime: 2 * ms},
		"too late":                   {first: answer(200*ms, "first", nil), wantErr: context.DeadlineExceeded, wantDiscarded: "first", wantTime: 100 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 100*ms)
				defer cancel()
				start, discarded := time.Now(), make(chan string, 2)
				got, err := hedge.Call[string]{
					First: c.first, Delay: 10 * ms,
					Second:    func() hedge.Request[string] { return c.second },
					OnFailure: func(error) hedge.Reaction { return c.reaction },
					Discard:   func(value string) { discarded <- value },
				}.Do(ctx)
				require.ErrorIs(t, err, c.wantErr)
				require.Equal(t, c.want, got)
				require.Equal(t, c.wantTime, time.Since(start))
				time.Sleep(time.Second)
				synctest.Wait()
				close(discarded)
				require.Equal(t, c.wantDiscarded, <-discarded)
			})
		})
	}
}
