// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.pipelining;

/** The metrics of produce pipelining, registered as {@code walbridge:type=Pipelining}. */
public interface PipeliningMXBean {
    /** The client requests that were read while an earlier request of the same connection was pending, since the broker started. */
    long getPipelinedRequests();
}
