// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import static io.walbridge.agent.backup.UploadTest.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.Simulation;
import io.walbridge.agent.broker.FakeBroker;
import io.walbridge.agent.broker.FakeBroker.FakePartition;
import io.walbridge.agent.upload.PoolConfig;
import io.walbridge.agent.upload.StorageConfig;
import io.walbridge.proto.frame.v1.Pin;
import io.walbridge.proto.v1.RetentionPins;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.parallel.Isolated;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;

@Timeout(60)
@Isolated("checks all threads of the JVM")
class UploadControllerTest {
    private final FakeBroker broker = new FakeBroker();
    private final Random random = Simulation.random();
    private final Map<String, String> config = new HashMap<>(Map.of(
            BackupConfig.TOPICS, "t",
            StorageConfig.CLASS_NAME, CountingStorage.class.getName()));
    private final UploadController upload = new UploadController(broker, WatermarkCap.NONE, /* coordinator= */ null);
    private FakePartition partition;

    @BeforeEach
    void lead() {
        CountingStorage.reset();
        partition = broker.create("t", 0);
        partition.lead(1);
        append(20);
    }

    @AfterEach
    void close() throws InterruptedException {
        upload.close();
        await(() -> threads().isEmpty());
        assertEquals(CountingStorage.CREATED.get(), CountingStorage.CLOSED.get(), "storage managers closed");
    }

    @Test
    void resumesWhenReenabled() {
        upload.configureInitial(config);
        await(this::caughtUp);
        for (int i = 0; i < 10; i++) {
            upload.reconfigure(configured(BackupConfig.TOPICS, ""));
            await(() -> CountingStorage.CLOSED.get() == CountingStorage.CREATED.get());
            assertFalse(upload.isEnabled());
            assertEquals(0, upload.getPartitions());
            append(5);
            upload.reconfigure(config);
            await(this::caughtUp);
        }
        await(() -> upload.getRecords() >= partition.end());
        assertEquals(partition.end(), upload.getRecords(), "every record is stored once");
        assertEquals(11, CountingStorage.CREATED.get());
    }

    @Test
    void hasNoReportWithAThirdPartyStorageManager() {
        upload.configureInitial(config);
        await(this::caughtUp);
        assertEquals(Optional.empty(), upload.report());
    }

    /** Otherwise the last stored pin would tell a restore that the backup is complete. */
    @Test
    void reportsPinsAfterTheLastTopicIsDeselected() {
        String target = "rwsm.config.target";
        upload.configureInitial(Map.of(BackupConfig.TOPICS, "t", target, "unix:///no/daemon"));
        await(upload::isEnabled);
        upload.reconfigure(Map.of(BackupConfig.TOPICS, "", target, "unix:///no/daemon"));
        await(() -> !upload.isEnabled());
        Pin pin = upload.report().orElseThrow().getRetentionPins().getPartitions(0);
        assertFalse(pin.getBackedUp());
        assertEquals(partition.end(), pin.getHighWatermark());
    }

    /** The process may have been restarted after the backup was disabled. */
    @Test
    void reportsPinsAfterAStartWithoutTopics() {
        upload.configureInitial(Map.of("rwsm.config.target", "unix:///no/daemon"));
        await(() -> upload.report().isPresent());
        RetentionPins pins = upload.report().orElseThrow().getRetentionPins();
        assertTrue(pins.getBackupDisabled());
        assertFalse(pins.getPartitions(0).getBackedUp());
    }

    @Test
    void disablingRemovesThreadsAndListeners() {
        upload.configureInitial(config);
        await(this::caughtUp);
        upload.reconfigure(configured(BackupConfig.TOPICS, ""));
        await(() -> threads().isEmpty());
        assertFalse(partition.hasListener());
    }

    @Test
    void initialConfigDoesNotOverrideADynamicUpdate() {
        upload.reconfigure(config);
        upload.configureInitial(configured(BackupConfig.TOPICS, ""));
        await(this::caughtUp);
    }

