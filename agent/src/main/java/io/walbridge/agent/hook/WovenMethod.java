// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.hook;

/**
 * A method of Kafka and the advice to inline into all of its overloads.
 *
 * @param advice a class with Byte Buddy's {@code @Advice} annotations
 * @param isOptional whether the feature also runs on a version of Kafka that lacks the method's class
 */
public record WovenMethod(KafkaMember method, Class<?> advice, boolean isOptional) {
    public WovenMethod(KafkaMember method, Class<?> advice) {
        this(method, advice, /* isOptional= */ false);
    }

    /** Returns advice that only the versions with the method's class need. */
    public static WovenMethod optional(KafkaMember method, Class<?> advice) {
        return new WovenMethod(method, advice, /* isOptional= */ true);
    }
}
