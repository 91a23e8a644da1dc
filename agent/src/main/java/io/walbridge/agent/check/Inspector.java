// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.check;

/** The part of the check that runs in the {@link WeavingClassLoader}, where Kafka's classes exist. */
public interface Inspector {
    /** The name of the implementation. Naming the class itself would load it without Kafka. */
    String IMPLEMENTATION = "io.walbridge.agent.InstallationInspector";

    /** Returns a class of Kafka with the advice of all features. A failure to instrument it shows in the report. */
    byte[] weave(String className, byte[] classFile);

    /** Resolves the hooks of all features. */
    Report inspect();
}
