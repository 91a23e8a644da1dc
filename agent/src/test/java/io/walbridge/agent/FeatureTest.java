// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import static java.util.stream.Collectors.joining;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.accounting.AccountingAdvice;
import io.walbridge.agent.config.ConfigAdvice;
import io.walbridge.agent.hook.HookModule;
import io.walbridge.agent.hook.KafkaVersion;
import io.walbridge.agent.hook.StockKafka;
import io.walbridge.agent.query.QueryAdvice;
import io.walbridge.agent.selector.SelectorAdvice;
import io.walbridge.agent.sync.SyncAdvice;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

import java.io.IOException;
import java.lang.reflect.Method;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.EnumSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;

class FeatureTest {
    private static final String GUARDED = "SELECTOR RELAY PRODUCE_PIPELINING";
    private static final Set<Feature> ALL = EnumSet.allOf(Feature.class);
    @AutoClose
    private static final URLClassLoader KAFKA = StockKafka.newest().loader();

    /** Returns the features that must not run on a Kafka whose hooks all match. */
    private static String refused(String version, Set<Feature> woven, Map<String, ?> properties) {
        return new FeatureSupport(KAFKA, version, woven, properties).unsupportedFeatures().keySet().stream()
                .map(Feature::name).collect(joining(" "));
    }

    @Test
    void testedVersionsAreThoseOfTheHarness() {
        assertEquals(StockKafka.supported().stream().map(kafka -> kafka.version().replaceFirst("\\.\\d+$", ""))
                .collect(Collectors.toSet()), Set.copyOf(KafkaVersion.TESTED));
    }

    @Test
    void mavenTestsTheNewestVersion() throws IOException {
        String property = "<kafka.newest.version>" + StockKafka.newest().version() + "<";
        assertTrue(Files.readString(Path.of("../java-shim/pom.xml")).contains(property), "java-shim/pom.xml must have " + property);
    }

    @ParameterizedTest
    @CsvSource({
        "4.4.0, true", "4.4.7, true", "4.1.0.redhat-00003, true",
        "9.9.0, false", "9.9.0-SNAPSHOT, false", "4.40.0, false", "3.8.1, false", "of unknown version, false",
        "7.9.2-ccs, true", "8.0.0-ccs, true", "8.1.0-ccs, true", "8.3.1-12-ccs, true",
        "7.8.3-ccs, false", "13.9.0-ccs, false", "4.1.0-ccs, false", "8.1.0-ce, false", "8.1.0, false",
    })
    void mapsAVersionToItsApacheRelease(String version, boolean isTested) {
        assertEquals(isTested, KafkaVersion.isTested(version));
    }

    @ParameterizedTest
    @CsvSource({
        "4.4.0, , ''", "9.9.0, , " + GUARDED,
        "9.9.0, ' True ', ''", "9.9.0, false, " + GUARDED, "9.9.0, yes, " + GUARDED,
    })
    void untestedVersionsNeedTheOverride(String version, String override, String want) {
        Map<String, ?> properties = override == null ? Map.of() : Map.of(KafkaVersion.ALLOW_UNTESTED, override);
        assertEquals(want, refused(version, ALL, properties));
    }

    @Test
    void featuresNeverRunWithoutTheirHooks() {
        assertEquals(GUARDED, refused("4.4.0", Set.of(Feature.ACCOUNTING, Feature.BACKUP, Feature.SYNC_BACKUP, Feature.GROUP_BACKUP), Map.of()));
    }

    /** Advice changes Kafka's behaviour by skipping or repeating a method, by writing a value, or by throwing. */
    @Test
    void theAdviceForAnUntestedVersionOnlyObserves() {
        Set<Feature> features = AgentLifecycle.selectFeatures("kafka.Kafka /dev/null --override "
                + KafkaVersion.ALLOW_UNTESTED + "=false", "9.9.0");
        assertEquals(Set.of(Feature.ACCOUNTING, Feature.BACKUP, Feature.SYNC_BACKUP, Feature.GROUP_BACKUP), features);
        List<HookModule> modules = KafkaTransformer.modulesOf(features);
        assertTrue(modules.containsAll(List.of(AccountingAdvice.MODULE, QueryAdvice.MODULE)));
        modules.remove(ConfigAdvice.MODULE); // It defines and validates Walbridge's own settings, on every version.
        modules.remove(SyncAdvice.MODULE); // It only lowers the high watermarks of the topics that the operator has selected.
        for (HookModule module : modules) {
            module.methods().forEach(woven -> assertTrue(onlyObserves(woven.advice()), woven.toString()));
        }
        assertFalse(SelectorAdvice.MODULE.methods().stream().allMatch(woven -> onlyObserves(woven.advice())), "the control");
    }

    private static boolean onlyObserves(Class<?> advice) {
        for (Method method : advice.getDeclaredMethods()) {
            String declaration = Arrays.toString(method.getAnnotations()) + Arrays.deepToString(method.getParameterAnnotations());
            boolean canSkip = method.getReturnType() != void.class;
            if (canSkip || declaration.contains("readOnly=false") || !declaration.contains("suppress=java.lang.Throwable")) {
                return false;
            }
        }
        return true;
    }
}
