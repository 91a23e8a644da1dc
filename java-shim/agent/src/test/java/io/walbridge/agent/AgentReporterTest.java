// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;

import io.grpc.Server;
import io.grpc.Status;
import io.grpc.netty.shaded.io.grpc.netty.NettyServerBuilder;
import io.grpc.netty.shaded.io.netty.channel.EventLoopGroup;
import io.grpc.netty.shaded.io.netty.channel.MultiThreadIoEventLoopGroup;
import io.grpc.netty.shaded.io.netty.channel.epoll.EpollIoHandler;
import io.grpc.netty.shaded.io.netty.channel.epoll.EpollServerDomainSocketChannel;
import io.grpc.netty.shaded.io.netty.channel.unix.DomainSocketAddress;
import io.grpc.stub.StreamObserver;
import io.walbridge.agent.relay.RelayConfig;
import io.walbridge.proto.v1.AgentReport;
import io.walbridge.proto.v1.AgentServiceGrpc;
import io.walbridge.proto.v1.ReportAgentRequest;
import io.walbridge.proto.v1.ReportAgentResponse;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.LinkedBlockingQueue;

@Timeout(value = 60, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class AgentReporterTest {
    private final Map<String, Object> properties = new ConcurrentHashMap<>();
    private final BlockingQueue<ReportAgentRequest> requests = new LinkedBlockingQueue<>();
    private final EventLoopGroup threads = new MultiThreadIoEventLoopGroup(1, EpollIoHandler.newFactory());
    private volatile Optional<AgentReport> backup = Optional.empty();
    private Server daemon;
    private AgentReporter reporter;

    /** Fails every call, which must not end the reports. */
    private final class RecordingService extends AgentServiceGrpc.AgentServiceImplBase {
        @Override
        public void reportAgent(ReportAgentRequest request, StreamObserver<ReportAgentResponse> response) {
            requests.add(request);
            response.onError(Status.UNAVAILABLE.asException());
        }
    }

    @BeforeEach
    void startDaemon(@TempDir Path dir) throws Exception {
        Path socket = dir.resolve("s");
        daemon = NettyServerBuilder.forAddress(new DomainSocketAddress(socket.toFile()))
                .channelType(EpollServerDomainSocketChannel.class)
                .bossEventLoopGroup(threads)
                .workerEventLoopGroup(threads)
                .addService(new RecordingService())
                .build()
                .start();
        Files.writeString(dir.resolve("meta.properties"), "cluster.id=c");
        properties.putAll(Map.of("node.id", 1, "log.dirs", dir,
                "remote.log.wal.storage.manager.impl.prefix", "custom.", "custom.target", "unix://" + socket));
        AbstractConfig config = new AbstractConfig(new ConfigDef(), Map.copyOf(properties), false) {
            @Override
            public Map<String, Object> originals() {
                return new HashMap<>(properties);
            }
        };
        reporter = new AgentReporter(Map.of(Feature.SYNC_BACKUP, "no hook"), config, () -> backup);
    }

    @AfterEach
    void stop() throws InterruptedException {
        reporter.close();
        daemon.shutdownNow().awaitTermination();
        threads.shutdownGracefully();
    }

    @Test
    void reportsUnsupportedFeaturesOnlyOnceAFeatureIsEnabled() throws InterruptedException {
        reporter.runOnce();
        assertNull(requests.poll());
        properties.put(RelayConfig.ENABLE, "true");
        reporter.start();
        assertEquals("no hook", requests.take().getUnsupportedFeatures(0).getReason());
    }

    @Test
    void reportsThatTheBackupHasStopped() throws InterruptedException {
        backup = Optional.of(AgentReport.newBuilder().setPartitions(3).build());
        reporter.start();
        ReportAgentRequest request = requests.take();
        assertEquals(3, request.getReport().getPartitions());
        backup = Optional.empty();
        while (request.hasReport()) {
            request = requests.take();
        }
        assertEquals(ReportAgentRequest.getDefaultInstance(), request);
    }
}
