// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.ledger;

import io.walbridge.proto.v1.Direction;
import io.walbridge.proto.v1.ReplicationPath;
import org.apache.kafka.common.Uuid;

import java.util.Comparator;

/** Identifies an entry of the {@link Ledger}. */
public sealed interface Key {
    /** The number of characters to which text from clients is truncated, so that the ledger's memory is bounded. */
    int MAX_TEXT = 128;

    /**
     * Returns the key of the total that includes this entry. Totals are never evicted, so that key must have no field whose value a
     * client can choose.
     */
    Key total();

    private static String truncate(String text) {
        if (text == null) {
            return "";
        }
        return text.substring(0, Math.min(text.length(), MAX_TEXT));
    }

    /**
     * The traffic of a producer or consumer on one topic. The key is comparable so that ConcurrentHashMap can keep colliding keys in
     * a search tree. Otherwise a client could make lookups linear, with client ids that have the same hash code.
     *
     * @param zone the client's zone, or "" if it is unknown. It is part of the total's key, so it must be a zone that the operator
     *     has configured.
     */
    record Client(Direction direction, String zone, String topic, String principal, String clientId, String softwareName,
            String softwareVersion) implements Key, Comparable<Client> {
        private static final Comparator<Client> ORDER = Comparator.comparing(Client::clientId)
                .thenComparing(Client::softwareName)
                .thenComparing(Client::softwareVersion)
                .thenComparing(Client::principal)
                .thenComparing(Client::topic)
                .thenComparing(Client::zone)
                .thenComparing(Client::direction);

        public Client {
            principal = truncate(principal);
            clientId = truncate(clientId);
            softwareName = truncate(softwareName);
            softwareVersion = truncate(softwareVersion);
        }

        @Override
        public Client total() {
            return new Client(direction, zone, "", "", "", "", "");
        }

        @Override
        public int compareTo(Client other) {
            return ORDER.compare(this, other);
        }
    }

    /**
     * The replication of a topic to a follower.
     *
     * @param id the follower's broker id. It is part of the total's key, so it must be the id of a real broker.
     * @param topicId Uuid.ZERO_UUID in the key of a total
     * @param reason why the records were sent inline, or "" on the other paths
     */
    record Follower(int id, Uuid topicId, ReplicationPath path, String reason) implements Key {
        public Follower {
            reason = truncate(reason);
        }

        public static Follower direct(int id, Uuid topicId) {
            return new Follower(id, topicId, ReplicationPath.REPLICATION_PATH_DIRECT, "");
        }

        public static Follower inline(int id, Uuid topicId, String reason) {
            return new Follower(id, topicId, ReplicationPath.REPLICATION_PATH_INLINE, reason);
        }

        public static Follower stored(int id, Uuid topicId) {
            return new Follower(id, topicId, ReplicationPath.REPLICATION_PATH_STORE, "");
        }

        @Override
        public Follower total() {
            return new Follower(id, Uuid.ZERO_UUID, path, reason);
        }
    }
}
