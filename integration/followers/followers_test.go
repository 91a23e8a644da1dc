package followers_test

import (
	"context"
	"testing"
	"time"

	"github.com/walbridge/walbridge/integration/followers"
	"github.com/walbridge/walbridge/integration/harness/netns"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
)

// Hardly anything crosses zones while followers replicate through the store. Times are not looked at.
func TestCrossAZTraffic(t *testing.T) {
	if testing.Short() {
		t.Skip("runs real brokers")
	}
	if !netns.Supported() {
		t.Skip(netns.ErrUnsupported)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	got, err := followers.Compare(ctx, followers.Config{
		Dir: socketdir.New(t), Partitions: 60, Rate: 1e6, Warm: 2 * time.Second, Blocks: 1, Block: 10 * time.Second,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%+v", *got)
	if got.StockCrossedPerByte < 2 {
		t.Errorf("stock brokers sent %.2f bytes to other zones for each that was produced, want 2", got.StockCrossedPerByte)
	}
	if got.CrossZoneRatio > 0.2 {
		t.Errorf("%.2f of the traffic between zones is left", got.CrossZoneRatio)
	}
}
