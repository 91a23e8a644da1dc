// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import io.walbridge.proto.v1.FeatureStatus;
import org.apache.kafka.common.requests.FetchRequest;
import org.apache.kafka.common.requests.RequestContext;

import java.util.List;

/**
 * What the accounting reports about the agent's other features. The agent's top-level package implements this interface, so that
 * the accounting depends on no other feature. Its methods run on Kafka's request paths, so they must be thread-safe and not block.
 */
public interface OtherFeatures {
    /** Returns the state of every feature on this broker. */
    List<FeatureStatus> states();

    /** Whether the replica selector could redirect the consumer that sent this request, even if the selector is disabled now. */
    boolean isRedirectable(RequestContext context, FetchRequest request);

    /** Returns the names of the broker properties whose values are sent to {@code walbridge savings} with the traffic. */
    List<String> reportedSettings();
}
