// SPDX-License-Identifier: Apache-2.0
package kafka.cluster;

/** A stub of the instrumented Kafka class. */
public final class Partition {
    public String appendRecordsToLeader() {
        return "served";
    }
}
