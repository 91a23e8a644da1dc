// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

/** The parts of the agent that can run, or be disabled, separately. {@link FeatureSupport} decides which of them may run. */
enum Feature {
    ACCOUNTING("traffic accounting"),
    SELECTOR("replica selector"),
    RELAY("relay"),
    PRODUCE_PIPELINING("produce pipelining"),
    BACKUP("backup"),
    SYNC_BACKUP("synchronous backup");

    private final String title;

    Feature(String title) {
        this.title = title;
    }

    /**
     * Whether the feature only observes the broker. It then cannot harm the broker if a hook has changed its meaning, so it
     * also runs on an untested Kafka version.
     */
    boolean isReadOnly() {
        return this == ACCOUNTING || this == BACKUP;
    }

    /** Returns the name in the status and the documentation. The CLI identifies a feature by this name. */
    @Override
    public String toString() {
        return title;
    }
}
