package hostile

import (
	"context"

	"github.com/walbridge/walbridge/integration/harness/daemon"
)

// Start starts a daemon with the default limits in dir, whose path must be short, and returns when it serves.
func Start(ctx context.Context, dir string) (*daemon.Daemon, Target, error) {
	t := Target{Cluster: "cluster", Broker: 1, Seed: 1}
	d, err := daemon.New(ctx, daemon.Config{Dir: dir, ClusterID: t.Cluster, BrokerID: int(t.Broker)})
	if err != nil {
		return nil, t, err
	}
	t.Socket = d.Socket()
	if err := d.Start(ctx); err != nil {
		d.Close()
		return nil, t, err
	}
	return d, t, nil
}
