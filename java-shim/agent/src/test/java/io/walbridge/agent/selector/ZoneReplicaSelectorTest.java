// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import kafka.server.share.DelayedShareFetch;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.replica.ClientMetadata.DefaultClientMetadata;
import org.apache.kafka.common.replica.PartitionView.DefaultPartitionView;
import org.apache.kafka.common.replica.ReplicaView;
import org.apache.kafka.common.replica.ReplicaView.DefaultReplicaView;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

import java.net.InetAddress;
import java.util.Map;
import java.util.Set;

class ZoneReplicaSelectorTest {
    private static final String IN_B = "10.0.16.9";

    private final ReplicaView leader = replica(1, "a", 100, 0);
    private final ReplicaView follower = replica(2, "b", 100, 500);

    private boolean shouldRedirect = true;
    private final Zones zones = new Zones();
    private final ZoneReplicaSelector selector = new ZoneReplicaSelector(zones, () -> shouldRedirect);

    @BeforeEach
    void configure() {
        zones.reconfigure(Map.of("walbridge.subnets", "10.0.0.0/20=a, 10.0.16.0/20=b, 10.0.32.0/20=c",
                "broker.rack", "a"));
    }

    @Test
    void sendsAConsumerToTheReplicaInItsZone() throws Exception {
        assertEquals(follower, selected("", IN_B, leader, follower));
    }

    @Test
    void clientRackOverridesTheSubnet() throws Exception {
        assertEquals(leader, selected("a", IN_B, leader, follower));
        assertEquals(follower, selected("b", "10.0.0.9", leader, follower));
        assertEquals(leader, selected("elsewhere", IN_B, leader, follower));
    }

    @Test
    void staysWithALeaderInTheZone() throws Exception {
        assertEquals(leader, selected("", "10.0.0.9", leader, replica(3, "a", 100, 0)));
    }

    @Test
    void choosesTheLeaderWithoutALocalReplica() throws Exception {
        assertEquals(leader, selected("", "10.0.32.9", leader, follower));
        assertEquals(leader, selected("", "192.0.2.1", leader, follower));
        assertEquals(leader, selected("", IN_B, leader, new DefaultReplicaView(Node.noNode(), 100, 0)));
    }

    /** A lagging replica stays in the ISR for 30 s, or indefinitely if it lags slightly less. */
    @Test
    void avoidsAReplicaThatLags() throws Exception {
        ReplicaView lagging = replica(2, "b", 100, 2_001);
        assertEquals(leader, selected("", IN_B, leader, lagging));
        assertEquals(replica(3, "b", 90, 10), selected("", IN_B, leader, lagging, replica(3, "b", 90, 10)));
    }

    @Test
    void choosesTheMostCaughtUpReplica() throws Exception {
        ReplicaView most = replica(3, "b", 99, 10);
        assertEquals(most, selected("", IN_B, leader, replica(2, "b", 98, 0), most));
    }

    /** A client that ignores the preferred replica still gets records. */
    @Test
    void redirectsOnlyPartOfTheTime() throws Exception {
        shouldRedirect = false;
        assertEquals(leader, selected("", IN_B, leader, follower));
        ZoneReplicaSelector real = new ZoneReplicaSelector(zones, ZoneReplicaSelector::isRedirectSlice);
        long end = System.nanoTime() + 20_000_000_000L;
        boolean toLeader = false;
        boolean toFollower = false;
        while (!(toLeader && toFollower) && System.nanoTime() < end) {
            ReplicaView selected = selected(real, "", IN_B, leader, follower);
            toLeader |= selected.equals(leader);
            toFollower |= selected.equals(follower);
            Thread.sleep(10);
        }
        assertTrue(toLeader, "never to the leader");
        assertTrue(toFollower, "never to the follower");
    }

    /** Share consumers cannot be redirected and would get no records. */
    @Test
    void keepsShareGroupsAtTheLeader() throws Exception {
        assertEquals(leader, DelayedShareFetch.read(() -> selected("", IN_B, leader, follower)));
    }

    @Test
    void needsNoSubnets() throws Exception {
        zones.reconfigure(Map.of());
        assertEquals(leader, selected("", IN_B, leader, follower));
        assertEquals(follower, selected("b", IN_B, leader, follower));
    }

    @Test
    void ignoresAddressesThatAreMarkedAsUnknown() throws Exception {
        zones.reconfigure(Map.of(Zones.SUBNETS, "10.0.16.0/20=b," + IN_B + "/32=unknown"));
        assertEquals(leader, selected("", IN_B, leader, replica(3, "unknown", 100, 0), follower));
    }

    @Test
    void comparesTheZonesOfRacks() throws Exception {
        zones.reconfigure(Map.of(Zones.SUBNETS, "10.0.16.0/20=b", Zones.RACKS, "b/1=b,b/2=b"));
        ReplicaView racked = replica(2, "b/1", 100, 0);
        assertEquals(racked, selected("", IN_B, leader, racked));
        assertEquals(racked, selected("b/2", "192.0.2.1", leader, racked));
    }

    @Test
    void keepsTheSubnetsIfTheNewOnesAreInvalid() throws Exception {
        zones.reconfigure(Map.of(Zones.SUBNETS, "10.0.17.0/20=c", Zones.SELECTOR, "true"));
        assertEquals(follower, selected("", IN_B, leader, follower));
        assertTrue(zones.isSelectorEnabled());
    }

    private ReplicaView selected(String rack, String address, ReplicaView... replicas) throws Exception {
        return selected(selector, rack, address, replicas);
    }

    private static ReplicaView selected(ZoneReplicaSelector selector, String rack, String address,
            ReplicaView... replicas) throws Exception {
        var client = new DefaultClientMetadata(rack, "c", InetAddress.getByName(address), KafkaPrincipal.ANONYMOUS,
                "L");
        var partition = new DefaultPartitionView(Set.of(replicas), replicas[0]);
        return selector.select(new TopicPartition("t", 0), client, partition).orElseThrow();
    }

    private static ReplicaView replica(int broker, String rack, long logEnd, long lag) {
        return new DefaultReplicaView(new Node(broker, "host", 9092, rack), logEnd, lag);
    }
}
