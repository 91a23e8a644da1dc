package main

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/relaycases"
)

// relayScenario runs every case of relaycases, and reports the longest stall of each in milliseconds. The brokers are of the
// version that KAFKA names, or mixed; with WALBRIDGE_VERSIONS=all one cluster after the other has every version, and the
// last is mixed.
func relayScenario(ctx context.Context, r *run) error {
	if os.Getenv("WALBRIDGE_VERSIONS") != "all" {
		return relayCases(ctx, r, r.dir, os.Getenv("KAFKA"), "")
	}
	for _, version := range append(kafka.Versions(), kafka.Mixed) {
		if err := relayCases(ctx, r, filepath.Join(r.dir, version), version, version+"_"); err != nil {
			return err
		}
	}
	return nil
}

func relayCases(ctx context.Context, r *run, dir, version, prefix string) error {
	stalls, err := relaycases.Run(ctx, dir, version, true, func(name string, run func() error) { r.try(prefix+name, run) })
	milliseconds := map[string]int64{}
	for name, stall := range stalls {
		milliseconds[name] = stall.Round(time.Millisecond).Milliseconds()
	}
	r.measured(prefix+"longest_stall_ms", milliseconds)
	return err
}
