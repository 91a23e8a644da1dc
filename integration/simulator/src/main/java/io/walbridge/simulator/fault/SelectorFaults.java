// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.fault;

import io.walbridge.simulator.cluster.Operator;

import java.time.Duration;

/** The steps of a plan that concern the replica selector. */
public final class SelectorFaults {
    private SelectorFaults() {}

    /** Sets a property of the selector on a broker or on Operator.ALL_BROKERS, and deletes it again. */
    public record Reconfigure(int broker, String key, String value) implements Fault {
        @Override
        public Impact impact() {
            return Impact.NONE;
        }

        @Override
        public void inject(Injection injection) throws InterruptedException {
            injection.operator().configure(Operator.brokerResource(broker), key, value);
            injection.hold();
            injection.operator().configure(Operator.brokerResource(broker), key, null);
        }
    }

    /** Changes nothing, and lets the workload run. */
    public record Idle() implements Fault {
        @Override
        public Impact impact() {
            return Impact.NONE;
        }

        @Override
        public void inject(Injection injection) throws InterruptedException {
            injection.hold();
        }
    }

    /**
     * Makes all daemons use one upload interval for the rest of the run, instead of random ones. A relayed follower fetches once per
     * upload, so the fetches of two runs can be compared only at the same interval.
     */
    public record PinUploadInterval(Duration interval) implements Fault {
        @Override
        public Impact impact() {
            return Impact.NONE;
        }

        @Override
        public void inject(Injection injection) throws InterruptedException {
            injection.brokers(Operator.ALL_BROKERS).forEach(id -> injection.cluster().storageOf(id).pinUploadInterval(interval));
            injection.hold();
        }
    }

    /** Marks the period in which consumers must read in their own zone, and in which the selector's cost is checked. */
    public record MeasureCost() implements Fault {
        @Override
        public Impact impact() {
            return Impact.NONE;
        }

        @Override
        public void inject(Injection injection) throws InterruptedException {
            injection.hold();
        }
    }
}
