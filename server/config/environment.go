package config

import (
	"fmt"
	"strconv"
	"strings"
)

const (
	envClusterID = "WALBRIDGE_CLUSTER_ID"
	envBrokerID  = "WALBRIDGE_BROKER_ID"
	envLocalZone = "WALBRIDGE_LOCAL_ZONE"
	envHeaders   = "WALBRIDGE_TRACING_HEADERS"
	envArchive   = "WALBRIDGE_ARCHIVE_URL"

	// The variable for a zone's URL is WALBRIDGE_ZONE_<NAME>_URL.
	envZonePrefix = "WALBRIDGE_ZONE_"
	envZoneSuffix = "_URL"
)

// applyEnvironment applies secrets and per-broker overrides, so that all brokers can share one file. Empty variables
// are ignored, because the Kubernetes downward API sets them for missing labels.
func (c *Config) applyEnvironment(environ []string) error {
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		if value == "" {
			continue
		}
		switch {
		case name == envClusterID:
			c.ClusterID = value
		case name == envBrokerID:
			id, err := strconv.ParseInt(value, 10, 32)
			if err != nil {
				return fmt.Errorf("environment variable %s: %q: must be the broker's node.id, 0 or more", name, value)
			}
			c.BrokerID = int32(id)
		case name == envLocalZone:
			c.LocalZone = value
		case name == envHeaders:
			c.Tracing.Headers = value
		case name == envArchive:
			c.Archive = value
		case strings.HasPrefix(name, envZonePrefix) && strings.HasSuffix(name, envZoneSuffix):
			if err := c.setZoneURL(name, value); err != nil {
				return err
			}
		}
	}
	return nil
}

// setZoneURL sets the URL of the zone that an environment variable names. It fails if there is no such zone.
func (c *Config) setZoneURL(variable, value string) error {
	for i := range c.Zones {
		if variable == envZonePrefix+envName(c.Zones[i].Name)+envZoneSuffix {
			c.Zones[i].URL = value
			return nil
		}
	}
	return fmt.Errorf("environment variable %s: matches no configured zone", variable)
}

// envName returns a zone's name as it appears in an environment variable: use1-az4 becomes USE1_AZ4.
func envName(name string) string {
	return strings.ToUpper(strings.NewReplacer("-", "_", ".", "_").Replace(name))
}
