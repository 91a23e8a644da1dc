// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import java.util.Map;
import java.util.Set;

/**
 * A component whose broker properties can change while the broker runs.
 *
 * <p>The agent first registers the component for updates, and then passes the broker's current configuration to
 * {@link #configureInitial}. In that order no update is missed, but an update can arrive before the initial configuration,
 * which is then out of date. This class makes sure that the update wins. Thread-safe.
 */
public abstract class DynamicSettings {
    private final Set<String> names;
    /** Whether Kafka has delivered a dynamic update. Guarded by this. */
    private boolean hasReceivedUpdate;

    /** @param names the properties whose changes Kafka delivers to this component */
    protected DynamicSettings(Set<String> names) {
        this.names = names;
    }

    /**
     * Applies the broker's whole configuration. It runs while this object is locked, and for an update on the broker's
     * metadata thread, so it must not block. It must log and ignore an invalid value, and must not throw.
     */
    protected abstract void apply(Map<String, ?> properties);

    /** Applies the initial configuration, unless a dynamic update has already arrived. */
    public final synchronized void configureInitial(Map<String, ?> properties) {
        if (!hasReceivedUpdate) {
            apply(properties);
        }
    }

    /** Applies a dynamic update. */
    public final synchronized void reconfigure(Map<String, ?> properties) {
        hasReceivedUpdate = true;
        apply(properties);
    }

    /** Returns the properties whose changes Kafka delivers to this component. */
    public final Set<String> names() {
        return names;
    }
}
