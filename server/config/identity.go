package config

import (
	"fmt"
	"regexp"
)

var clusterIDPattern = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)

// HasIdentity reports whether both ClusterID and BrokerID are set.
func (c *Config) HasIdentity() bool { return c.ClusterID != "" && c.BrokerID >= 0 }

// CheckClusterID returns an error unless id is valid. Object names start with it.
func CheckClusterID(id string) error {
	if !clusterIDPattern.MatchString(id) {
		return fmt.Errorf("cluster id %.100q: must be 1 to 64 letters, digits, _ and -", id)
	}
	return nil
}

// ZoneOf returns the zone whose bucket is local to a rack, or "" if there is none. A rack matches a zone's name, or the
// AZ ID in the name of its S3 directory bucket. A single bucket, such as a regional one, serves all racks.
func (c *Config) ZoneOf(rack string) (name string) {
	for _, z := range c.Zones {
		if z.Name == rack || len(c.Zones) == 1 {
			return z.Name
		}
		if rack != "" && s3Name(z.URL).ZoneID == rack {
			name = z.Name // The search continues, because a matching name takes precedence.
		}
	}
	return name
}
