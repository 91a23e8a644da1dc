// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import static java.util.stream.Collectors.joining;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.broker.BrokerHooks;
import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.HookModule;
import io.walbridge.agent.hook.KafkaVersion;
import io.walbridge.agent.hook.StockKafka;
import io.walbridge.agent.hook.Stubs;
import io.walbridge.agent.hook.Weaver;
import io.walbridge.agent.hook.WovenMethod;
import io.walbridge.agent.relay.hooks.FetchPath;
import io.walbridge.agent.relay.hooks.FetcherEvents;
import io.walbridge.agent.relay.hooks.RelayAdvice;
import net.bytebuddy.ByteBuddy;
import net.bytebuddy.description.modifier.Visibility;
import net.bytebuddy.dynamic.DynamicType;
import net.bytebuddy.dynamic.loading.ByteArrayClassLoader;
import net.bytebuddy.dynamic.loading.ClassLoadingStrategy;
import net.bytebuddy.dynamic.loading.MultipleParentClassLoader;
import net.bytebuddy.implementation.FixedValue;
import org.apache.kafka.common.config.AbstractConfig;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Tag;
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
    private static final Path PAGE = Path.of("../docs/reference/kafka-versions.md");

    private static Map<Feature, String> unsupported(ClassLoader loader) {
        return unsupported(loader, "4.4.0");
    }

    private static Map<Feature, String> unsupported(ClassLoader loader, String version) {
        return new FeatureSupport(loader, version, EnumSet.allOf(Feature.class), Map.of(KafkaVersion.ALLOW_UNTESTED, "true"))
                .unsupportedFeatures();
    }

    /** The page's first table must be what the agent decides on each version's jars. */
    @Test
    @Tag("full")
    void documentsTheFeaturesOfEveryVersion() throws IOException {
        List<String> table = new ArrayList<>(List.of("| Kafka | "
                + Stream.of(Feature.values()).map(Feature::toString).collect(joining(" | ")) + " |",
                "|---".repeat(1 + Feature.values().length) + "|"));
        Map<String, Map<Feature, String>> reasons = new HashMap<>();
        for (StockKafka kafka : StockKafka.supported()) {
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
    @Tag("full")
    @CsvSource({
        "kafka.server.AbstractFetcherThread, partitionMapCond, RELAY",
        "kafka.network.Processor, tryUnmuteChannel, PRODUCE_PIPELINING",
        "org.apache.kafka.storage.internals.log.ProducerStateEntry, batchMetadata, PRODUCE_PIPELINING",
        "kafka.server.ReplicaManager, findPreferredReadReplica, SELECTOR",
        "com.github.luben.zstd.Zstd, compress, ACCOUNTING",
        "kafka.cluster.Partition, maybeIncrementLeaderHW, SYNC_BACKUP",
        "org.apache.kafka.image.ConfigurationsImage, configMapForResource, RELAY BACKUP SYNC_BACKUP GROUP_BACKUP",
        "org.apache.kafka.coordinator.group.GroupCoordinator, describeShareGroupAllOffsets, GROUP_BACKUP",
        "kafka.server.KafkaApis, groupCoordinator, GROUP_BACKUP",
        "kafka.server.KafkaApis, authHelper, ACCOUNTING RELAY",
        "kafka.server.ReplicaManager, applyDelta, RELAY BACKUP SYNC_BACKUP GROUP_BACKUP",
        "org.apache.kafka.storage.internals.log.LogOffsetMetadata, segmentBaseOffset, RELAY BACKUP SYNC_BACKUP GROUP_BACKUP",
        "kafka.cluster.Partition, getLeaderEpoch, SELECTOR RELAY BACKUP SYNC_BACKUP GROUP_BACKUP",
        "org.apache.kafka.image.ClusterImage, brokers, ACCOUNTING SELECTOR RELAY PRODUCE_PIPELINING BACKUP SYNC_BACKUP GROUP_BACKUP",
    })
    void mismatchDisablesOnlyTheFeaturesThatNeedTheHook(String type, String member, String want) throws IOException {
        try (var loader = StockKafka.newest().loaderWithout(type, member)) {
            Map<Feature, String> unsupported = unsupported(loader);
            assertEquals(want, unsupported.keySet().stream().map(Feature::name).collect(joining(" ")));
            unsupported.values().forEach(reason -> assertTrue(reason.contains(type + "." + member), reason));
        }
    }

    /** Weaving fails if the advice does not match the method's signature. */
    @TestFactory
    Stream<DynamicTest> everyKafkaCanBeWoven() {
        return StockKafka.underTest().stream().map(kafka -> DynamicTest.dynamicTest(kafka.version(), () -> {
            try (var loader = kafka.loader()) {
                for (HookModule module : KafkaTransformer.modulesOf(EnumSet.allOf(Feature.class))) {
                    for (WovenMethod woven : module.methods()) {
                        assertEquals(exists(woven, kafka.version()), canBeWoven(loader, woven), woven.toString());
                    }
                }
            }
        }));
    }

    /** Only the optional method is missing from some supported versions. */
    private static boolean exists(WovenMethod woven, String version) {
        return !isBackoff(woven) || !version.matches("(3|4\\.0)\\..*");
    }

    /** Kafka passes the delay to the state after a truncation, which starts it again. */
    @Test
    void anExpiredBackoffHasNoDelayLeftWithTheRelay() throws Exception {
        assertEquals(Optional.of(1000L), delayOfBackoff(-1000));
        FetcherEvents.enableLeaderHooks((FetchPath) Stubs.withFields(FetchPath.class, Map.of()), null);
        try {
            assertEquals(Optional.of(0L), delayOfBackoff(-1000));
            assertEquals(Optional.of(1000L), delayOfBackoff(60_000));
        } finally {
            FetcherEvents.disableLeaderHooks();
        }
    }

    /** Returns what the woven Kafka reports as the delay of a backoff of 1,000 ms. */
    private static Object delayOfBackoff(long dueInMs) throws Exception {
        WovenMethod hook = RelayAdvice.MODULE.methods().stream().filter(KafkaHooksTest::isBackoff).findAny().orElseThrow();
        String className = hook.method().owner().names().get(0);
        try (var stock = StockKafka.newest().loader();
             InputStream in = stock.getResourceAsStream(className.replace('.', '/') + ".class")) {
            byte[] woven = Weaver.weave(stock, className, in.readAllBytes(), List.of(hook));
            ClassLoader withAgent = new MultipleParentClassLoader(List.of(stock, FetcherEvents.class.getClassLoader()));
            Class<?> type = new ByteArrayClassLoader.ChildFirst(withAgent, Map.of(className, woven)).loadClass(className);
            Optional<?> none = Optional.empty();
            Object state = Stream.of(type.getConstructors()).filter(c -> c.getParameterCount() == 8).findAny().orElseThrow()
                    .newInstance(none, 0L, none, 0, Optional.of(1000L), null, none, Optional.of(System.currentTimeMillis() + dueInMs));
            return type.getMethod("delay").invoke(state);
        }
    }

    private static boolean isBackoff(WovenMethod woven) {
        return woven.method().names().contains("delay");
    }

    /** Whether the advice ends up in the first of the method's classes that exists. */
    private static boolean canBeWoven(ClassLoader loader, WovenMethod woven) {
        for (String className : woven.method().owner().names()) {
            try (InputStream stock = loader.getResourceAsStream(className.replace('.', '/') + ".class")) {
                if (stock != null) {
                    byte[] classFile = Weaver.weave(loader, className, stock.readAllBytes(), List.of(woven));
                    return new String(classFile, StandardCharsets.ISO_8859_1).contains("io/walbridge/agent");
                }
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
        }
        return false;
    }

    @Test
    void namesTheHookThatAVersionLacks() throws Exception {
        try (var loader = StockKafka.newest().loader()) {
            DynamicType.Unloaded<?> other = new ByteBuddy().subclass(Object.class).name("kafka.server.ReplicaManager")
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
