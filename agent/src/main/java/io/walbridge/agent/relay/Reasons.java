// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

/**
 * The reasons why records of a relayed topic still crossed zones. They are the values of RelayCause.reason that the agent
 * reports, and the daemon's package {@code health} turns them into explanations and remedies.
 */
final class Reasons {
    /** The follower's storage manager is unavailable. */
    static final String NO_DAEMON = "no_daemon";
    /** The daemon has suspended the relay, because its host reaches the buckets through a NAT gateway. */
    static final String NAT_ROUTE = "nat_route";
    /** The daemon has suspended the relay until it has checked its route to the buckets. */
    static final String ROUTE_CHECK = "route_check";
    /** The follower has fallen back to direct fetches, because a relayed partition was lagging. */
    static final String SLOW = "slow";
    /** The follower could not read the batches that pointers referred to. */
    static final String READ_FAILED = "read_failed";
    /** The follower is too far behind for pointers. */
    static final String CATCH_UP = "catch_up";
    /** A request that accepts pointers has fetched a partition that the leader does not upload. */
    static final String POLICY = "policy";
    /** An upload took longer than records may be withheld. */
    static final String UPLOAD_TIMEOUT = "upload_timeout";
    /** The leader's storage manager could not store the batches. */
    static final String STORE_UNAVAILABLE = "store_unavailable";

    private Reasons() {}
}
