package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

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
	c.ClusterID = id.ClusterID
	c.BrokerID = id.BrokerID
	if c.LocalZone == "" {
		c.LocalZone = c.ZoneOf(id.Rack)
	}
	return &c
}

// rackChecker compares the broker.rack that an agent reports with the daemon's local zone.
type rackChecker struct {
	// loaded is the configuration before awaitIdentity has completed it.
	loaded *config.Config
	// localZone is the zone whose bucket the daemon prefers, or "".
	localZone string
	logger    *slog.Logger
	// restart stops the daemon, so that its supervisor starts it again.
	restart func(error)
}

// check returns an error if the rack belongs to another zone than the local zone, and the operator must correct the
// configuration. If a restart would select the right zone, it restarts the daemon instead.
func (r rackChecker) check(rack string) error {
	rackZone := r.loaded.ZoneOf(rack)
	hasConfiguredZone := r.loaded.LocalZone != ""
	switch {
	case rackZone == "" && !hasConfiguredZone:
		r.logger.Warn("no bucket is configured for this host's availability zone", "rack", rack,
			"remedy", "name the zones after the racks, unless this zone has no bucket")
		return nil
	case rackZone == "" || rackZone == r.localZone:
		return nil
	case !hasConfiguredZone && !r.loaded.HasIdentity():
		// The local zone came from an earlier rack. After a restart, it will come from this rack.
		r.restart(errRackChanged)
		return nil
	}

	err := fmt.Errorf("broker.rack is %q, but local_zone is %q; correct or remove local_zone", rack, r.localZone)
	if r.localZone == "" {
		err = fmt.Errorf("broker.rack is %q, but the daemon started without a local zone; "+
			"set local_zone, or remove cluster_id and broker_id", rack)
	}
	r.logger.Warn("the local zone differs from broker.rack; bucket requests cross zones", "err", err)
	return err
}
