// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

/** The parts of the agent that can run, or be disabled, separately. {@link FeatureSupport} decides which of them may run. */
enum Feature {
    ACCOUNTING("traffic accounting"),
    SELECTOR("replica selector"),
    RELAY("relay"),
    PRODUCE_PIPELINING("produce pipelining"),
    BACKUP("backup"),
    SYNC_BACKUP("synchronous backup"),
    GROUP_BACKUP("backup of groups");

    private final String title;

    Feature(String title) {
        this.title = title;
    }

    /**
     * Whether the feature also runs on an untested Kafka version, where a hook may have changed its meaning. The accounting and
     * the backup only observe the broker. The synchronous backup can only delay the topics that the operator has selected, and
     * disabling it would acknowledge their records without a backup.
     */
    boolean runsOnUntestedKafka() {
        return this == ACCOUNTING || this == BACKUP || this == SYNC_BACKUP || this == GROUP_BACKUP;
    }

    /** Returns the name in the broker's log and in the documentation. */
    @Override
    public String toString() {
        return title;
    }
}
