// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import java.io.IOException;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

/**
 * Reads log files on threads that are never interrupted. An interrupt would close the FileChannel, which the broker
 * shares. There is about one thread per concurrent read.
 */
final class FileReads implements AutoCloseable {

    private final ExecutorService threads = Executors.newCachedThreadPool(task -> {
        Thread thread = new Thread(task, "walbridge-file-read");
        thread.setDaemon(true);
        return thread;
    });

    /** Runs the read and waits for its result. An interrupt ends the wait but not the read. */
    <T> T call(Callable<T> read) throws IOException, InterruptedException {
        try {
            return threads.submit(read).get();
        } catch (ExecutionException e) {
            Throwable cause = e.getCause();
            if (cause instanceof IOException failed) {
                throw failed;
            }
            throw new IOException(cause);
        }
    }

    /** Rejects new reads, without waiting for active ones. */
    @Override
    public void close() {
        threads.shutdown();
    }
}
