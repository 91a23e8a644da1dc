// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.check.Inspector;
import io.walbridge.agent.check.Report;
import io.walbridge.agent.check.Verdict;
import io.walbridge.agent.config.ConfigHooks;
import io.walbridge.agent.hook.HookModule;
import io.walbridge.agent.hook.KafkaVersion;

import java.util.ArrayList;
import java.util.EnumSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** Applies the decisions of a broker's startup to the Kafka on the class path, for the check command. */
public final class InstallationInspector implements Inspector {
    private final ClassLoader loader = InstallationInspector.class.getClassLoader();
    private final Set<Feature> allFeatures = EnumSet.allOf(Feature.class);
    private final List<HookModule> modules = KafkaTransformer.modulesOf(allFeatures);

    @Override
    public byte[] weave(String className, byte[] classFile) {
        byte[] woven = classFile;
        for (HookModule module : modules) {
            try {
                woven = module.weave(loader, className, woven);
            } catch (RuntimeException | LinkageError recorded) {
                // The module has recorded the failure, which becomes the reason of its feature.
            }
        }
        return woven;
    }

    @Override
    public Report inspect() {
        String version = KafkaVersion.get();
        FeatureSupport support = new FeatureSupport(loader, version, allFeatures, Map.of());
        List<Report.Row> rows = new ArrayList<>();
        for (Feature feature : allFeatures) {
            rows.add(new Report.Row(feature.toString(), support.check(feature)));
        }
        // Without this advice, Kafka rejects the topic configuration that selects a topic for the relay.
        Verdict configuration = FeatureSupport.tryHooks(() -> new ConfigHooks(loader));
        rows.add(new Report.Row("config validation", configuration));
        return new Report(version, KafkaVersion.isTested(version), rows);
    }
}
