package main

import (
	"context"

	"github.com/walbridge/walbridge/integration/daemoncases"
	"github.com/walbridge/walbridge/integration/harness/artifact"
)

// daemonScenario runs every case of daemoncases.
func daemonScenario(ctx context.Context, r *run) error {
	binary, err := artifact.Daemon()
	if err != nil {
		return err
	}
	return daemoncases.Run(ctx, binary, r.dir, r.try)
}
