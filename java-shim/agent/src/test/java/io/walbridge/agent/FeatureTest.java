// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import static java.util.stream.Collectors.joining;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.KafkaTransformer.Selection;
import io.walbridge.agent.durable.AckEvents;
import io.walbridge.agent.hook.KafkaVersion;
import io.walbridge.agent.hook.StockKafka;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;
import java.util.stream.Stream;

class FeatureTest {
    private static final String GUARDED = "ACCOUNTING SELECTOR RELAY PRODUCE_PIPELINING DURABLE_ACKS";

    private static String refused(String version, Selection woven, Map<String, ?> properties) {
        return Stream.of(Feature.values()).filter(feature -> feature.refusal(version, woven, properties).isPresent())
                .map(Feature::name).collect(joining(" "));
    }

    @Test
    void testedVersionsAreThoseOfTheHarness() {
        assertEquals(StockKafka.cached().stream().map(kafka -> kafka.version().replaceFirst("\\.\\d+$", ""))
                .collect(Collectors.toSet()), Set.copyOf(KafkaVersion.TESTED));
    }

    @ParameterizedTest
    @CsvSource({
        "4.4.0, , ''", "4.4.7, , ''", "4.1.0.redhat-00003, , ''",
        "4.5.0, , " + GUARDED, "4.40.0, , " + GUARDED, "3.8.1, , " + GUARDED, "8.1.0-ccs, , " + GUARDED,
        "of unknown version, , " + GUARDED,
        "4.5.0, ' True ', ''", "4.5.0, false, " + GUARDED, "4.5.0, yes, " + GUARDED,
    })
    void untestedVersionsNeedTheOverride(String version, String override, String want) {
        Map<String, ?> properties = override == null ? Map.of() : Map.of(KafkaVersion.ALLOW_UNTESTED, override);
        assertEquals(want, refused(version, new Selection(true, true), properties));
    }

    @Test
    void anInvalidValueDoesNotDisableDurableAcks() {
        assertTrue(Feature.hasDurableAcks(Map.of(AckEvents.ENABLE, "yes")));
        assertTrue(Feature.hasDurableAcks(Map.of("remote.log.wal.durable.acks.enable", "true")));
        assertFalse(Feature.hasDurableAcks(Map.of(AckEvents.ENABLE, " False ")));
        assertFalse(Feature.hasDurableAcks(Map.of(AckEvents.TOPICS, "t")));
    }

    @Test
    void featuresNeverRunWithoutTheirHooks() {
        assertEquals("", refused("4.4.0", new Selection(true, false), Map.of()));
        assertEquals("DURABLE_ACKS", refused("4.4.0", new Selection(true, false), Map.of(AckEvents.ENABLE, "true")));
        assertEquals("ACCOUNTING SELECTOR RELAY PRODUCE_PIPELINING", refused("4.4.0", new Selection(false, true), Map.of()));
    }
}
