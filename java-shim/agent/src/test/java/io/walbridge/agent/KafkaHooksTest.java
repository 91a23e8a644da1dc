// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import static java.util.stream.Collectors.joining;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.accounting.AccountingAdvice;
import io.walbridge.agent.broker.BrokerAdvice;
import io.walbridge.agent.broker.BrokerHooks;
import io.walbridge.agent.config.ConfigAdvice;
import io.walbridge.agent.durable.AckAdvice;
import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.KafkaVersion;
import io.walbridge.agent.hook.StockKafka;
import io.walbridge.agent.hook.Weaver;
import io.walbridge.agent.hook.WovenMethod;
import io.walbridge.agent.pipelining.PipelineAdvice;
import io.walbridge.agent.query.QueryAdvice;
import io.walbridge.agent.relay.hooks.RelayAdvice;
import io.walbridge.agent.selector.SelectorAdvice;
import net.bytebuddy.ByteBuddy;
import net.bytebuddy.description.modifier.Visibility;
import net.bytebuddy.dynamic.DynamicType;
import net.bytebuddy.dynamic.loading.ByteArrayClassLoader;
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
import java.util.EnumSet;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;

class KafkaHooksTest {
    private static final Path PAGE = Path.of("../../docs/reference/kafka-versions.md");

    private static Map<Feature, String> unsupported(ClassLoader loader) {
        return unsupported(loader, "4.4.0");
    }

    private static Map<Feature, String> unsupported(ClassLoader loader, String version) {
        return new FeatureSupport(loader, version, EnumSet.allOf(Feature.class), Map.of(KafkaVersion.ALLOW_UNTESTED, "true"))
                .unsupportedFeatures();
    }

