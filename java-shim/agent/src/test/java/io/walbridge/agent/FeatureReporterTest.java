// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;

import io.walbridge.agent.relay.RelayConfig;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.ServerSocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.FutureTask;

@Timeout(value = 60, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class FeatureReporterTest {
    @Test
    void contactsTheDaemonOnlyWhileAFeatureIsEnabled(@TempDir Path dir) throws Exception {
        Files.writeString(dir.resolve("meta.properties"), "cluster.id=c");
        Map<String, Object> properties = new ConcurrentHashMap<>(
                Map.of("node.id", 1, "log.dirs", dir, "rwsm.config.target", "unix://" + dir.resolve("s")));
        AbstractConfig config = new AbstractConfig(new ConfigDef(), Map.copyOf(properties), false) {
            @Override
            public Map<String, Object> originals() {
                return new HashMap<>(properties);
            }
        };
        Map<Feature, String> reasons = Map.of(Feature.SYNC_BACKUP, "no hook");
        try (ServerSocketChannel daemon = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
            daemon.bind(UnixDomainSocketAddress.of(dir.resolve("s"))).configureBlocking(false);
            new FeatureReporter(reasons, config).reportProblems();
            assertNull(daemon.accept());

            properties.put(RelayConfig.ENABLE, "true");
            FutureTask<Void> reporting = new FutureTask<>(() -> {
                new FeatureReporter(reasons, config).reportProblems();
                return null;
            });
            Thread thread = new Thread(reporting);
            thread.start();
            daemon.configureBlocking(true);
            try (var connection = daemon.accept()) {
                assertNotNull(connection);
            }
            properties.remove(RelayConfig.ENABLE);
            thread.interrupt(); // Ends the wait for the next period.
            reporting.get();
        }
    }
}
