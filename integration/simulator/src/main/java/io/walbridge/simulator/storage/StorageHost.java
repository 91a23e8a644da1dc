// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.storage;

import io.walbridge.proto.v1.SessionResponse;
import io.walbridge.simulator.runtime.Entropy;
import io.walbridge.simulator.runtime.VirtualTime;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;

import java.time.Duration;
import java.util.ArrayList;
import java.util.EnumMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;

/** The faults between one broker and the buckets, and the time that its requests take. */
public final class StorageHost {
    /** A starved storage manager adds up to this much to each request, and misses its own timeouts. */
    public static final Duration MAX_STARVATION = Duration.ofMillis(700);

    private static final Duration HANG_POLL = Duration.ofMillis(20);
    private static final int FLAKY_ODDS = 3;

    public enum Operation { READ, WRITE }

    /** How the bucket responds to one operation. */
    public enum BucketState {
        HEALTHY,
        FAILING,
        /** A third of the requests fail. */
        FLAKY,
        /** A request takes up to twice its timeout, so half of them time out. */
        SLOW,
        HANGING,
        /** Reads return a wrong offset or leader epoch, which Kafka's CRC does not cover. Writes are unaffected. */
        CORRUPTING,
        /** The daemon's circuit breakers are open, so it declines writes. Otherwise it is the same as FAILING. */
        DECLINING
    }

    /** The state of the daemon, or of a third party's equivalent. */
    public enum ProcessState { RUNNING, STARVED, HUNG, EXITED }

    private final StorageKind kind;
    private final boolean mayCopyPerReader;
    private final Map<Operation, BucketState> buckets = new EnumMap<>(Operation.class);
    private final Semaphore changes = new Semaphore(0);
    private ProcessState process = ProcessState.RUNNING;
    private int exits;
    /** How often a request has met a faulty bucket, by operation, and how often a call has met a faulty process. */
    private final Map<Operation, Long> bucketFaultHits = new EnumMap<>(Operation.class);
    private long processFaultHits;
    private Duration lastRequestAt = Duration.ofDays(-1);
    private ReadCounts readCounts = new ReadCounts();
    /** Null until the daemon's current process is first used. */
    private DaemonPolicy policy;
    /** The upload interval that replaces those of the policy, or null. */
    private Duration pinnedInterval;
    /** The object size that replaces those of the policy, or 0. */
    private int pinnedObjectBytes;
    /** The number of faults that keep the traffic near the break-even rate. Faults can overlap. */
    private int breakEvenFaults;
    /** The reasons of the faults that suspend the relay. */
    private final List<String> suspensions = new ArrayList<>();
    private final List<Transfer> transfers = new ArrayList<>();

    /**
     * An upload that was billed, or a read whose records reached the agent.
     *
     * @param bytes the record bytes; those of an upload count once for each follower that it is meant for
     */
    public record Transfer(Duration time, Operation operation, long bytes) {}

    /** What the storage manager did with the reads of the host's current broker process. */
    public static final class ReadCounts {
        long intactBytes;
        long failures;

        /** Returns the bytes that it returned without corrupting them. */
        public long intactBytes() {
            return intactBytes;
        }

        /** Returns the reads that it failed or corrupted. That excludes those that the agent abandoned. */
        public long failures() {
            return failures;
        }
    }

    StorageHost(StorageKind kind, boolean mayCopyPerReader) {
        this.kind = kind;
        this.mayCopyPerReader = mayCopyPerReader;
    }

    public void setBucket(Operation operation, BucketState state) {
        buckets.put(operation, state);
        changes.release();
    }

    public void setProcess(ProcessState state) {
        process = state;
        if (state == ProcessState.EXITED) {
            exits++;
            policy = null;
        }
        changes.release();
    }

    /** Makes the daemon request this upload interval from now on. */
    public void pinUploadInterval(Duration interval) {
        pinnedInterval = interval;
        changes.release();
    }

    /** Makes the daemon request this object size from now on. */
    public void pinObjectBytes(int bytes) {
        pinnedObjectBytes = bytes;
    }

    /** Begins or ends a period in which the daemon declines uploads at random. */
    public void setNearBreakEven(boolean begins) {
        breakEvenFaults += begins ? 1 : -1;
    }

    /** Begins or ends a period in which the daemon neither writes nor reads, for one of the reasons in {@link DaemonConstants}. */
    public void setSuspended(String reason, boolean begins) {
        if (begins) {
            suspensions.add(reason);
        } else {
            suspensions.remove(reason);
        }
        changes.release();
    }

    public List<Transfer> transfers() {
        return List.copyOf(transfers);
    }

    void recordTransfer(Operation operation, long bytes) {
        transfers.add(new Transfer(VirtualTime.now(), operation, bytes));
    }

    private DaemonPolicy policy() {
        if (policy == null) {
            policy = new DaemonPolicy(kind, mayCopyPerReader);
        }
        return policy;
    }

    /** Returns why the daemon has suspended the relay, or "" if it has not. */
    private String suspension() {
        if (!suspensions.isEmpty()) {
            return suspensions.get(0);
        }
        return policy().isCheckingRoute() ? DaemonConstants.ROUTE_CHECK : "";
    }

    /** Returns why the daemon declines all uploads without considering their cost, or "" if it does not. */
    private String outage() {
        if (!suspension().isEmpty()) {
            return suspension();
        }
        return bucket(Operation.WRITE) == BucketState.DECLINING ? DaemonConstants.STORE_UNAVAILABLE : "";
    }

