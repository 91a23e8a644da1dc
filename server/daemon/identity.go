package daemon

import (
	"context"
	"errors"
	"fmt"

	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/rpc"
)

// errRackChanged stops the daemon, because its components cannot reorder their buckets. The supervisor restarts it.
var errRackChanged = errors.New("broker.rack has changed; the daemon must be restarted to use that zone's bucket")

// awaitIdentity returns a copy of the configuration with the identity and the local zone filled in. It returns nil if
// ctx is canceled first.
func awaitIdentity(ctx context.Context, service *rpc.Service, opts Options) *config.Config {
	c := *opts.Config
	if !c.HasIdentity() {
		opts.Logger.Info("waiting for the broker's agent")
		select {
		case <-service.Identified():
		case <-ctx.Done():
			return nil
		}
	}
	id := service.Identity()
	c.ClusterID, c.BrokerID = id.ClusterID, id.BrokerID
	if c.LocalZone == "" {
		c.LocalZone = c.ZoneOf(id.Rack)
	}
	return &c
}

// checkRack compares the broker's rack with the local zone. file is the configuration as loaded, and opts.Config the
// result of awaitIdentity. It calls restart if a restart would select the right zone.
func checkRack(rack string, file *config.Config, opts Options, restart func(error)) error {
	local, zone := opts.Config.LocalZone, file.ZoneOf(rack)
	switch {
	case zone == "" && file.LocalZone == "":
		opts.Logger.Warn("no bucket is configured for this host's availability zone", "rack", rack)
		return nil
	case zone == "" || zone == local:
		return nil
	case file.LocalZone == "" && !file.HasIdentity():
		restart(errRackChanged)
		return nil
	}
	err := fmt.Errorf("broker.rack is %q, but local_zone is %q; correct or remove local_zone", rack, local)
	if local == "" {
		err = fmt.Errorf("broker.rack is %q, but the daemon started without a local zone; "+
			"set local_zone, or remove cluster_id and broker_id", rack)
	}
	opts.Logger.Warn("the local zone differs from broker.rack; bucket requests cross zones", "err", err)
	return err
}
