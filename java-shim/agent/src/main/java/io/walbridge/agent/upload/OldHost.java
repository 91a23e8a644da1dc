// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Takes this broker out of the way of the one that was restored on another host. */
final class OldHost {
    private static final Logger LOG = LoggerFactory.getLogger(OldHost.class);

    private OldHost() {
    }

    /**
     * Ends the process. Two brokers with one id claim the same partitions in turn, as long as both run. An orderly stop
     * would wait for minutes for the controllers, which do not know this start any more.
     */
    static void leave(Throwable why) {
        LOG.error("This broker is fenced because it was restored on another host; halting. Do not restart it on this host: {}", why.getMessage());
        Runtime.getRuntime().halt(1);
    }
}
