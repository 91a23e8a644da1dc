// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import io.walbridge.proto.v1.ClientBytes;
import io.walbridge.proto.v1.ClientTraffic;
import io.walbridge.proto.v1.Direction;
import io.walbridge.proto.v1.TrafficEntry;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;

/**
 * Sums the traffic of this broker's producers and consumers by whether it crosses zones, and derives its rates over the last ten
 * seconds. Only the accounting's thread uses it.
 */
final class ClientWindow {
    /** A snapshot is added every second, so this many of them span ten seconds. */
    private static final int MAX_SNAPSHOTS = 11;
    private static final double NANOS_PER_SECOND = 1e9;

    /** @param takenAt a value of System.nanoTime */
    private record Snapshot(long takenAt, ClientBytes bytes) {}

    /** The snapshots, oldest first. */
    private final Deque<Snapshot> snapshots = new ArrayDeque<>();
    /** The selector's switch at the previous snapshot. */
    private boolean wasSelectorEnabled;
    /** When that switch last changed, as a value of System.nanoTime. It is null before the first change. */
    private Long changedAt;

    /**
     * Adds a snapshot of the ledger's totals, and returns the sums and the rates.
     *
     * @param brokerZone this broker's zone, or "" if it is unknown
     * @param avoidedByKafka see {@link FetchCounter#avoidedByKafka}
     */
    ClientTraffic add(List<TrafficEntry> totals, String brokerZone, long avoidedByKafka, boolean isSelectorEnabled, long now) {
        if (!snapshots.isEmpty() && isSelectorEnabled != wasSelectorEnabled) {
            changedAt = now;
        }
        wasSelectorEnabled = isSelectorEnabled;

        ClientBytes current = sum(totals, brokerZone).setConsumedAvoidedByKafka(avoidedByKafka).build();
        snapshots.addLast(new Snapshot(now, current));
        if (snapshots.size() > MAX_SNAPSHOTS) {
            snapshots.removeFirst();
        }
        Snapshot oldest = snapshots.getFirst();
        // The minimum avoids a division by zero for the first snapshot.
        double seconds = Math.max(1, (now - oldest.takenAt) / NANOS_PER_SECOND);
        ClientTraffic.Builder traffic = ClientTraffic.newBuilder()
                .setSelectorEnabled(isSelectorEnabled)
                .setTotal(current)
                .setPerSecond(rates(oldest.bytes, current, seconds));
        if (changedAt != null) {
            traffic.setSecondsSinceChange((now - changedAt) / NANOS_PER_SECOND);
        }
        return traffic.build();
    }

    /** Returns the bytes per second between two sums. */
    private static ClientBytes rates(ClientBytes before, ClientBytes after, double seconds) {
        return ClientBytes.newBuilder()
                .setProducedCrossAz((after.getProducedCrossAz() - before.getProducedCrossAz()) / seconds)
                .setConsumedCrossAz((after.getConsumedCrossAz() - before.getConsumedCrossAz()) / seconds)
                .setConsumedAvoided((after.getConsumedAvoided() - before.getConsumedAvoided()) / seconds)
                .setConsumedAvoidedByKafka((after.getConsumedAvoidedByKafka() - before.getConsumedAvoidedByKafka()) / seconds)
                .setUnknownZone((after.getUnknownZone() - before.getUnknownZone()) / seconds)
                .build();
    }

    private static ClientBytes.Builder sum(List<TrafficEntry> totals, String brokerZone) {
        ClientBytes.Builder sum = ClientBytes.newBuilder();
        for (TrafficEntry total : totals) {
            if (total.getDirection() == Direction.DIRECTION_REPLICATE) {
                continue;
            }
            long bytes = total.getCounters().getBytes();
            String clientZone = total.getZone();
            if (clientZone.isEmpty() || brokerZone.isEmpty()) {
                sum.setUnknownZone(sum.getUnknownZone() + bytes);
            } else if (clientZone.equals(brokerZone)) {
                // Traffic within the zone is free. Only the part that would have crossed zones without a follower is reported.
                sum.setConsumedAvoided(sum.getConsumedAvoided() + total.getCounters().getAvoidedBytes());
            } else if (total.getDirection() == Direction.DIRECTION_PRODUCE) {
                sum.setProducedCrossAz(sum.getProducedCrossAz() + bytes);
            } else {
                sum.setConsumedCrossAz(sum.getConsumedCrossAz() + bytes);
            }
        }
        return sum;
    }
}
