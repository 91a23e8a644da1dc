package sleep_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/walbridge/walbridge/internal/sleep"
)

func TestFor(t *testing.T) {
	for _, tc := range []struct {
		name                 string
		d, timeout, wantTime time.Duration
		wantErr              error
	}{
		{"passes", time.Second, time.Minute, time.Second, nil},
		{"is interrupted", time.Hour, time.Minute, time.Minute, context.DeadlineExceeded},
		{"negative", -time.Second, time.Minute, 0, nil},
		{"zero after the deadline", 0, 0, 0, context.DeadlineExceeded},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), tc.timeout)
				defer cancel()
				start := time.Now()
				assert.Equal(t, tc.wantErr, sleep.For(ctx, tc.d))
				assert.Equal(t, tc.wantTime, time.Since(start))
			})
		})
	}
}
