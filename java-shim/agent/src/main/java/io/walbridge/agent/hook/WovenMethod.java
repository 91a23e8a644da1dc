// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.hook;

/**
 * A method of Kafka and the advice to inline into all of its overloads.
 *
 * @param type the name of Kafka's class
 * @param name the JVM's name for the method, which is {@code <init>} for a constructor
 * @param advice a class with Byte Buddy's {@code @Advice} annotations
 */
public record WovenMethod(String type, String name, Class<?> advice) {}
