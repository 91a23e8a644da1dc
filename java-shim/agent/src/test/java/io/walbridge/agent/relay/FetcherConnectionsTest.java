// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.ByteString;
import com.google.protobuf.UnknownFieldSet;
import io.grpc.Status;
import io.grpc.stub.StreamObserver;
import io.walbridge.proto.v1.BrokerEndpoint;
import io.walbridge.proto.v1.BrokerIdentity;
import io.walbridge.proto.v1.ConnectResponse;
import io.walbridge.proto.v1.SessionRequest;
import io.walbridge.proto.v1.SessionResponse;
import io.walbridge.shim.RelayClient;
import org.apache.kafka.common.requests.FetchRequest;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;

/** The test thread acts as a relayed fetcher for leader 2, with a fake daemon and a fake clock. */
class FetcherConnectionsTest {
    private final String name = Thread.currentThread().getName();
    private long now;
    private final RoutingTable routing = new RoutingTable(() -> { }, () -> now);
    @AutoClose
    private ServerSocketChannel leader;
    @AutoClose
    private SocketChannel channel;
    private Daemon daemon;
    private FetcherConnections fetchers;
    private DaemonSession session;

    /** Waiting on this semaphore advances the fake clock. */
    private final Semaphore wakeup = new Semaphore(0) {
        @Override
        public boolean tryAcquire(long timeout, TimeUnit unit) {
            now += unit.toNanos(timeout);
            return false;
        }
    };

    @BeforeEach
    void start() throws Exception {
        leader = listen();
        channel = open();
        daemon = new Daemon();
        routing.setEnabled(true);
        fetchers = new FetcherConnections(daemon, routing, true, Relay.progressTimeout(30_000, 500), 60_000, () -> { },
                () -> { }, () -> now);
        var view = SessionRequest.newBuilder().addBrokers(BrokerEndpoint.newBuilder().setBrokerId(2)).build();
        session = new DaemonSession(daemon, enabled -> view, requested -> Optional.empty(), Object::toString,
                update -> { }, routing, fetchers, wakeup, () -> now);
        session.runOnce();
        daemon.sendHeartbeat();
        Thread.currentThread().setName("ReplicaFetcherThread--1-2");
    }

    @AfterEach
    void stop() throws IOException {
        Thread.currentThread().setName(name);
        daemon.port.close();
    }

    @Test
    void connectionToTheLeaderKeepsTls() throws IOException {
        try (SocketChannel relayed = open(); SocketChannel direct = open()) {
            assertTrue(fetchers.connect(relayed, address(leader)));
            assertEquals(address(daemon.port), relayed.getRemoteAddress());
            assertFalse(relayed.isBlocking(), "Kafka's selector requires a non-blocking channel");
            assertTrue(fetchers.isDaemonConnection(relayed));
            direct.connect(address(leader));
            assertFalse(fetchers.isDaemonConnection(direct));
        }
    }

    /** Kerberos derives the service principal from the socket's host name. */
    @Test
    void socketKeepsTheLeadersHostName() throws IOException {
        InetAddress named = InetAddress.getByAddress("broker-2.example", new byte[] {127, 0, 0, 1});
        assertTrue(fetchers.connect(channel, new InetSocketAddress(named, 9092)));
        assertEquals("broker-2.example", channel.socket().getInetAddress().getHostName());
    }

    /** A process that took over a dead daemon's port would otherwise receive the broker's SASL credentials. */
    @Test
    void rejectsAnUnauthenticatedListener() throws IOException {
        daemon.authentic = false;
        assertThrows(IOException.class, () -> fetchers.connect(channel, address(leader)));
        assertFalse(channel.isOpen());
        var fetch = FetchRequest.Builder.forReplica(FetcherState.MIN_FETCH_VERSION, 1, 1, 500, 1, Map.of());
        try (SocketChannel next = open()) {
            assertNotNull(fetchers.afterFailure(fetch, new IOException("connection failed")), "Kafka would back off");
            assertFalse(fetchers.connect(next, address(leader)), "the next connection must be direct");
        }
    }

    @Test
    void fallsBackFromAHungDaemonAfter300MsForOneSecond() throws Exception {
        assertTrue(fetchers.connect(channel, address(leader)));
        assertTrue(fetchers.anyRelayed());
        long lastHeartbeat = now;
        session.runOnce();
        assertEquals(Duration.ofMillis(300), Duration.ofNanos(now - lastHeartbeat));
        assertEquals(Map.of(2, "fallback with a 1 s cooldown: the daemon missed its heartbeat"), routing.fallbacks());
        assertEquals(-1, channel.read(ByteBuffer.allocate(1)));
        assertFalse(fetchers.anyRelayed());
        daemon.sendHeartbeat();
        try (SocketChannel next = open()) {
            now += Duration.ofSeconds(1).toNanos() - 1;
            assertFalse(fetchers.connect(next, address(leader)));
            now++;
            assertTrue(fetchers.connect(next, address(leader)));
        }
    }

