// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import io.walbridge.agent.hook.HookMismatchException;

/** The entry point for the selector's advice. Public because the advice is inlined into Kafka's classes. */
public final class SelectorEvents {
    private record Installed(Zones zones, Object selector) {}

    private static volatile Installed installed;

    private SelectorEvents() {}

    /** Returns the selector to use. While Walbridge's is disabled, that is Kafka's own, which is usually none. */
    public static Object selector(Object kafkas) {
        Installed current = installed;
        return current != null && current.zones.isSelectorEnabled() ? current.selector : kafkas;
    }

    public static void install(ClassLoader loader, Zones zones) throws HookMismatchException {
        installed = new Installed(zones,
                new SelectorHooks(loader).wrap(new ZoneReplicaSelector(zones, ZoneReplicaSelector::isRedirectSlice)));
    }

    public static void uninstall() {
        installed = null;
    }
}
