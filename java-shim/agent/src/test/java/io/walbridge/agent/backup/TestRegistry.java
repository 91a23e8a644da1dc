// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import io.walbridge.agent.broker.Broker;
import io.walbridge.agent.checkpoint.CheckpointVerifier;
import io.walbridge.agent.checkpoint.UploadPositions;
import io.walbridge.agent.upload.DirtyPartitions;
import io.walbridge.proto.v1.RetentionPins;

import java.util.List;
import java.util.regex.Pattern;

/** Gives the tests of an {@link UploadGate} access to an {@link UploadRegistry} that has no threads. */
public final class TestRegistry {
    private final Broker broker;
    private final UploadGate gate;
    private final PinReporter pins = new PinReporter();
    private final UploadRegistry registry;

    public TestRegistry(Broker broker, String topics, CheckpointVerifier verifier, UploadGate gate) {
        this.broker = broker;
        this.gate = gate;
        registry = new UploadRegistry(broker, selection(topics), new DirtyPartitions(), new UploadPositions(), verifier, pins, gate);
    }

    private static TopicSelection selection(String pattern) {
        return new TopicSelection(List.of(Pattern.compile(pattern)));
    }

    public List<PartitionBackup> current() {
        return registry.current();
    }

    public void select(String topics) {
        registry.select(selection(topics));
    }

    public void refresh() {
        registry.refresh();
    }

    public void refreshIfChanged() {
        registry.refreshIfChanged();
    }

    public void stop() {
        registry.stop();
    }

    public RetentionPins reportPins() {
        return pins.report(broker, gate, 0).orElseThrow();
    }
}
