package subnets

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// Lookup finds the zones of addresses as the agent does. The zero value has no subnets.
type Lookup struct{ zones zoneBySubnet }

// Parse reads a list of SUBNET=ZONE, separated by commas. It accepts both the value of walbridge.subnets, and the whole line that
// `walbridge zones` prints.
func Parse(text string) (Lookup, error) {
	list := strings.TrimPrefix(strings.TrimSpace(text), "walbridge.subnets=")
	list = strings.Trim(list, "[]")
	if list == "" {
		return Lookup{}, errors.New("the list is empty")
	}
	zones := zoneBySubnet{}
	for item := range strings.SplitSeq(list, ",") {
		item = strings.TrimSpace(item)
		cidr, zone, hasZone := strings.Cut(item, "=")
		if !hasZone {
			return Lookup{}, fmt.Errorf("%q is not SUBNET=ZONE, such as 10.0.0.0/20=us-east-1a", item)
		}
		entry, err := NewEntry(cidr, zone)
		if err != nil {
			return Lookup{}, err
		}
		if zones[entry.Subnet] != "" {
			return Lookup{}, fmt.Errorf("%v is listed twice", entry.Subnet)
		}
		zones[entry.Subnet] = entry.Zone
	}
	return Lookup{zones: zones}, nil
}

// ZoneOf returns the zone of the longest prefix that contains an IP address. It returns "" if there is no such prefix, if its zone
// is [UnknownZone], or if the address is invalid.
func (l Lookup) ZoneOf(address string) string {
	parsed, err := netip.ParseAddr(address)
	if err != nil || len(l.zones) == 0 {
		return ""
	}
	parsed = parsed.Unmap()
	zone, _ := l.zones.lookUp(netip.PrefixFrom(parsed, parsed.BitLen()))
	if zone == UnknownZone {
		return ""
	}
	return zone
}

// addTo returns the given entries and those of l, sorted by address. If both have a subnet, its zone is that of l.
func (l Lookup) addTo(entries []Entry) []Entry {
	zones := zoneBySubnet{}
	for _, entry := range entries {
		zones[entry.Subnet] = entry.Zone
	}
	maps.Copy(zones, l.zones)
	return zones.sortedEntries()
}

// CheckZones returns an error if the subnets have zones, but none of the brokers' zones. The zones then probably have different
// names, and all traffic would count as cross-AZ.
func (l Lookup) CheckZones(brokerZones []string) error {
	zones := slices.Compact(slices.Sorted(maps.Values(l.zones)))
	zones = slices.DeleteFunc(zones, func(zone string) bool { return zone == UnknownZone })
	hasBroker := func(zone string) bool { return slices.Contains(brokerZones, zone) }
	if len(zones) == 0 || len(brokerZones) == 0 || slices.ContainsFunc(zones, hasBroker) {
		return nil
	}
	return fmt.Errorf("the subnets are in %s, but the brokers' racks are %s; if the racks are AZ IDs, as on Amazon MSK, run "+
		"walbridge zones with --zone-ids", strings.Join(zones, ", "), strings.Join(brokerZones, ", "))
}
