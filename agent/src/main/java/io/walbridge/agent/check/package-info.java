// SPDX-License-Identifier: Apache-2.0
/**
 * The command {@code java -jar walbridge-agent.jar check KAFKA_HOME}, which prints the features that would run on a Kafka
 * installation, without starting a broker.
 *
 * <p>The agent's jar contains neither Kafka nor a logger, so no class of this package may use them. {@link CheckCommand} finds
 * Kafka's jars, and loads a second copy of the agent together with them, as a broker's JVM would. That copy decides with the
 * code that runs at a broker's startup. The two copies share only this package, and communicate through {@link Inspector}.
 */
package io.walbridge.agent.check;
