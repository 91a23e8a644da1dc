// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.zones;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Maps IP addresses to zones by longest prefix match. Immutable. */
final class Subnets {
    /** Describes the valid values, for the documentation and for error messages. */
    static final String FORM = "a list of SUBNET=ZONE, such as 10.0.0.0/20=zone-a,2001:db8:1::/48=zone-b";

    /** The zone of addresses that do not show where a client is, such as the addresses of a load balancer. */
    private static final String UNKNOWN_ZONE = "unknown";

    private static final Pattern ENTRY = Pattern.compile("(?<address>[^/=]+)/(?<prefixBits>\\d{1,3})=(?<zone>[^=]+)");

    /** The subnets, sorted so that the first match is the longest one. */
    private final List<Subnet> longestFirst = new ArrayList<>();

    /**
     * @param entries each has the form SUBNET=ZONE
     * @throws IllegalArgumentException if an entry is invalid, or if a subnet is listed twice
     */
    Subnets(List<String> entries) {
        for (String entry : entries) {
            longestFirst.add(Subnet.parse(entry));
        }
        longestFirst.sort(Comparator.comparingInt(Subnet::prefixBits).reversed());

        Set<String> seen = new HashSet<>();
        for (Subnet subnet : longestFirst) {
            boolean isNew = seen.add(subnet.cidr());
            if (!isNew) {
                throw new IllegalArgumentException(subnet.cidr() + " is listed twice");
            }
        }
    }

    /** Returns the zone of an address. Returns null if no subnet contains the address, or if its subnet is marked as unknown. */
    String zoneOf(InetAddress address) {
        byte[] bytes = address.getAddress();
        for (Subnet subnet : longestFirst) {
            if (subnet.contains(bytes)) {
                return subnet.zone.equals(UNKNOWN_ZONE) ? null : subnet.zone;
            }
        }
        return null;
    }

    /** Whether at least one subnet is in the zone. */
    boolean hasZone(String zone) {
        if (zone.equals(UNKNOWN_ZONE)) {
            return false;
        }
        for (Subnet subnet : longestFirst) {
            if (subnet.zone.equals(zone)) {
                return true;
            }
        }
        return false;
    }

    /**
     * An IPv4 or IPv6 subnet, and its zone.
     *
     * @param networkAddress the subnet's first address, in 4 or 16 bytes
     * @param prefixBits the number of leading bits that all addresses of the subnet share
     */
    private record Subnet(byte[] networkAddress, int prefixBits, String zone) {

        static Subnet parse(String entry) {
            Matcher parts = ENTRY.matcher(entry);
            if (!parts.matches()) {
                throw new IllegalArgumentException("\"" + entry + "\" is not SUBNET=ZONE");
            }
            byte[] address = parseAddress(parts.group("address"));
            int prefixBits = Integer.parseInt(parts.group("prefixBits"));
            int addressBits = Byte.SIZE * address.length;
            if (prefixBits > addressBits) {
                throw new IllegalArgumentException("in \"" + entry + "\" the prefix is longer than " + addressBits + " bits");
            }
            Subnet subnet = new Subnet(clearHostBits(address, prefixBits), prefixBits, parts.group("zone"));
            if (!Arrays.equals(address, subnet.networkAddress)) {
                throw new IllegalArgumentException("\"" + entry + "\" has host bits set; the subnet is " + subnet.cidr());
            }
            return subnet;
        }

        private static byte[] parseAddress(String literal) {
            // Brackets prevent a DNS lookup. They require IPv6 syntax, so an IPv4 address is written in its IPv4-mapped form.
            boolean isIpv6 = literal.contains(":");
            String bracketed = isIpv6 ? "[" + literal + "]" : "[::ffff:" + literal + "]";
            try {
                return InetAddress.getByName(bracketed).getAddress();
            } catch (UnknownHostException e) {
                throw new IllegalArgumentException("\"" + literal + "\" is not an IP address", e);
            }
        }

        /** Runs for every request that is counted, so it compares byte by byte instead of allocating a masked copy. */
        boolean contains(byte[] address) {
            if (address.length != networkAddress.length) {
                return false;
            }
            for (int i = 0; i < address.length; i++) {
                if (networkByte(address, prefixBits, i) != networkAddress[i]) {
                    return false;
                }
            }
            return true;
        }

        /** Returns the subnet in CIDR notation, such as 10.0.0.0/20. */
        String cidr() {
            try {
                return InetAddress.getByAddress(networkAddress).getHostAddress() + "/" + prefixBits;
            } catch (UnknownHostException e) {
                throw new IllegalStateException(e); // Unreachable: the address has a valid length.
            }
        }

        private static byte[] clearHostBits(byte[] address, int prefixBits) {
            byte[] network = new byte[address.length];
            for (int i = 0; i < network.length; i++) {
                network[i] = networkByte(address, prefixBits, i);
            }
            return network;
        }

        /** Returns one byte of an address, with the bits beyond the prefix cleared. */
        private static byte networkByte(byte[] address, int prefixBits, int index) {
            int remainingPrefixBits = prefixBits - Byte.SIZE * index;
            if (remainingPrefixBits >= Byte.SIZE) {
                return address[index];
            }
            if (remainingPrefixBits <= 0) {
                return 0;
            }
            int hostBits = Byte.SIZE - remainingPrefixBits;
            int mask = 0xff << hostBits;
            return (byte) (address[index] & mask);
        }
    }
}
