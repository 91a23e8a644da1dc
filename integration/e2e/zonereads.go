package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/walbridge/walbridge/integration/cases"
	"github.com/walbridge/walbridge/integration/harness/netns"
	"github.com/walbridge/walbridge/integration/zonereads"
)

// zoneReadsScenario has three client libraries read, each in a zone of its own.
func zoneReadsScenario(ctx context.Context, r *run) error {
	if !netns.Supported() {
		r.try("local", func() error { return fmt.Errorf("%w: %w", cases.ErrSkipped, netns.ErrUnsupported) })
		return nil
	}
	rig, err := zonereads.Start(ctx, r.dir, os.Getenv("KAFKA"), zonereads.FranzGo, zonereads.Librdkafka, zonereads.Java)
	if err != nil {
		return err
	}
	defer rig.Close()
	r.try("local", func() error {
		if err := rig.AwaitLocal(ctx); err != nil {
			return err
		}
		shares, err := rig.LocalShares(ctx, 15*time.Second)
		least := 1.0
		for _, share := range shares {
			least = min(least, share)
		}
		r.measured("local_shares", shares)
		r.figures = struct {
			LocalShare float64 `json:"local_share"`
		}{least}
		return err
	})
	pauses := map[string]int64{}
	for _, c := range rig.Consumers {
		r.try(c.Name+" loses its broker", func() error {
			pause, err := rig.LoseBroker(ctx, c)
			pauses[c.Name] = pause.Milliseconds()
			if err != nil {
				return err
			}
			return rig.AwaitLocal(ctx)
		})
	}
	r.measured("longest_pause_ms", pauses)
	r.try("every record", func() error { return rig.Verify(ctx) })
	return nil
}
