package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/walbridge/walbridge/integration/cases"
	"github.com/walbridge/walbridge/integration/followers"
	"github.com/walbridge/walbridge/integration/harness/netns"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// mostCrossing is the share of a stock cluster's traffic between zones that may be left.
const mostCrossing = 0.05

// followersScenario compares a cluster whose followers replicate through the store with a stock one.
func followersScenario(ctx context.Context, r *run) error {
	r.try("compare", func() error {
		if !netns.Supported() {
			return fmt.Errorf("%w: %w", cases.ErrSkipped, netns.ErrUnsupported)
		}
		dir := r.dir
		if r.made {
			var err error
			if dir, err = os.MkdirTemp(testbed.InMemory(), "e2e"); err != nil {
				return err
			}
			defer os.RemoveAll(dir)
		}
		figures, err := followers.Compare(ctx, followers.Config{
			Dir: dir, Partitions: 1000, Rate: 1.5e6, Warm: 40 * time.Second, Blocks: 3, Block: 12 * time.Second, Fast: true,
		})
		if err == nil {
			r.figures = figures
			if figures.CrossZoneRatio > mostCrossing {
				err = fmt.Errorf("%.3f of the traffic between zones is left, at most %g is wanted", figures.CrossZoneRatio,
					mostCrossing)
			}
		}
		return err
	})
	return nil
}
