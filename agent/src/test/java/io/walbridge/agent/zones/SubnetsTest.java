// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.zones;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

import java.net.InetAddress;
import java.util.List;

class SubnetsTest {
    private static final Subnets SUBNETS = new Subnets(List.of("10.0.0.0/8=all", "10.0.16.0/20=b", "10.0.16.7/32=host",
            "2001:db8::/32=six", "2001:db8:0:8000::/49=half", "192.168.0.0/17=low"));

    @ParameterizedTest
    @CsvSource(nullValues = "none", value = {
        "10.1.2.3, all", "10.0.15.255, all", "10.0.16.0, b", "10.0.31.255, b", "10.0.32.0, all", "10.0.16.7, host",
        "11.0.0.0, none", "192.168.127.255, low", "192.168.128.0, none", "::ffff:10.1.2.3, all",
        "2001:db8::1, six", "2001:db8:0:8001::1, half", "2001:db9::1, none", "::1, none"})
    void theLongestPrefixWins(String address, String rack) throws Exception {
        assertEquals(rack, SUBNETS.zoneOf(InetAddress.getByName(address)));
    }

    @Test
    void zeroLengthPrefixMatchesItsAddressFamily() throws Exception {
        Subnets subnets = new Subnets(List.of("0.0.0.0/0=four", "::/0=six"));
        assertEquals("four", subnets.zoneOf(InetAddress.getByName("203.0.113.9")));
        assertEquals("six", subnets.zoneOf(InetAddress.getByName("2001:db8::9")));
    }

    @ParameterizedTest
    @CsvSource({
        "10.0.0.0=a,                  \"10.0.0.0=a\" is not SUBNET=ZONE",
        "10.0.0.0/20,                 \"10.0.0.0/20\" is not SUBNET=ZONE",
        "10.0.0.0/20=,                \"10.0.0.0/20=\" is not SUBNET=ZONE",
        "10.0.0.0/20=a 10.1.0.0/20=b, is not SUBNET=ZONE",
        "10.0.0.0/33=a,               longer than 32 bits",
        "2001:db8::/129=a,            longer than 128 bits",
        "10.0.0/20=a,                 \"10.0.0\" is not an IP address",
        "10.0.0.256/20=a,             \"10.0.0.256\" is not an IP address",
        "localhost/20=a,              \"localhost\" is not an IP address",
        "x::1/20=a,                   \"x::1\" is not an IP address",
        "10.0.17.0/20=a,              has host bits set; the subnet is 10.0.16.0/20",
        "10.0.0.0/20=a;10.0.0.0/20=b, 10.0.0.0/20 is listed twice"})
    void rejectsInvalidEntries(String entries, String reason) {
        Exception e = assertThrows(IllegalArgumentException.class, () -> new Subnets(List.of(entries.split(";"))));
        assertTrue(e.getMessage().contains(reason), e.getMessage());
    }
}
