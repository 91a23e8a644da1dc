// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

/** The relay's metrics, registered as {@code walbridge:type=Relay}. The counters start at zero when the broker starts. */
public interface RelayMXBean {
    /** The value of remote.log.wal.storage.system.enable. */
    boolean isEnabled();

    /** The record bytes that this broker's replica fetchers have read from the storage manager. */
    long getFetchedBytes();

    /** The Fetch responses whose pointers a replica fetcher could not read, so that it fetched the records again, inline. */
    long getFailedFetches();
}
