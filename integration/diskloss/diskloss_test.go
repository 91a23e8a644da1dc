package diskloss_test

import (
	"context"
	"testing"
	"time"

	"github.com/walbridge/walbridge/integration/diskloss"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
)

// Some rounds of `make e2e ONLY=restore`, without an archive.
func TestRestore(t *testing.T) {
	if testing.Short() {
		t.Skip("runs real brokers")
	}
	dir := socketdir.New(t)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	figures, err := diskloss.Run(ctx, diskloss.Config{Dir: dir, Seed: 1, Rounds: 3, Log: t.Logf})
	t.Logf("%+v", *figures)
	if err != nil {
		t.Fatal(err)
	}
	if figures.Rounds == 0 || figures.Acked == 0 {
		t.Error("nothing happened")
	}
}
