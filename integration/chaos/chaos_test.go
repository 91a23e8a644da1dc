package chaos_test

import (
	"context"
	"testing"
	"time"

	"github.com/walbridge/walbridge/integration/chaos"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
)

// One round of `make e2e ONLY=chaos`. A machine that runs other tests may take a daemon for dead now and then.
func TestChaos(t *testing.T) {
	if testing.Short() {
		t.Skip("runs real brokers")
	}
	dir := socketdir.New(t)
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	figures, err := chaos.Run(ctx, chaos.Config{Dir: dir, Seed: 1, Steps: 3, Timeout: 3 * time.Minute, Log: t.Logf})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%+v", *figures)
	if figures.Acked == 0 {
		t.Error("nothing was acknowledged")
	}
}
