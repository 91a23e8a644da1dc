package relaycases_test

import (
	"context"
	"testing"

	"github.com/walbridge/walbridge/integration/cases"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/relaycases"
)

// Whatever happens, nothing is lost and followers find back to the store. How long stalls are to the millisecond is for
// `make e2e ONLY=relay`.
func TestRelay(t *testing.T) {
	cases.Test(t, func(ctx context.Context, dir string, try cases.Try) error {
		stalls, err := relaycases.Run(ctx, dir, kafka.Mixed, false, try)
		t.Logf("records stalled for %v", stalls)
		return err
	})
}
