package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const (
	envClusterID   = "WALBRIDGE_CLUSTER_ID"
	envBrokerID    = "WALBRIDGE_BROKER_ID"
	envLocalZone   = "WALBRIDGE_LOCAL_ZONE"
	envCertificate = "WALBRIDGE_TLS_CERTIFICATE"
	envKey         = "WALBRIDGE_TLS_KEY"
	envCA          = "WALBRIDGE_TLS_CA"
	envHeaders     = "WALBRIDGE_TRACING_HEADERS"
	envArchive     = "WALBRIDGE_ARCHIVE_URL"
	envZone        = "WALBRIDGE_ZONE_"
	envURL         = "_URL"
)

// fromEnvironment reads secrets, and what differs between brokers, so that one file can serve all of them. It reads
// nothing else from the environment. An empty variable is as good as none: Kubernetes sets it so if a label is missing.
func (c *Config) fromEnvironment(environ []string) error {
	tls := map[string]*string{envCertificate: &c.TLS.Certificate, envKey: &c.TLS.Key, envCA: &c.TLS.CA}
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		switch {
		case value == "":
		case name == envClusterID:
			c.ClusterID = value
		case name == envBrokerID:
			id, err := strconv.ParseInt(value, 10, 32)
			if err != nil {
				return fmt.Errorf("environment variable %s: %q: must be the broker's node.id, 0 or more", name, value)
			}
			c.BrokerID = int32(id)
		case name == envLocalZone:
			c.localZone(value)
		case tls[name] != nil:
			if c.Relay.Listen != "" { // Nothing else needs a certificate on a unix socket.
				*tls[name] = value
			}
		case name == envHeaders:
			c.Tracing.Headers = value
		case name == envArchive:
			c.Archive = value
		case strings.HasPrefix(name, envZone) && strings.HasSuffix(name, envURL):
			if err := c.zoneURL(name, value); err != nil {
				return err
			}
		}
	}
	return nil
}

// localZone takes the zone that the host is in. S3 Express, for example, is not in every zone.
func (c *Config) localZone(name string) {
	if slices.ContainsFunc(c.Zones, func(z Zone) bool { return z.Name == name }) {
		c.LocalZone = name
	} else {
		c.Elsewhere = name
	}
}

func (c *Config) zoneURL(variable, value string) error {
	for i := range c.Zones {
		if variable == envZone+capitals(c.Zones[i].Name)+envURL {
			c.Zones[i].URL = value
			return nil
		}
	}
	return fmt.Errorf("environment variable %s: matches no configured zone", variable)
}

func capitals(name string) string {
	return strings.ToUpper(strings.NewReplacer("-", "_", ".", "_").Replace(name))
}
