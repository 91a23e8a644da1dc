// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.groups;

import io.walbridge.agent.broker.Broker;
import io.walbridge.agent.daemon.DaemonClient;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.agent.worker.WorkerLoop;
import io.walbridge.shim.GrpcRemoteWalStorageManagerConfig;

import java.time.Duration;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Predicate;

/** Runs the scans on their own thread. It has its own connection to the daemon, so that a large snapshot delays no upload. */
public final class GroupBackup {
    private static final String THREAD = "walbridge-groups";
    private static final Duration LOG_PERIOD = Duration.ofMinutes(1);

    private final DaemonClient daemon;
    private final GroupScanner scanner;
    private final WorkerLoop loop;
    private final Thread thread = new Thread(this::run, THREAD);
    private volatile Predicate<String> isSelected = topic -> false;

    /** @param daemonProperties the properties of the daemon's storage manager */
    public GroupBackup(Broker broker, GroupCoordinator coordinator, Map<String, ?> daemonProperties) {
        LogThrottle throttle = new LogThrottle(LOG_PERIOD);
        daemon = new DaemonClient(new GrpcRemoteWalStorageManagerConfig(daemonProperties, /* doLog= */ false), THREAD);
        scanner = new GroupScanner(broker, coordinator, () -> isSelected, daemon::storeGroups, throttle, System::nanoTime);
        loop = new WorkerLoop(scanner, throttle);
    }

    public void start() {
        thread.setDaemon(true);
        thread.start();
    }

    /** Sets the topics whose groups the next scans cover. */
    public void select(Predicate<String> topics) {
        isSelected = topics;
    }

    /** Makes the thread end after its current call. It does not wait, because a snapshot that lacks a part covers nothing. */
    public void stop() {
        scanner.stop();
        loop.stop();
        LockSupport.unpark(thread);
    }

    private void run() {
        try {
            loop.run();
        } finally {
            daemon.close();
        }
    }
}