    SessionResponse heartbeat() {
        SessionResponse.Builder heartbeat = policy().pacing().toBuilder();
        if (pinnedInterval != null) {
            heartbeat.setCopyIntervalMicros((int) TimeUnit.MICROSECONDS.convert(pinnedInterval));
        }
        if (pinnedObjectBytes > 0) {
            heartbeat.setObjectBytes(pinnedObjectBytes);
        }
        boolean isOnlyTooSmall = outage().isEmpty() && policy().isAllInline();
        return heartbeat.setInlineReason(isOnlyTooSmall ? DaemonConstants.BELOW_MIN_SIZE : outage()).build();
    }

    void onReport() {
        if (process != ProcessState.EXITED) {
            policy().onReport();
            changes.release();
        }
    }

    /** Returns why the daemon declines an upload, or "" if it tries to store it. A daemon that does not run declines nothing. */
    String admitUpload() {
        if (process == ProcessState.EXITED || process == ProcessState.HUNG) {
            return "";
        }
        if (!outage().isEmpty()) {
            return outage();
        }
        markActive();
        boolean wasAllInline = policy().isAllInline();
        String declinedReason = policy().admit(breakEvenFaults > 0);
        if (policy().isAllInline() != wasAllInline) {
            changes.release();
        }
        return declinedReason;
    }

    private void markActive() {
        if (!isActive()) {
            changes.release();
        }
        lastRequestAt = VirtualTime.now();
    }

    public ReadCounts readCounts() {
        return readCounts;
    }

    /** Called when a new broker process starts. */
    public void resetReadCounts() {
        readCounts = new ReadCounts();
    }

    BucketState bucket(Operation operation) {
        BucketState state = buckets.getOrDefault(operation, BucketState.HEALTHY);
        if (state != BucketState.HEALTHY) {
            bucketFaultHits.merge(operation, 1L, Long::sum);
        }
        return state;
    }

    public long bucketFaultHits(Operation operation) {
        return bucketFaultHits.getOrDefault(operation, 0L);
    }

    public long processFaultHits() {
        return processFaultHits;
    }

    ProcessState process() {
        if (process != ProcessState.RUNNING) {
            processFaultHits++;
        }
        return process;
    }

    /** Returns a number that changes whenever the process exits. */
    int exits() {
        return exits;
    }

    /** Whether the daemon has had a request recently, and therefore sends frequent heartbeats. */
    boolean isActive() {
        return VirtualTime.now().minus(lastRequestAt).compareTo(DaemonConstants.ACTIVE_PERIOD) < 0;
    }

    /** Waits until the daemon has a reason to send a heartbeat early, or until the timeout. */
    void awaitChange(Duration timeout) throws InterruptedException {
        if (changes.tryAcquire(timeout.toNanos(), TimeUnit.NANOSECONDS)) {
            changes.drainPermits();
        }
    }

    /** Takes as long as a request does, and throws if it fails. */
    void perform(Operation operation, int bytes) throws RemoteStorageException, InterruptedException {
        int exitsBefore = exits;
        awaitProcess(exitsBefore);
        if (kind.hasDaemon() && !suspension().isEmpty()) {
            throw new RemoteStorageException("the relay is suspended");
        }
        markActive();
        if (process == ProcessState.STARVED) {
            VirtualTime.sleep(Duration.ofNanos(Entropy.nextLong(MAX_STARVATION.toNanos())));
        }
        BucketState state = bucket(operation);
        if (state == BucketState.HANGING) {
            hang(operation, bytes);
        }
        Latency model = operation == Operation.READ ? kind.read : kind.write;
        Duration latency = kind.hasDaemon() ? model.sampleHedged(bytes) : model.sample(bytes);
        if (state == BucketState.SLOW) {
            latency = Duration.ofNanos(Entropy.nextLong(2 * kind.requestTimeout().toNanos()));
            if (kind.hasDaemon() && latency.compareTo(kind.requestTimeout()) > 0) {
                timeOut(bytes);
            }
        }
        VirtualTime.sleep(latency);
        awaitProcess(exitsBefore);
        boolean isFailing = state == BucketState.FAILING || state == BucketState.DECLINING;
        if (isFailing || state == BucketState.FLAKY && Entropy.nextLong(FLAKY_ODDS) == 0) {
            throw new RemoteStorageException("the bucket failed");
        }
    }

    void awaitProcess(int exitsBefore) throws RemoteStorageException, InterruptedException {
        while (process() == ProcessState.HUNG) {
            VirtualTime.sleep(HANG_POLL);
        }
        if (process == ProcessState.EXITED || exits != exitsBefore) {
            throw new RemoteStorageException("the storage manager's process has exited");
        }
    }

    /** The daemon gives up after its timeout. A third-party storage manager waits for as long as the bucket hangs. */
    private void hang(Operation operation, int bytes) throws RemoteStorageException, InterruptedException {
        if (kind.hasDaemon()) {
            timeOut(bytes);
        }
        while (bucket(operation) == BucketState.HANGING) {
            VirtualTime.sleep(HANG_POLL);
        }
    }

    private void timeOut(int bytes) throws RemoteStorageException, InterruptedException {
        VirtualTime.sleep(kind.requestTimeout().plus(kind.duration("timeout.per.mb").multipliedBy(bytes).dividedBy(1_000_000)));
        throw new RemoteStorageException("the bucket timed out");
    }
}
