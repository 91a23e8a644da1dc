package daemonconfig

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/walbridge/walbridge/internal/daemonclient"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/config"
)

// unknownBroker is the broker id of a source that names no broker.
const unknownBroker = -1

// IdentityFlags has the values of --cluster-id and --meta-properties. Each is empty if its flag is not set.
type IdentityFlags struct {
	ClusterID      string
	MetaProperties string
}

// Apply adds the identity from the flags to c. It fails if they contradict c or each other.
func (f IdentityFlags) Apply(c *config.Config) error {
	if f.ClusterID != "" {
		if err := setIdentity(c, "--cluster-id", f.ClusterID, unknownBroker); err != nil {
			return err
		}
	}
	if f.MetaProperties == "" {
		return nil
	}
	cluster, broker, err := ReadMetaProperties(f.MetaProperties)
	if err != nil {
		return fmt.Errorf("--meta-properties: %w", err)
	}
	return setIdentity(c, "--meta-properties", cluster, broker)
}

// setIdentity stores a flag's cluster id and broker id in c, unless c already has different ones. broker may be
// unknownBroker.
func setIdentity(c *config.Config, flag, cluster string, broker int32) error {
	if err := config.CheckClusterID(cluster); err != nil {
		return fmt.Errorf("%s: %w", flag, err)
	}
	if c.ClusterID != "" && c.ClusterID != cluster {
		return fmt.Errorf("%s: cluster id %s differs from the configured %s", flag, cluster, c.ClusterID)
	}
	if c.BrokerID >= 0 && broker >= 0 && c.BrokerID != broker {
		return fmt.Errorf("%s: node id %d differs from the configured broker_id %d", flag, broker, c.BrokerID)
	}
	c.ClusterID = cluster
	if broker >= 0 {
		c.BrokerID = broker
	}
	return nil
}

// IdentifyFromDaemon completes the identity in c from the daemon at c.Listen, unless that daemon serves another
// broker.
func IdentifyFromDaemon(ctx context.Context, c *config.Config) error {
	if c.HasIdentity() {
		return nil
	}
	daemon := daemonclient.Target(c.Listen)
	conn, err := daemon.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	status, err := walbridgev1.NewAdminServiceClient(conn).GetStatus(ctx, &walbridgev1.GetStatusRequest{})
	if err != nil {
		return daemon.Explain(err)
	}
	if status.GetClusterId() == "" {
		return errors.New("no broker has connected to the daemon")
	}
	isOtherCluster := c.ClusterID != "" && c.ClusterID != status.GetClusterId()
	isOtherBroker := c.BrokerID >= 0 && c.BrokerID != status.GetBrokerId()
	if isOtherCluster || isOtherBroker {
		return fmt.Errorf("the daemon serves broker %d of cluster %s", status.GetBrokerId(), status.GetClusterId())
	}

	c.ClusterID = status.GetClusterId()
	c.BrokerID = status.GetBrokerId()
	if c.LocalZone == "" {
		c.LocalZone = c.ZoneOf(status.GetRack())
	}
	return nil
}
