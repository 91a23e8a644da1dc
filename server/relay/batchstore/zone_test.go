package batchstore

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

func TestTimeoutDoesNotHideRecentError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := &zone{logger: slog.New(slog.DiscardHandler)}
		timeout := fmt.Errorf("%w: upload: %w", context.DeadlineExceeded, context.Canceled)
		z.recordProbe(t.Context(), backends.ErrDenied)
		z.recordProbe(t.Context(), timeout)
		require.ErrorIs(t, z.status().Err, backends.ErrDenied)
		time.Sleep(time.Minute)
		z.recordProbe(t.Context(), timeout)
		require.ErrorIs(t, z.status().Err, context.DeadlineExceeded)
	})
}
