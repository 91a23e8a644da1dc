package powerloss_test

import (
	"context"
	"testing"
	"time"

	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/integration/powerloss"
)

// One round of `make e2e ONLY=power-loss`.
func TestPowerLoss(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a real broker")
	}
	dir := socketdir.New(t)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	figures, err := powerloss.Run(ctx, powerloss.Config{Dir: dir, Seed: 1, Log: t.Logf})
	t.Logf("%+v", *figures)
	if err != nil {
		t.Fatal(err)
	}
	if figures.Acked == 0 || figures.CutBytes == 0 {
		t.Error("nothing happened")
	}
}
