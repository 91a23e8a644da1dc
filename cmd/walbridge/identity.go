package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/internal/daemonconfig"
	"github.com/walbridge/walbridge/server/config"
)

// unknownBroker is the broker id of a configuration or a flag that names no broker.
const unknownBroker = -1

// configFlags are the flags of the commands that access the buckets without a daemon. Such a command needs the daemon's
// configuration, and the identity that the objects' names start with: a cluster id, and often a broker id.
type configFlags struct {
	path     string
	identity daemonconfig.IdentityFlags
}

func (f *configFlags) addFlags(cmd *cobra.Command) {
	addConfigFlag(cmd, &f.path)
	cmd.Flags().StringVar(&f.identity.ClusterID, "cluster-id", "", "the Kafka cluster's id (default: from the running daemon)")
	cmd.Flags().StringVar(&f.identity.MetaProperties, "meta-properties", "",
		"read the cluster id and node id from this meta.properties file")
}

// apply adds the identity from the flags to c. Its errors are usage errors.
func (f *configFlags) apply(c *config.Config) error {
	if err := f.identity.Apply(c); err != nil {
		return exitError{exitUsage, err}
	}
	return nil
}

// loadWithoutDaemon returns the configuration, with the identity from the file and the flags, if they have one.
func (f *configFlags) loadWithoutDaemon() (*config.Config, error) {
	c, err := loadConfig(f.path)
	if err != nil {
		return nil, err
	}
	return c, f.apply(c)
}

// load returns the configuration, with the identity from the file, the flags or else the running daemon. ClusterID is
// always set; BrokerID may be unknownBroker.
func (f *configFlags) load(ctx context.Context) (*config.Config, error) {
	c, err := f.loadWithoutDaemon()
	if err != nil {
		return nil, err
	}
	daemonErr := daemonconfig.IdentifyFromDaemon(ctx, c)
	if c.ClusterID == "" {
		return nil, usageErrorf("the cluster id is unknown: %v; pass --cluster-id or --meta-properties", daemonErr)
	}
	return c, nil
}