    /** The page's first table must be what the agent decides on each version's jars. */
    @Test
    void documentsTheFeaturesOfEveryVersion() throws IOException {
        List<String> table = new ArrayList<>(List.of("| Kafka | "
                + Stream.of(Feature.values()).map(Feature::toString).collect(joining(" | ")) + " |",
                "|---".repeat(1 + Feature.values().length) + "|"));
        Map<String, Map<Feature, String>> reasons = new HashMap<>();
        for (StockKafka kafka : StockKafka.cached()) {
            try (var loader = kafka.loader()) {
                // As an untested version, so that the check of the directly used members runs too, and must find nothing.
                Map<Feature, String> unsupported = unsupported(loader, "9.9.0");
                reasons.put(kafka.version(), unsupported);
                table.add("| " + kafka.version() + " | " + Stream.of(Feature.values())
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
        "kafka.server.ReplicaManager, findPreferredReadReplica, SELECTOR",
        "com.github.luben.zstd.Zstd, compress, ACCOUNTING",
        "org.apache.kafka.server.BrokerLifecycleManager, setReadyToUnfence, DURABLE_ACKS",
        "org.apache.kafka.image.ConfigurationsImage, configMapForResource, RELAY PRODUCE_PIPELINING",
        "kafka.server.KafkaApis, authHelper, ACCOUNTING RELAY PRODUCE_PIPELINING",
        "kafka.server.ReplicaManager, applyDelta, RELAY PRODUCE_PIPELINING BACKUP DURABLE_ACKS",
        "org.apache.kafka.storage.internals.log.LogOffsetMetadata, segmentBaseOffset, RELAY PRODUCE_PIPELINING BACKUP DURABLE_ACKS",
        "kafka.cluster.Partition, getLeaderEpoch, SELECTOR RELAY PRODUCE_PIPELINING BACKUP DURABLE_ACKS",
        "org.apache.kafka.image.ClusterImage, brokers, ACCOUNTING SELECTOR RELAY PRODUCE_PIPELINING BACKUP DURABLE_ACKS",
    })
    void mismatchDisablesOnlyTheFeaturesThatNeedTheHook(String type, String member, String want) throws IOException {
        try (var loader = StockKafka.cached().get(0).loaderWithout(type, member)) {
            Map<Feature, String> unsupported = unsupported(loader);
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
                for (WovenMethod method : Stream.of(BrokerAdvice.MODULE, BrokerAdvice.LEADER_MODULE, ConfigAdvice.MODULE, QueryAdvice.MODULE,
                        AccountingAdvice.MODULE, SelectorAdvice.MODULE, RelayAdvice.MODULE, PipelineAdvice.MODULE)
                        .flatMap(module -> module.methods().stream()).toList()) {
                    boolean isOnlyInTrunk = method.type().equals("org.apache.kafka.server.purgatory.DelayedFetch");
                    boolean exists = !isOnlyInTrunk && (!isBackoff(method) || !kafka.version().matches("(3|4\\.0)\\..*"));
                    assertEquals(exists, canBeWoven(loader, method), method.toString());
                }
                assertEquals(kafka.version().startsWith("3.") ? 11 : kafka.version().matches("4\\.[012]\\..*") ? 12 : 13,
                        AckAdvice.MODULE.methods().stream().filter(method -> canBeWoven(loader, method)).count(),
                        "all except those of moved classes and, before 4.3, KRaftMetadataCache");
            }
        }));
    }

    /** Kafka passes the delay to the state after a truncation, which starts it again. */
    @ParameterizedTest
    @CsvSource({"-1000, 0", "60000, 1000"})
    void anExpiredBackoffHasNoDelayLeft(long dueInMs, long wantDelayMs) throws Exception {
        WovenMethod hook = RelayAdvice.MODULE.methods().stream().filter(KafkaHooksTest::isBackoff).findAny().orElseThrow();
        try (var stock = StockKafka.cached().get(0).loader();
             InputStream in = stock.getResourceAsStream(hook.type().replace('.', '/') + ".class")) {
            byte[] woven = Weaver.weave(stock, hook.type(), in.readAllBytes(), List.of(hook));
            Class<?> type = new ByteArrayClassLoader.ChildFirst(stock, Map.of(hook.type(), woven)).loadClass(hook.type());
            Optional<?> none = Optional.empty();
            Object state = Stream.of(type.getConstructors()).filter(c -> c.getParameterCount() == 8).findAny().orElseThrow()
                    .newInstance(none, 0L, none, 0, Optional.of(1000L), null, none, Optional.of(System.currentTimeMillis() + dueInMs));
            assertEquals(Optional.of(wantDelayMs), type.getMethod("delay").invoke(state));
        }
    }

    private static boolean isBackoff(WovenMethod method) {
        return method.name().equals("delay");
    }

    private static boolean canBeWoven(ClassLoader loader, WovenMethod method) {
        try (InputStream stock = loader.getResourceAsStream(method.type().replace('.', '/') + ".class")) {
            return stock != null
                    && new String(Weaver.weave(loader, method.type(), stock.readAllBytes(), List.of(method)),
                    StandardCharsets.ISO_8859_1)
                    .contains(isBackoff(method) ? "currentTimeMillis" : "io/walbridge/agent");
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    @Test
    void namesTheHookThatAVersionLacks() throws Exception {
        try (var loader = StockKafka.cached().get(0).loader()) {
            DynamicType.Unloaded<?> other = new ByteBuddy().subclass(Object.class).name(BrokerAdvice.REPLICA_MANAGER)
                    .defineMethod("config", long.class, Visibility.PUBLIC)
                    .intercept(FixedValue.value(1L))
                    .make();
            other.load(loader, ClassLoadingStrategy.Default.INJECTION);
            HookMismatchException mismatch = assertThrows(HookMismatchException.class, () -> new BrokerHooks(loader));
            assertEquals("kafka.server.ReplicaManager.config(): " + AbstractConfig.class.getName(), mismatch.getMessage());
            assertTrue(mismatch.getCause().getMessage().contains("returns long"), mismatch.getCause().getMessage());
        }
    }
}
