// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import static java.util.stream.Collectors.joining;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import net.bytebuddy.ByteBuddy;
import net.bytebuddy.description.modifier.Visibility;
import net.bytebuddy.dynamic.DynamicType;
import net.bytebuddy.dynamic.loading.ClassLoadingStrategy;
import net.bytebuddy.implementation.FixedValue;
import org.apache.kafka.common.config.AbstractConfig;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;

class KafkaHooksTest {
    private static final Path PAGE = Path.of("../../docs/reference/kafka-versions.md");

    /** The page's first table must be what the agent decides on each version's jars. */
    @Test
    void documentsTheFeaturesOfEveryVersion() throws IOException {
        List<String> table = new ArrayList<>(List.of("| Kafka | fetch from follower | "
                + Stream.of(Feature.values()).map(Feature::toString).collect(joining(" | ")) + " |",
                "|---".repeat(2 + Feature.values().length) + "|"));
        Map<String, Map<Feature, String>> reasons = new HashMap<>();
        for (StockKafka kafka : StockKafka.cached()) {
            try (var loader = kafka.loader()) {
                Map<Feature, String> unsupported = Feature.unsupported(loader, Map.of());
                reasons.put(kafka.version(), unsupported);
                // Fetch from follower has no hooks. LinkageTest checks it on every version.
                table.add("| " + kafka.version() + " | yes | " + Stream.of(Feature.values())
                        .map(feature -> unsupported.containsKey(feature) ? "**no**" : "yes").collect(joining(" | "))
                        + " |");
            }
        }
        assertEquals(String.join("\n", table), Files.readAllLines(PAGE).stream()
                .dropWhile(line -> !line.startsWith("|")).takeWhile(line -> line.startsWith("|"))
                .collect(joining("\n")), reasons.toString());
    }

    @ParameterizedTest
    @CsvSource({
        "kafka.server.AbstractFetcherThread, partitionMapCond, RELAY PRODUCE_PIPELINING",
        "kafka.network.Processor, tryUnmuteChannel, PRODUCE_PIPELINING",
        "org.apache.kafka.storage.internals.epoch.LeaderEpochFileCache, epochWithOffsets, WAL_UPLOAD DURABLE_ACKS",
        "org.apache.kafka.server.BrokerLifecycleManager, setReadyToUnfence, DURABLE_ACKS",
    })
    void mismatchDisablesOnlyTheFeaturesThatNeedTheHook(String type, String member, String want) throws IOException {
        try (var loader = StockKafka.cached().get(0).loaderWithout(type, member)) {
            Map<Feature, String> unsupported = Feature.unsupported(loader, Map.of());
            assertEquals(want, unsupported.keySet().stream().map(Feature::name).collect(joining(" ")));
            unsupported.values().forEach(reason -> assertTrue(reason.contains(type + "." + member), reason));
        }
    }

    /** Weaving fails if the advice does not match the method's signature. */
    @TestFactory
    Stream<DynamicTest> everyCachedKafkaCanBeWoven() {
        List<StockKafka> cached = StockKafka.cached();
        return cached.stream().map(kafka -> DynamicTest.dynamicTest(kafka.version(), () -> {
            try (var loader = kafka.loader()) {
                for (WovenMethod method : Stream.of(KafkaHooks.WOVEN, KafkaHooks.CONFIG, KafkaHooks.ForRelay.WOVEN,
                        KafkaHooks.ForPipelining.WOVEN).flatMap(List::stream).toList()) {
                    boolean exists = method != KafkaHooks.ForRelay.BACKOFF || !kafka.version().matches("(3|4\\.0)\\..*");
                    assertEquals(exists, canBeWoven(loader, method), method.toString());
                }
                assertEquals(kafka.version().startsWith("3.") ? 10 : kafka.version().matches("4\\.[012]\\..*") ? 11 : 12,
                        KafkaHooks.ForAcks.WOVEN.stream().filter(method -> canBeWoven(loader, method)).count(),
                        "all except those of moved classes and, before 4.3, KRaftMetadataCache");
            }
        }));
    }

    private static boolean canBeWoven(ClassLoader loader, WovenMethod method) {
        try (InputStream stock = loader.getResourceAsStream(method.type().replace('.', '/') + ".class")) {
            return stock != null
                    && new String(Weaver.weave(loader, method.type(), stock.readAllBytes(), List.of(method)),
                    StandardCharsets.ISO_8859_1)
                    .contains(method == KafkaHooks.ForRelay.BACKOFF ? "currentTimeMillis" : "io/walbridge/agent");
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    @Test
    void namesTheHookThatAVersionLacks() throws Exception {
        List<StockKafka> cached = StockKafka.cached();
        try (var loader = cached.get(0).loader()) {
            DynamicType.Unloaded<?> other = new ByteBuddy().subclass(Object.class).name(KafkaHooks.REPLICA_MANAGER)
                    .defineMethod("config", AbstractConfig.class, Visibility.PUBLIC)
                    .intercept(FixedValue.nullValue())
                    .defineMethod("brokerEpochSupplier", long.class, Visibility.PUBLIC)
                    .intercept(FixedValue.value(1L))
                    .make();
            other.load(loader, ClassLoadingStrategy.Default.INJECTION);
            HookMismatchException mismatch = assertThrows(HookMismatchException.class, () -> new KafkaHooks(loader));
            assertEquals("kafka.server.ReplicaManager.brokerEpochSupplier(): scala.Function0", mismatch.getMessage());
            assertTrue(mismatch.getCause().getMessage().contains("returns long"), mismatch.getCause().getMessage());
        }
    }
}
