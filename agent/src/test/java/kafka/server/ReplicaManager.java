// SPDX-License-Identifier: Apache-2.0
package kafka.server;

import kafka.cluster.Partition;

/** A stub of the instrumented Kafka class. */
public final class ReplicaManager {
    public ReplicaManager(Object config) {}

    public String serve() {
        return new Partition().appendRecordsToLeader();
    }
}
