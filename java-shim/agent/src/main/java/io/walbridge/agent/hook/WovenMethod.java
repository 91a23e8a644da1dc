// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.hook;

/**
 * A broker method and the advice to inline into it.
 *
 * @param name the JVM's name for the method, such as {@code <init>}
 */
public record WovenMethod(String type, String name, Class<?> advice) {}