    @Test
    void changesTopicsWithoutARestart() {
        FakePartition other = broker.create("u", 0);
        other.lead(1);
        other.append(random, 100);
        upload.configureInitial(config);
        await(this::caughtUp);
        upload.reconfigure(configured(BackupConfig.TOPICS, "u"));
        await(() -> upload.getStoredEnds().equals(Map.of("u-0", other.end())));
        append(5);
        upload.reconfigure(configured(BackupConfig.TOPICS, "t|u"));
        await(() -> upload.getPartitions() == 2 && upload.getLagRecords() == 0);
        await(() -> upload.getRecords() >= partition.end() + other.end());
        assertEquals(partition.end() + other.end(), upload.getRecords(), "every record is stored once");
        assertEquals(1, CountingStorage.CREATED.get());
    }

    @Test
    void runsWhileEitherListHasAPattern() throws InterruptedException {
        upload.configureInitial(Map.of(BackupConfig.SYNC_TOPICS, "t", StorageConfig.CLASS_NAME, CountingStorage.class.getName()));
        await(this::caughtUp);
        upload.reconfigure(configured(BackupConfig.SYNC_TOPICS, ""));
        upload.close(); // Waits for the reconfiguration.
        assertEquals(1, CountingStorage.CREATED.get(), "the backup was restarted");
    }

    @Test
    void ignoresInvalidValues() throws InterruptedException {
        upload.reconfigure(config);
        upload.reconfigure(configured(BackupConfig.TOPICS, "a(b"));
        upload.close(); // Waits for the reconfiguration.
        assertEquals(List.of("t"), upload.getTopics());
    }

    /** Otherwise the acks of a synchronous topic would wait for an upload that never starts. */
    @Test
    void anInvalidListDoesNotBlockTheOther() {
        config.put(BackupConfig.TOPICS, "*");
        upload.configureInitial(config);
        upload.reconfigure(configured(BackupConfig.SYNC_TOPICS, "t"));
        await(this::caughtUp);
    }

    @Test
    void failedStartReleasesItsResources() {
        CountingStorage.failToConfigure = true;
        upload.configureInitial(config);
        await(() -> CountingStorage.CLOSED.get() == 1);
        await(upload::hasFailedToStart);
        assertFalse(upload.isEnabled());
        CountingStorage.failToConfigure = false;
        upload.reconfigure(config);
        await(this::caughtUp);
        assertFalse(upload.hasFailedToStart());
    }

    @Test
    void staysDisabledIfTheConfigOrStorageClassIsInvalid() throws InterruptedException {
        for (String key : List.of(PoolConfig.THREADS, StorageConfig.CLASS_NAME)) {
            upload.reconfigure(configured(key, "invalid"));
        }
        upload.close(); // Waits for the reconfigurations.
        assertEquals(0, CountingStorage.CREATED.get());
    }

    @Test
    void closeTimesOutIfStorageHangs() throws InterruptedException {
        CountingStorage.released = new CompletableFuture<>();
        upload.configureInitial(configured(BackupConfig.SHUTDOWN_TIMEOUT_MS, "100"));
        await(() -> CountingStorage.UPLOADS.get() > 0);
        upload.close();
        CountingStorage.released.complete(null);
    }

    private Map<String, String> configured(String key, String value) {
        Map<String, String> changed = new HashMap<>(config);
        changed.put(key, value);
        return changed;
    }

    private void append(int batches) {
        for (int i = 0; i < batches; i++) {
            partition.append(random, 100);
        }
    }

    private boolean caughtUp() {
        return upload.storedEnd("t", 0) == partition.end();
    }

    private static List<String> threads() {
        return Thread.getAllStackTraces().keySet().stream().map(Thread::getName)
                .filter(name -> name.startsWith("walbridge-")).collect(Collectors.toList());
    }
}
