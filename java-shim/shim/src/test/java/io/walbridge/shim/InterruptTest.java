// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

import java.nio.channels.FileChannel;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;

class InterruptTest extends DaemonTest {

    @Test
    void copyIsCancelledAndTheFlagKept() throws Exception {
        daemon.faults.hang = true;
        Exception e = interrupt(this::copySmall, () -> daemon.lastHeader != null);
        assertEquals(RemoteStorageException.class, e.getClass());
        assertTrue(e.getMessage().endsWith("interrupted"), e.getMessage());
        assertCancelled();
    }

    @Test
    void interruptDoesNotCloseTheBrokersFile() throws Exception {
        daemon.faults.discard = true;
        Object records = TestRecords.sparse(dir.resolve("log"), 1 << 30);
        Exception e = interrupt(() -> copyWithKipMethod(records), () -> daemon.chunks.get() >= 20);
        assertEquals(RemoteStorageException.class, e.getClass());
        var channel = (FileChannel) records.getClass().getMethod("channel").invoke(records);
        assertTrue(channel.isOpen(), "the interrupt closed the segment's FileChannel");
    }

    @Test
    void fetchIsCancelledAndTheFlagKept() throws Exception {
        var segment = copy(TestRecords.inMemory(new byte[100_000])).get(0);
        daemon.faults.hang = true;
        daemon.faults.from = 1;
        Exception e = interrupt(() -> fetch(segment), () -> daemon.lastFetch != null);
        assertTrue(e.getMessage().endsWith("interrupted"), e.getMessage());
        assertCancelled();
    }

    @Test
    void interruptBeforeTheCallFailsIt() throws Exception {
        daemon.faults.hang = true;
        Thread.currentThread().interrupt();
        assertThrows(RemoteStorageException.class, this::copySmall);
        assertTrue(Thread.interrupted(), "the interrupt flag was cleared");
    }

    /** Runs the action on a new thread, interrupts it once it is ready, and returns its exception. */
    private static Exception interrupt(Executable action, BooleanSupplier isReady) throws Exception {
        var result = new FutureTask<>(() -> {
            Exception e = assertThrows(Exception.class, action, "the action was not interrupted");
            assertTrue(Thread.interrupted(), "the interrupt flag was cleared");
            return e;
        });
        Thread thread = new Thread(result);
        thread.start();
        while (!isReady.getAsBoolean()) {
            Thread.sleep(1);
        }
        thread.interrupt();
        return result.get(30, TimeUnit.SECONDS);
    }
}