    @Test
    void reportsAConnectCallThatTimesOut() throws IOException {
        daemon.timesOut = true;
        assertFalse(fetchers.connect(channel, address(leader)));
        assertEquals(Map.of(2, "fallback with a 1 s cooldown: cannot open a relayed connection: the daemon timed out"),
                routing.fallbacks());
    }

    @Test
    void staysDirectWhileTheDaemonIsHung() throws Exception {
        session.runOnce();
        now += Duration.ofHours(1).toNanos();
        assertFalse(routing.isOpen(2));
    }

    @Test
    void staysDirectIfTheDaemonHasNoRelayService() throws Exception {
        daemon.streams.get(0).onError(Status.UNIMPLEMENTED.asRuntimeException());
        session.runOnce();
        assertFalse(routing.isOpen(2));
        assertEquals("the daemon has an empty relay.listen", routing.directReason(2));
        assertEquals(1, daemon.streams.size(), "reconnected without a backoff");
    }

    @Test
    void ignoresUnknownFieldsFromANewerDaemon() {
        var unknown = UnknownFieldSet.Field.newBuilder().addVarint(1).build();
        daemon.streams.get(0).onNext(SessionResponse.newBuilder().addLeaders(3)
                .setUnknownFields(UnknownFieldSet.newBuilder().addField(1000, unknown).build()).build());
        assertTrue(routing.isOpen(3));
    }

    @Test
    void aDirectFetcherNeverConnectsToTheDaemon() throws IOException {
        Thread.currentThread().setName("ReplicaFetcherThread-0-2");
        assertFalse(fetchers.connect(channel, address(leader)));
    }

    @Test
    void anOverdueFetchFallsBackDespiteHeartbeats() throws Exception {
        assertTrue(fetchers.connect(channel, address(leader)));
        fetchers.beforeSend(null, null,
                FetchRequest.Builder.forReplica(FetcherState.MIN_FETCH_VERSION, 1, 1, 500, 1, Map.of()));
        now += Duration.ofMillis(2_500).toNanos() - 1;
        daemon.sendHeartbeat();
        session.check(now);
        assertTrue(routing.isOpen(2));
        session.check(++now);
        assertEquals(Map.of(2, "fallback with a 1 s cooldown: a fetch is overdue"), routing.fallbacks());
        assertEquals(-1, channel.read(ByteBuffer.allocate(1)));
    }

    /** The leader could not fence such a fetch if a frozen daemon delivered it after the follower's restart. */
    @Test
    void fetchesWithoutABrokerEpochAreDirect() throws IOException {
        fetchers.beforeSend(null, null, FetchRequest.Builder.forReplica((short) 14, 1, 1, 500, 1, Map.of()));
        assertFalse(fetchers.connect(channel, address(leader)));
    }

    /** Opens a non-blocking channel, as Kafka does. */
    private static SocketChannel open() throws IOException {
        SocketChannel channel = SocketChannel.open();
        channel.configureBlocking(false);
        return channel;
    }

    private static ServerSocketChannel listen() throws IOException {
        return ServerSocketChannel.open().bind(new InetSocketAddress(InetAddress.getByName("127.0.0.1"), 0));
    }

    private static InetSocketAddress address(ServerSocketChannel listener) throws IOException {
        return (InetSocketAddress) listener.getLocalAddress();
    }

    private static final class Daemon extends RelayClient {
        private final ServerSocketChannel port = listen();
        private final List<StreamObserver<SessionResponse>> streams = new ArrayList<>();
        private volatile SocketChannel accepted;
        private boolean authentic = true;
        private boolean timesOut;

        private Daemon() throws IOException {
            super("unix:///none", BrokerIdentity.getDefaultInstance(), "");
        }

        void sendHeartbeat() {
            streams.get(0).onNext(SessionResponse.newBuilder().addLeaders(2).build());
        }

        @Override
        public boolean socketExists() {
            return true;
        }

        @Override
        public StreamObserver<SessionRequest> session(StreamObserver<SessionResponse> responses) {
            streams.add(responses);
            return new StreamObserver<>() {
                @Override
                public void onNext(SessionRequest request) { }

                @Override
                public void onError(Throwable thrown) { }

                @Override
                public void onCompleted() { }
            };
        }

        @Override
        public void disconnect() { }

        @Override
        public String toString() {
            return "daemon";
        }

        @Override
        public ConnectResponse connect(int leader, Duration timeout) {
            if (timesOut) {
                throw Status.DEADLINE_EXCEEDED.asRuntimeException();
            }
            ByteString ticket = ByteString.copyFromUtf8("ticket");
            ByteString proof = ByteString.copyFromUtf8("proof");
            new Thread(() -> {
                try {
                    accepted = port.accept();
                    byte[] received = accepted.socket().getInputStream().readNBytes(ticket.size());
                    boolean valid = authentic && ticket.equals(ByteString.copyFrom(received));
                    accepted.write((valid ? proof : ticket).asReadOnlyByteBuffer());
                } catch (IOException e) {
                    // The test has ended.
                }
            }).start();
            return ConnectResponse.newBuilder().setPort(port.socket().getLocalPort()).setTicket(ticket).setProof(proof)
                    .build();
        }
    }
}
