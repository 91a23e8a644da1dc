package lifecycle_test

import (
	"context"
	"testing"
	"time"

	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/integration/lifecycle"
)

// `make e2e ONLY=lifecycle` in two zones, with the shortest retention and a load that is over before anything may go.
func TestLifecycle(t *testing.T) {
	if testing.Short() {
		t.Skip("runs real brokers")
	}
	dir := socketdir.New(t)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	figures, err := lifecycle.Run(ctx, lifecycle.Config{
		Dir: dir, Seed: 1, Zones: 2, Retention: time.Minute, Length: 30 * time.Second, Short: true, Log: t.Logf,
	})
	t.Logf("%+v", *figures)
	if err != nil {
		t.Fatal(err)
	}
	if figures.Killed == 0 || figures.Acked == 0 || figures.PeakBytes == 0 {
		t.Error("nothing happened")
	}
}
