// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.shim.BrokerFencedException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Handles the daemon's report that this broker has been restored on another host. */
public final class FencedBroker {
    private static final Logger LOG = LoggerFactory.getLogger(FencedBroker.class);

    private FencedBroker() {}

    /**
     * Halts the JVM, because two brokers with one id would compete for the same partitions. A controlled shutdown would
     * wait minutes for the controllers, which no longer accept this broker epoch.
     */
    public static void halt(BrokerFencedException cause) {
        LOG.error("This broker is fenced because it was restored on another host; halting. Do not restart it on "
                + "this host: {}", cause.getMessage());
        Runtime.getRuntime().halt(1);
    }
}
