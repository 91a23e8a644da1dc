// Package subnets computes the value of the broker property walbridge.subnets, for `walbridge zones`.
//
// The property is a list of entries of the form SUBNET=ZONE. The agent looks up a client's IP address in that list to
// find the client's zone, and the entry with the longest matching prefix wins. [ReadNodes] derives entries from the nodes
// of a Kubernetes cluster. [Normalize] turns entries from any source into a short list that the agent accepts, and
// [Format] writes that list in the property's syntax. [Sources.Collect] does so for the nodes and for the subnets of VPCs.
// [Parse] reads the property, for the flag --subnets.
package subnets

import (
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// UnknownZone is the zone that tells the agent not to derive a zone from an address.
const UnknownZone = "unknown"

// MaxValueBytes is the length of the longest value that Kafka's controller accepts for a dynamic property.
const MaxValueBytes = 32767

// Entry states that the addresses of a subnet are in a zone.
type Entry struct {
	Subnet netip.Prefix `json:"subnet"`
	Zone   string       `json:"zone"`
}

// validZone matches the zone names that need no escaping in the property, in kafka-configs.sh or in a shell.
var validZone = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)

// NewEntry returns the entry for a subnet in CIDR notation. It clears the host bits, because the agent rejects them.
func NewEntry(cidr, zone string) (Entry, error) {
	subnet, err := netip.ParsePrefix(cidr)
	if err != nil || subnet.Addr().Is4In6() {
		return Entry{}, fmt.Errorf("%q is not a subnet such as 10.0.0.0/20 or 2001:db8::/64", cidr)
	}
	if !validZone.MatchString(zone) {
		return Entry{}, fmt.Errorf("the zone %q must consist of letters, digits, dots, hyphens and underscores", zone)
	}
	return Entry{Subnet: subnet.Masked(), Zone: zone}, nil
}

// Table is a list of entries that the agent accepts.
type Table struct {
	// Entries is sorted by address, and has no subnet twice.
	Entries []Entry
	// Conflicts holds the subnets that the input placed in more than one zone. Their zone in Entries is [UnknownZone].
	Conflicts []netip.Prefix
}

// Normalize returns a table that gives each address the zone on which all the entries that contain the address agree.
// If those entries disagree, as they can for VPCs with overlapping ranges, the address gets [UnknownZone], because a wrong
// zone would direct a consumer to a replica in another AZ.
func Normalize(entries []Entry) Table {
	zones, conflicts := resolveOverlaps(entries)
	mergeSiblings(zones)
	return Table{Entries: zones.sortedEntries(), Conflicts: conflicts}
}

// zoneBySubnet is a table under construction. As in the agent, the longest prefix wins.
type zoneBySubnet map[netip.Prefix]string

func (z zoneBySubnet) sortedEntries() []Entry {
	var entries []Entry
	for _, subnet := range slices.SortedFunc(maps.Keys(z), netip.Prefix.Compare) {
		entries = append(entries, Entry{Subnet: subnet, Zone: z[subnet]})
	}
	return entries
}

// lookUp returns the zone of the longest prefix that contains the whole subnet, or false if no prefix does.
func (z zoneBySubnet) lookUp(subnet netip.Prefix) (string, bool) {
	for bits := subnet.Bits(); bits >= 0; bits-- {
		enclosing := netip.PrefixFrom(subnet.Addr(), bits).Masked()
		zone, isListed := z[enclosing]
		if isListed {
			return zone, true
		}
	}
	return "", false
}

// resolveOverlaps drops the entries that add nothing to an enclosing entry. It marks the entries that contradict an
// enclosing entry as unknown, and also returns their subnets.
func resolveOverlaps(entries []Entry) (zoneBySubnet, []netip.Prefix) {
	// Two subnets overlap only if one contains the other, and this order puts the containing subnet first.
	sorted := slices.Clone(entries)
	slices.SortFunc(sorted, func(a, b Entry) int { return a.Subnet.Compare(b.Subnet) })

	zones := zoneBySubnet{}
	var conflicts []netip.Prefix
	for _, entry := range sorted {
		enclosingZone, isEnclosed := zones.lookUp(entry.Subnet)
		switch {
		case !isEnclosed:
			zones[entry.Subnet] = entry.Zone
		case enclosingZone != entry.Zone && enclosingZone != UnknownZone:
			zones[entry.Subnet] = UnknownZone
			conflicts = append(conflicts, entry.Subnet)
		}
	}
	return zones, conflicts
}

// mergeSiblings replaces the two halves of a subnet with that subnet if both halves are in the same zone. This shortens
// the list, which the agent searches from start to end, and whose length Kafka limits.
func mergeSiblings(zones zoneBySubnet) {
	// A merge creates a subnet that is one bit shorter, which the next round may merge again.
	const ipv6Bits = 128
	for bits := ipv6Bits; bits > 0; bits-- {
		halvesByParent := map[netip.Prefix][]netip.Prefix{}
		for subnet := range zones {
			if subnet.Bits() == bits {
				parent := netip.PrefixFrom(subnet.Addr(), bits-1).Masked()
				halvesByParent[parent] = append(halvesByParent[parent], subnet)
			}
		}
		for parent, halves := range halvesByParent {
			if len(halves) == 2 && zones[halves[0]] == zones[halves[1]] {
				zones[parent] = zones[halves[0]]
				delete(zones, halves[0])
				delete(zones, halves[1])
			}
		}
	}
}

// Format returns the entries as the value of walbridge.subnets.
func Format(entries []Entry) string {
	var items []string
	for _, entry := range entries {
		items = append(items, entry.Subnet.String()+"="+entry.Zone)
	}
	return strings.Join(items, ",")
}
