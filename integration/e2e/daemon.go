package main

import (
	"context"

	"github.com/walbridge/walbridge/integration/daemoncases"
	"github.com/walbridge/walbridge/integration/harness/daemon"
)

// daemonScenario runs every case of daemoncases.
func daemonScenario(ctx context.Context, r *run) error {
	binary, err := daemon.Build(ctx)
	if err != nil {
		return err
	}
	return daemoncases.Run(ctx, binary, r.dir, r.try)
}
