package subnets_test

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/client/subnets"
)

func parse(t *testing.T, value string) []subnets.Entry {
	t.Helper()
	var entries []subnets.Entry
	for item := range strings.SplitSeq(value, ",") {
		cidr, zone, _ := strings.Cut(item, "=")
		entry, err := subnets.NewEntry(cidr, zone)
		require.NoError(t, err)
		entries = append(entries, entry)
	}
	return entries
}

func TestNormalize(t *testing.T) {
	for _, tc := range []struct {
		name, input, want string
		conflicts         int
	}{
		{"sorted", "2001:db8::/64=a,10.0.2.0/24=b,10.0.0.0/24=a", "10.0.0.0/24=a,10.0.2.0/24=b,2001:db8::/64=a", 0},
		{"host bits", "10.0.0.7/24=a", "10.0.0.0/24=a", 0},
		{"duplicate", "10.0.0.0/24=a,10.0.0.0/24=a", "10.0.0.0/24=a", 0},
		{"node in its subnet", "10.0.0.5/32=a,10.0.0.0/20=a", "10.0.0.0/20=a", 0},
		{"same subnet in two zones", "10.0.0.0/24=a,10.0.0.0/24=b,10.0.0.0/24=c", "10.0.0.0/24=unknown", 1},
		{"nested in another zone", "10.0.0.0/24=b,10.0.0.0/16=a", "10.0.0.0/16=a,10.0.0.0/24=unknown", 1},
		{"siblings", "10.0.0.0/24=a,10.0.1.0/24=a,10.0.2.0/23=a", "10.0.0.0/22=a", 0},
		{"neighbors that are not siblings", "10.0.1.0/24=a,10.0.2.0/24=a", "10.0.1.0/24=a,10.0.2.0/24=a", 0},
		{"IPv6 siblings", "2001:db8::/128=a,2001:db8::1/128=a", "2001:db8::/127=a", 0},
		{"IPv4 is not part of IPv6", "::/0=a,10.0.0.0/8=b", "10.0.0.0/8=b,::/0=a", 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			table := subnets.Normalize(parse(t, tc.input))
			require.Equal(t, tc.want, subnets.Format(table.Entries))
			require.Len(t, table.Conflicts, tc.conflicts)
		})
	}
}

// The agent's longest prefix match on the table must give each address the zone on which the input agrees.
func TestNormalizeKeepsTheZoneOfEveryAddress(t *testing.T) {
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 0))
		var items []string
		for range 1 + random.IntN(12) {
			items = append(items, fmt.Sprintf("10.0.0.%d/%d=zone%d", random.IntN(16), 29+random.IntN(4), random.IntN(2)))
		}
		input := parse(t, strings.Join(items, ","))
		table := subnets.Normalize(input)
		for host := range byte(17) {
			address := netip.AddrFrom4([4]byte{10, 0, 0, host})
			require.Equal(t, agreedZone(input, address), longestMatch(table.Entries, address), "seed %d, %v in %v", seed, address, items)
		}
	}
}

func agreedZone(entries []subnets.Entry, address netip.Addr) string {
	zone := ""
	for _, entry := range entries {
		if !entry.Subnet.Contains(address) {
			continue
		}
		if zone != "" && zone != entry.Zone {
			return subnets.UnknownZone
		}
		zone = entry.Zone
	}
	return zone
}

func longestMatch(entries []subnets.Entry, address netip.Addr) string {
	var longest subnets.Entry // The zero prefix has -1 bits.
	for _, entry := range entries {
		if entry.Subnet.Contains(address) && entry.Subnet.Bits() > longest.Subnet.Bits() {
			longest = entry
		}
	}
	return longest.Zone
}
