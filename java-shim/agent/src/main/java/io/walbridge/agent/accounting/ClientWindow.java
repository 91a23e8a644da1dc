// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import io.walbridge.proto.v1.ClientBytes;
import io.walbridge.proto.v1.ClientTraffic;
import io.walbridge.proto.v1.Direction;
import io.walbridge.proto.v1.TrafficEntry;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;

/** Derives the clients' recent rates from the totals. */
final class ClientWindow {
    /** Ten intervals of one second. */
    private static final int SNAPSHOTS = 11;

    private record Snapshot(long nanos, ClientBytes bytes) {}

    private final Deque<Snapshot> snapshots = new ArrayDeque<>();

    /** Adds a snapshot of the totals of a broker in the given zone, and returns the result. For one thread. */
    ClientTraffic.Builder add(List<TrafficEntry> totals, String zone, long nanos) {
        ClientBytes now = sum(totals, zone);
        snapshots.add(new Snapshot(nanos, now));
        if (snapshots.size() > SNAPSHOTS) {
            snapshots.remove();
        }
        ClientBytes then = snapshots.element().bytes;
        double seconds = Math.max(1, (nanos - snapshots.element().nanos) / 1e9);
        return ClientTraffic.newBuilder().setTotal(now).setPerSecond(ClientBytes.newBuilder()
                .setProducedCrossAz((now.getProducedCrossAz() - then.getProducedCrossAz()) / seconds)
                .setConsumedCrossAz((now.getConsumedCrossAz() - then.getConsumedCrossAz()) / seconds)
                .setConsumedAvoided((now.getConsumedAvoided() - then.getConsumedAvoided()) / seconds)
                .setUnknownZone((now.getUnknownZone() - then.getUnknownZone()) / seconds));
    }

    private static ClientBytes sum(List<TrafficEntry> totals, String zone) {
        ClientBytes.Builder sum = ClientBytes.newBuilder();
        for (TrafficEntry total : totals) {
            long bytes = total.getCounters().getBytes();
            if (total.getDirection() == Direction.DIRECTION_REPLICATE) {
                continue;
            }
            if (total.getZone().isEmpty() || zone.isEmpty()) {
                sum.setUnknownZone(sum.getUnknownZone() + bytes);
            } else if (total.getZone().equals(zone)) {
                sum.setConsumedAvoided(sum.getConsumedAvoided() + total.getCounters().getAvoidedBytes());
            } else if (total.getDirection() == Direction.DIRECTION_PRODUCE) {
                sum.setProducedCrossAz(sum.getProducedCrossAz() + bytes);
            } else {
                sum.setConsumedCrossAz(sum.getConsumedCrossAz() + bytes);
            }
        }
        return sum.build();
    }
}
