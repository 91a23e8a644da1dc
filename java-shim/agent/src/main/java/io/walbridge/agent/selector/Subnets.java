// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.Arrays;
import java.util.Comparator;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Maps IP addresses to zones by longest prefix match. Immutable. */
final class Subnets {
    static final String FORM = "a list of SUBNET=ZONE, such as 10.0.0.0/20=zone-a,2001:db8:1::/48=zone-b";

    /** The zone of addresses that do not show where a client is, such as those of a load balancer. */
    static final String UNKNOWN = "unknown";

    private static final Pattern ENTRY = Pattern.compile("([^/=]+)/(\\d{1,3})=([^=]+)");

    private final List<Subnet> longestFirst;

    /** @throws IllegalArgumentException if an entry is invalid or a duplicate */
    Subnets(List<String> entries) {
        longestFirst = entries.stream().map(Subnet::parse)
                .sorted(Comparator.comparingInt(Subnet::prefix).reversed()).toList();
        Set<String> seen = new HashSet<>();
        for (Subnet subnet : longestFirst) {
            if (!seen.add(subnet.name())) {
                throw new IllegalArgumentException(subnet.name() + " is listed twice");
            }
        }
    }

    /** Returns null if no subnet contains the address, or if its subnet is marked as unknown. */
    String rack(InetAddress address) {
        byte[] bytes = address.getAddress();
        for (Subnet subnet : longestFirst) {
            if (subnet.contains(bytes)) {
                return subnet.rack.equals(UNKNOWN) ? null : subnet.rack;
            }
        }
        return null;
    }

    boolean hasRack(String rack) {
        return !rack.equals(UNKNOWN) && longestFirst.stream().anyMatch(subnet -> subnet.rack.equals(rack));
    }

    private static byte masked(byte[] address, int bits, int index) {
        return (byte) (address[index] & (0xff00 >> Math.max(0, Math.min(8, bits - 8 * index))));
    }

    private static byte[] masked(byte[] address, int bits) {
        byte[] masked = new byte[address.length];
        for (int i = 0; i < masked.length; i++) {
            masked[i] = masked(address, bits, i);
        }
        return masked;
    }

    /** @param first the network address */
    private record Subnet(byte[] first, int prefix, String rack) {

        static Subnet parse(String entry) {
            Matcher parts = ENTRY.matcher(entry);
            if (!parts.matches()) {
                throw new IllegalArgumentException("\"" + entry + "\" is not SUBNET=ZONE");
            }
            byte[] address = address(parts.group(1));
            int prefix = Integer.parseInt(parts.group(2));
            int bits = 8 * address.length;
            if (prefix > bits) {
                throw new IllegalArgumentException("in \"" + entry + "\" the prefix is longer than " + bits + " bits");
            }
            Subnet subnet = new Subnet(masked(address, prefix), prefix, parts.group(3));
            if (!Arrays.equals(address, subnet.first)) {
                throw new IllegalArgumentException("\"" + entry + "\" has host bits set; the subnet is "
                        + subnet.name());
            }
            return subnet;
        }

        boolean contains(byte[] address) {
            boolean matches = address.length == first.length;
            for (int i = 0; matches && i < first.length; i++) {
                matches = masked(address, prefix, i) == first[i];
            }
            return matches;
        }

        String name() {
            try {
                return InetAddress.getByAddress(first).getHostAddress() + "/" + prefix;
            } catch (UnknownHostException e) {
                throw new IllegalStateException(e); // Unreachable: the length is valid.
            }
        }

        private static byte[] address(String literal) {
            try {
                // Brackets prevent a DNS lookup. They require IPv6 syntax, hence the IPv4-mapped form.
                String prefix = literal.contains(":") ? "[" : "[::ffff:";
                return InetAddress.getByName(prefix + literal + "]").getAddress();
            } catch (UnknownHostException e) {
                throw new IllegalArgumentException("\"" + literal + "\" is not an IP address", e);
            }
        }
    }
}
