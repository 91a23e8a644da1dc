// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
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

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.stream.Stream;

class KafkaHooksTest {
    @TestFactory
    Stream<DynamicTest> hooksResolveOnEveryInstalledKafka() {
        List<StockKafka> cached = StockKafka.cached();
        return cached.stream().map(kafka -> DynamicTest.dynamicTest(kafka.version(), () -> {
            try (var loader = kafka.loader()) {
                assertDoesNotThrow(() -> new KafkaHooks(loader));
                assertDoesNotThrow(() -> new KafkaHooks.ForRelay(loader));
                assertDoesNotThrow(() -> new KafkaHooks.ForAcks(loader));
                assertDoesNotThrow(() -> new KafkaHooks.ForPipelining(loader));
            }
        }));
    }

    /** Weaving fails if the advice does not match the method's signature. */
    @TestFactory
    Stream<DynamicTest> everyCachedKafkaCanBeWoven() {
        List<StockKafka> cached = StockKafka.cached();
        return cached.stream().map(kafka -> DynamicTest.dynamicTest(kafka.version(), () -> {
            try (var loader = kafka.loader()) {
                for (WovenMethod method : Stream.of(KafkaHooks.WOVEN, KafkaHooks.ForRelay.WOVEN,
                        KafkaHooks.ForPipelining.WOVEN).flatMap(List::stream).toList()) {
                    assertTrue(canBeWoven(loader, method), method.toString());
                }
                assertEquals(kafka.version().matches("4\\.[012]\\..*") ? 10 : 11,
                        KafkaHooks.ForAcks.WOVEN.stream().filter(method -> canBeWoven(loader, method)).count(),
                        "all except those of moved classes and, before 4.3, KRaftMetadataCache");
            }
        }));
    }

    private static boolean canBeWoven(ClassLoader loader, WovenMethod method) {
        try (InputStream stock = loader.getResourceAsStream(method.type().replace('.', '/') + ".class")) {
            return stock != null
                    && new String(Weaver.weave(loader, method.type(), stock.readAllBytes(), List.of(method)),
                    StandardCharsets.ISO_8859_1).contains("io/walbridge/agent");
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
