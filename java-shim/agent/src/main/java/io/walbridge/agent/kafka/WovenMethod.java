// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

/**
 * A broker method and the advice to inline into it.
 *
 * @param name the JVM's name for the method, such as {@code <init>}
 */
record WovenMethod(String type, String name, Class<?> advice) {}
