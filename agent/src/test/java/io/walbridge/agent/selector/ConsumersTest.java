// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.zones.Zones;
import io.walbridge.proto.v1.SelectorEvent;
import io.walbridge.proto.v1.SelectorReason;
import org.apache.kafka.common.message.FetchRequestData;
import org.apache.kafka.common.network.ClientInformation;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.requests.FetchRequest;
import org.apache.kafka.common.requests.RequestContext;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

import java.net.InetAddress;
import java.util.List;
import java.util.Map;

class ConsumersTest {
    private static final ClientInformation JAVA = new ClientInformation("apache-kafka-java", "4.0.2");

    private final Zones zones = new Zones();
    private final SelectorConfig config = new SelectorConfig();
    private final Consumers consumers = new Consumers(zones, config);

    @BeforeEach
    void configure() {
        zones.reconfigure(Map.of(Zones.SUBNETS, "127.0.0.0/8=b"));
        config.reconfigure(Map.of());
    }

    @Test
    void theRackOverridesTheSubnet() {
        assertEquals("b", consumer("c", "", JAVA).zone());
        assertEquals("a", consumer("c", "a", JAVA).zone());
        zones.reconfigure(Map.of());
        assertNull(consumer("c", "", JAVA).zone());
    }

    @Test
    void aRackCanBeSmallerThanItsZone() {
        zones.reconfigure(Map.of(Zones.RACKS, "a/1=a,a/2=a"));
        assertEquals("a", consumer("c", "a/2", JAVA).zone());
    }

    @Test
    void anAddressCanBeMarkedAsUnknown() {
        zones.reconfigure(Map.of(Zones.SUBNETS, "127.0.0.0/8=b,127.0.0.1/32=unknown"));
        assertNull(consumer("c", "", JAVA).zone());
    }

    @Test
    void keepsTheSubnetsIfTheNewOnesAreInvalid() {
        zones.reconfigure(Map.of(Zones.SUBNETS, "127.0.0.1/8=c", Zones.SELECTOR, "true"));
        assertEquals("b", consumer("c", "", JAVA).zone());
        assertTrue(zones.isSelectorEnabled());
    }

    @Test
    void anUnknownLibraryNeedsARack() {
        assertTrue(consumer("java", "", JAVA).isRedirectable());
        assertFalse(consumer("c", "", ClientInformation.EMPTY).isRedirectable());
        assertTrue(consumer("c", "b", ClientInformation.EMPTY).isRedirectable());
    }

    @Test
    void classifiesAConnectionOnceForEachClientIdAndSettings() {
        ConsumerFetch.Client client = consumer("c", "", JAVA).client();
        assertSame(client, consumer("c", "", JAVA).client());

        config.reconfigure(Map.of(SelectorConfig.EXCLUDED_CLIENTS, "c"));
        assertFalse(consumer("c", "", JAVA).client().isSelected());
        assertTrue(consumer("d", "", JAVA).client().isSelected());
    }

    @Test
    void keepsOnlyTruncatedText() {
        String huge = "x".repeat(Short.MAX_VALUE);
        ConsumerFetch consumer = consumer(huge, huge, new ClientInformation(huge, huge));
        assertEquals(256, consumer.client().id().length());
        assertEquals(128 + 1 + 128, consumer.client().software().length());
        assertEquals(128, consumer.zone().length());
    }

    @Test
    void anIdThatIsTooLongForThePatternsMayBeExcluded() {
        String tooLong = "x".repeat(300) + "-billing";
        assertTrue(consumer(tooLong, "", JAVA).client().isSelected());
        config.reconfigure(Map.of(SelectorConfig.EXCLUDED_CLIENTS, ".*-billing"));
        assertFalse(consumer(tooLong, "", JAVA).client().isSelected());
        assertTrue(consumer("x".repeat(255), "", JAVA).client().isSelected());
    }

    @Test
    void ignoresReplicasAndOldConsumers() {
        assertNull(consumers.describe(context("c", JAVA), new FetchRequest(new FetchRequestData().setReplicaId(2), (short) 12)));
        assertNull(consumers.describe(context("c", JAVA), new FetchRequest(new FetchRequestData(), (short) 10)));
    }

    @Test
    void theLogKeepsTheLatestClientsOfEachReason() {
        ConsumerLog log = new ConsumerLog();
        log.record(consumer("x".repeat(1_000), "west", JAVA), "orders", SelectorReason.SELECTOR_REASON_BEHIND, 0);
        for (int i = 0; i < 100; i++) {
            log.record(consumer("c" + i, "", JAVA), "logs", SelectorReason.SELECTOR_REASON_DISABLED, 0);
        }
        List<SelectorEvent> events = log.recent(2_000_000_000L);
        assertEquals(1 + ConsumerLog.MAX_PER_REASON, events.size());
        assertEquals(SelectorEvent.newBuilder().setReason(SelectorReason.SELECTOR_REASON_BEHIND).setClientId("x".repeat(128))
                .setSoftware("apache-kafka-java 4.0.2").setZone("west").setTopic("orders").setSecondsAgo(2).build(), events.get(0));
        assertEquals("c99", events.get(ConsumerLog.MAX_PER_REASON).getClientId());
        assertEquals(List.of(), log.recent(ConsumerLog.RETENTION.toNanos() + 1));
    }

    @Test
    void theLogKeepsEachZoneOfAClientId() {
        ConsumerLog log = new ConsumerLog();
        for (String rack : List.of("wset", "west", "west")) {
            log.record(consumer("rdkafka", rack, JAVA), "orders", SelectorReason.SELECTOR_REASON_NO_REPLICA_IN_ZONE, 0);
        }
        assertEquals(List.of("wset", "west"), log.recent(0).stream().map(SelectorEvent::getZone).toList());
    }

    private ConsumerFetch consumer(String clientId, String rack, ClientInformation library) {
        return consumers.describe(context(clientId, library), new FetchRequest(new FetchRequestData().setRackId(rack), (short) 11));
    }

    private static RequestContext context(String clientId, ClientInformation library) {
        return new RequestContext(new RequestHeader(ApiKeys.FETCH, (short) 11, clientId, 1), "connection", InetAddress.getLoopbackAddress(),
                KafkaPrincipal.ANONYMOUS, new ListenerName("L"), SecurityProtocol.PLAINTEXT, library, false);
    }
}
