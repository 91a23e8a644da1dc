package main

import (
	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/command/daemonconfig"
	"github.com/walbridge/walbridge/internal/usage"
	"github.com/walbridge/walbridge/server/config"
)

// unknownBroker is the broker id of a configuration or a flag that names no broker.
const unknownBroker = -1

// configFlags are the flags of the commands that act for one broker. Such a command needs the daemon's configuration, and the
// cluster id that the objects' names start with.
type configFlags struct {
	path      string
	clusterID string
}

func (f *configFlags) addFlags(cmd *cobra.Command) {
	addConfigFlag(cmd, &f.path)
	cmd.Flags().StringVar(&f.clusterID, "cluster-id", "", "the Kafka cluster's id (default: from the running daemon)")
}

// apply sets the cluster id of c, unless c has another one. Its errors are usage errors.
func (f *configFlags) apply(c *config.Config) error {
	if f.clusterID == "" {
		return nil
	}
	if err := config.CheckClusterID(f.clusterID); err != nil {
		return usage.Errorf("--cluster-id: %w", err)
	}
	if c.ClusterID != "" && c.ClusterID != f.clusterID {
		return usage.Errorf("--cluster-id: cluster id %s differs from the configured %s", f.clusterID, c.ClusterID)
	}
	c.ClusterID = f.clusterID
	return nil
}

// load returns the configuration, with the cluster id from the file or the flag, if they have one.
func (f *configFlags) load() (*config.Config, error) {
	c, err := daemonconfig.Load(f.path)
	if err != nil {
		return nil, err
	}
	return c, f.apply(c)
}
