// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import org.apache.kafka.common.requests.FetchRequest;
import org.apache.kafka.common.requests.RequestContext;

import java.util.List;
import java.util.Map;

/**
 * What the accounting reports about the agent's other features. The agent's top-level package implements this interface, so that
 * the accounting depends on no other feature. Its methods run on Kafka's request paths, so they must be thread-safe and not block.
 */
public interface OtherFeatures {
    /** Returns why each feature that cannot run on this broker is off, by the feature's name. */
    Map<String, String> disabledFeatures();

    /** Whether the replica selector could redirect the consumer that sent this request, even if the selector is disabled now. */
    boolean isRedirectable(RequestContext context, FetchRequest request);

    /** Returns the names of the broker properties whose values are sent to {@code walbridge savings} with the traffic. */
    List<String> reportedSettings();
}
