// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.check;

import io.walbridge.simulator.fault.RelayFaults.ExpectFallback;
import io.walbridge.simulator.fault.Timeline;
import io.walbridge.simulator.observe.Interval;
import io.walbridge.simulator.observe.Invariant;
import io.walbridge.simulator.observe.LogCapture;
import io.walbridge.simulator.observe.Violations;
import io.walbridge.simulator.plan.Plan;
import io.walbridge.simulator.wire.Traffic;

import java.time.Duration;
import java.util.List;
import java.util.Optional;

/** Checks each {@link ExpectFallback} of a plan, in the agents' log and on the network. */
public record FallbackCheck(Plan plan, Traffic traffic, LogCapture log, Violations violations) {
    /** A follower has moved its partitions to its direct fetcher this long after the message. */
    private static final Duration MOVE_TIME = Duration.ofMillis(300);
    /** With {@link #MOVE_TIME}, it is shorter than the first cooldown. */
    private static final Duration WINDOW = Duration.ofMillis(600);

    public void check(List<Timeline.Entry> timeline) {
        for (Timeline.Entry entry : timeline) {
            if (entry.fault() instanceof ExpectFallback expected) {
                findFailure(expected, entry.interval()).ifPresent(detail -> violations.add(Invariant.FALLBACK, detail));
            }
        }
    }

    private Optional<String> findFailure(ExpectFallback expected, Interval detection) {
        String follower = "broker " + expected.follower();
        if (!hasRelayedFetch(expected.follower(), new Interval(detection.start().minus(WINDOW), detection.start()))) {
            return Optional.of(follower + " did not use the relay before the fault");
        }
        String host = plan.cluster().broker(expected.reporter()).address();
        Optional<LogCapture.Entry> report = log.agentMessages().stream()
                .filter(entry -> entry.host().equals(host) && detection.contains(entry.time()))
                .filter(entry -> entry.message().contains(expected.message()))
                .findFirst();
        if (report.isEmpty()) {
            return Optional.of("broker " + expected.reporter() + " did not log \"" + expected.message() + "\" within "
                    + detection.length().toMillis() + " ms");
        }
        Duration movedAt = report.get().time().plus(MOVE_TIME);
        if (hasRelayedFetch(expected.follower(), new Interval(movedAt, movedAt.plus(WINDOW)))) {
            return Optional.of(follower + " kept using the relay although " + report.get());
        }
        if (!hasReceivedRecords(expected.follower(), new Interval(detection.start(), movedAt.plus(WINDOW)))) {
            return Optional.of(follower + " received no records from its leader although " + report.get());
        }
        return Optional.empty();
    }

    private boolean hasReceivedRecords(int follower, Interval period) {
        return traffic.replications().stream()
                .anyMatch(each -> each.follower().id() == follower && each.inlineBytes() > 0 && period.contains(each.time()));
    }

    /** Kafka's client id of a replica fetcher ends with the fetcher's id, which is negative for a relayed fetcher. */
    private boolean hasRelayedFetch(int follower, Interval period) {
        String prefix = "broker-" + follower + "-fetcher--";
        return traffic.fetches().stream().anyMatch(fetch -> fetch.clientId().startsWith(prefix) && period.contains(fetch.time()));
    }
}
