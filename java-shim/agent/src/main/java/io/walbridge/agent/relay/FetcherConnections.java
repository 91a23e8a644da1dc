// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.walbridge.agent.kafka.FetcherPool.FetcherThread;
import io.walbridge.agent.kafka.ReplicaFetchers;
import io.walbridge.proto.v1.ConnectResponse;
import io.walbridge.shim.RelayClient;
import org.apache.kafka.clients.ClientResponse;
import org.apache.kafka.clients.NetworkClient;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.FetchResponse;
import org.apache.kafka.common.requests.RequestHeader;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.channels.NotYetConnectedException;
import java.nio.channels.SocketChannel;
import java.security.MessageDigest;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.LongSupplier;
import java.util.function.Predicate;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** Connects relayed fetchers to the daemon, and disconnects them on timeouts. Thread-safe. */
final class FetcherConnections implements ReplicaFetchers {
    private static final Pattern THREAD = Pattern.compile("ReplicaFetcherThread-(-?\\d+)-(\\d+)");
    private static final byte[] LOOPBACK = {127, 0, 0, 1};
    /** Limits each step of connecting to the daemon. The first request then waits for the leader's daemon. */
    static final int CONNECT_TIMEOUT_MS = 300;

    private static final Logger LOG = LoggerFactory.getLogger(FetcherConnections.class);

    private final LongSupplier nanoClock;
    private final int connectTimeoutMs;
    private final RelayClient daemon;
    private final RoutingTable routing;
    private final boolean sasl;
    private final Runnable onRelayed;
    private final Runnable betweenFetches;
    private final Duration progressTimeout;
    /** By leader and id of the direct fetcher. */
    private final Map<List<Integer>, LongPoll> longPolls = new ConcurrentHashMap<>();
    private final Map<Thread, FetcherState> fetchers = new ConcurrentHashMap<>();
    /** The open connections to the daemon. */
    private final Map<Thread, SocketChannel> relayed = new ConcurrentHashMap<>();
    private final FetchMeter meter = new FetchMeter();
    // The counters of RelayMXBean.
    final AtomicLong relayedConnections = new AtomicLong();
    final AtomicLong rejectedConnections = new AtomicLong();
    final AtomicLong immediateRetries = new AtomicLong();
    final AtomicLong abortedConnections = new AtomicLong();
    private boolean warmedUp;
    /** The relayed leaders as last logged. */
    private Set<Integer> reported = Set.of();

    /**
     * @param sasl whether the inter-broker listener uses SASL
     * @param progressTimeout the timeout of a relayed request
     * @param onRelayed called when a fetcher connects to the daemon
     * @param betweenFetches called by each fetcher thread between two fetches
     */
    FetcherConnections(RelayClient daemon, RoutingTable routing, boolean sasl, Duration progressTimeout,
            int connectTimeoutMs, Runnable onRelayed, Runnable betweenFetches, LongSupplier nanoClock) {
        this.nanoClock = nanoClock;
        this.connectTimeoutMs = connectTimeoutMs;
        this.daemon = daemon;
        this.routing = routing;
        this.sasl = sasl;
        this.progressTimeout = progressTimeout;
        this.onRelayed = onRelayed;
        this.betweenFetches = betweenFetches;
    }

    @Override
    public boolean connect(SocketChannel channel, InetSocketAddress leader) throws IOException {
        Thread thread = Thread.currentThread();
        FetcherState fetcher = fetcher(thread);
        if (fetcher == null || !fetcher.onRelayedRoute()) {
            return false;
        }
        relayed.remove(thread);
        fetcher.markDirect();
        Announcement announcement = routing.isOpen(fetcher.leader()) ? announce(leader, fetcher) : null;
        logRouteChanges();
        if (announcement == null) {
            return false;
        }
        relayed.put(thread, channel);
        relayedConnections.incrementAndGet();
        onRelayed.run();
        connect(channel, announcement);
        return true;
    }

    /**
     * Loads the classes of the Connect call, once. On a busy host that takes longer than the call's timeout, which
     * would stall the first relayed partitions and cause a fallback.
     */
    void warmUp() {
        if (warmedUp) {
            return;
        }
        warmedUp = true;
        try {
            daemon.connect(Node.noNode().id(), Duration.ofMillis(connectTimeoutMs));
        } catch (RuntimeException expected) {
            LOG.debug("The daemon rejected the warm-up call", expected);
        }
    }

    /** The daemon's address for one connection, and the tokens with which the agent and the daemon authenticate. */
    private record Announcement(InetSocketAddress daemon, byte[] ticket, byte[] proof) {}

    /** Returns null if the daemon rejects the connection or times out. */
    private Announcement announce(InetSocketAddress leader, FetcherState fetcher) {
        try {
            // Kerberos derives the service principal from the socket's host name. Like Kafka, do a reverse lookup only
            // for SASL.
            String name = sasl ? leader.getAddress().getHostName() : leader.getHostString();
            InetAddress host = InetAddress.getByAddress(name, LOOPBACK);
            ConnectResponse issued = daemon.connect(fetcher.leader(), Duration.ofMillis(connectTimeoutMs));
            if (issued.getProof().isEmpty()) {
                throw new IOException("the daemon issued no ticket; upgrade it");
            }
            fetcher.markRelayed(issued.getPort());
            return new Announcement(new InetSocketAddress(host, issued.getPort()), issued.getTicket().toByteArray(),
                    issued.getProof().toByteArray());
        } catch (IOException | RuntimeException e) {
            routing.fallBack(fetcher.leader(), "cannot open a relayed connection: " + describe(e));
            rejectedConnections.incrementAndGet();
            return null;
        }
    }

    /** Omits gRPC's status code and transport details. */
    private static String describe(Exception e) {
        if (!(e instanceof StatusRuntimeException rpc)) {
            return e.getMessage();
        }
        Status status = rpc.getStatus();
        return status.getCode() == Status.Code.DEADLINE_EXCEEDED ? "the daemon timed out" : status.getDescription();
    }

    /** Authenticates the daemon before Kafka sends anything. If it has died, another process may own its port. */
    private void connect(SocketChannel channel, Announcement announcement) throws IOException {
        try {
            channel.configureBlocking(true); // Not yet registered with a selector.
            Socket socket = channel.socket();
            socket.connect(announcement.daemon, connectTimeoutMs);
            socket.setSoTimeout(connectTimeoutMs);
            socket.getOutputStream().write(announcement.ticket);
            byte[] first = socket.getInputStream().readNBytes(announcement.proof.length);
            if (!MessageDigest.isEqual(announcement.proof, first)) {
                throw new IOException("the listener failed to authenticate as the daemon");
            }
            channel.configureBlocking(false);
        } catch (IOException | RuntimeException e) {
            LOG.warn("Cannot connect to the daemon at {}: {}", announcement.daemon, e.toString());
            channel.close();
            throw e;
        }
    }

    /** Checks the channel's actual address, so that plaintext never leaves the host. */
    @Override
    public boolean isDaemonConnection(SocketChannel channel) throws IOException {
        FetcherState fetcher = fetchers.get(Thread.currentThread());
        return fetcher != null && fetcher.isDaemonConnection((InetSocketAddress) channel.getRemoteAddress());
    }

    /** Closes the connection if the route has changed. Between requests, Kafka reconnects without an error. */
    @Override
    public void beforeSend(NetworkClient client, Node leader, AbstractRequest.Builder<?> request) {
        FetcherState fetcher = fetcher(Thread.currentThread());
        if (fetcher == null || !fetcher.onRelayedRoute()) {
            return;
        }
        if (request.apiKey() == ApiKeys.FETCH && request.latestAllowedVersion() < FetcherState.MIN_FETCH_VERSION) {
            routing.fallBack(fetcher.leader(), "metadata.version is too old: fetches carry no broker epoch");
        }
        if (fetcher.isRelayed() != routing.isOpen(fetcher.leader())) {
            client.close(leader.idString());
        }
        fetcher.requestSent(nanoClock.getAsLong());
    }

    @Override
    public void betweenFetches() {
        betweenFetches.run();
    }

    @Override
    public int maxWaitMs(int configuredMs) {
        FetcherState fetcher = fetcher(Thread.currentThread());
        return fetcher == null || fetcher.onRelayedRoute() ? configuredMs
                : fetcher.longPoll().maxWaitMs(configuredMs, nanoClock.getAsLong());
    }

    @Override
    public void afterResponse(ClientResponse response) {
        FetcherState fetcher = fetcher(Thread.currentThread());
        if (fetcher == null) {
            return;
        }
        fetcher.requestCompleted();
        if (response.responseBody() instanceof FetchResponse fetch) {
            meter.record(fetcher.leader(), fetcher.isRelayed(), fetch.data());
            if (!fetch.data().responses().isEmpty()) {
                fetcher.longPoll().recordActivity(fetcher.onRelayedRoute(), nanoClock.getAsLong());
            }
        }
    }

    /**
     * Substitutes a fetch session error, which Kafka retries immediately. After an IOException it would delay all of
     * the fetcher's partitions by replica.fetch.backoff.ms.
     */
    @Override
    public ClientResponse afterFailure(AbstractRequest.Builder<?> request, Throwable thrown) {
        FetcherState fetcher = fetcher(Thread.currentThread());
        if (fetcher == null || !fetcher.isRelayed()) {
            return null;
        }
        long now = nanoClock.getAsLong();
        fetcher.requestCompleted();
        routing.fallBack(fetcher.leader(), "a relayed request failed: " + thrown.getMessage());
        if (!(thrown instanceof IOException) || request.apiKey() != ApiKeys.FETCH || !fetcher.tryImmediateRetry(now)) {
            return null;
        }
        immediateRetries.incrementAndGet();
        short version = request.latestAllowedVersion();
        long clock = System.currentTimeMillis();
        return new ClientResponse(new RequestHeader(ApiKeys.FETCH, version, "", 0), null, "", clock, clock, false, null,
                null, request.build(version).getErrorResponse(0, Errors.INVALID_FETCH_SESSION_EPOCH.exception()));
    }

    /** Disconnects all fetchers from the daemon, even in the middle of a fetch. */
    void abort() {
        abort(fetcher -> true, "the daemon missed its heartbeat");
    }

    /** Disconnects the fetchers whose request has exceeded the progress timeout. */
    void abortOverdue() {
        long now = nanoClock.getAsLong();
        abort(fetcher -> fetcher.isOverdue(progressTimeout, now), "a fetch is overdue");
    }

    private void abort(Predicate<FetcherState> selected, String cause) {
        relayed.forEach((thread, channel) -> {
            FetcherState fetcher = fetchers.get(thread);
            if (!thread.isAlive() || !selected.test(fetcher)) {
                return;
            }
            routing.fallBack(fetcher.leader(), cause);
            try {
                // Closing the channel would not wake the fetcher's selector.
                channel.shutdownInput();
                abortedConnections.incrementAndGet();
            } catch (NotYetConnectedException e) {
                return; // Retried by the next check.
            } catch (IOException e) {
                LOG.debug("The connection of {} is already closed", thread.getName(), e);
            }
            relayed.remove(thread, channel);
        });
    }

    void removeDeadThreads() {
        if (fetchers.keySet().removeIf(thread -> !thread.isAlive())) {
            relayed.keySet().retainAll(fetchers.keySet());
            logRouteChanges();
        }
    }

    FetchMeter meter() {
        return meter;
    }

    boolean anyRelayed() {
        return !relayed.isEmpty();
    }

    Set<Integer> relayedLeaders() {
        return fetchers.values().stream().filter(FetcherState::isRelayed).map(FetcherState::leader)
                .collect(Collectors.toCollection(TreeSet::new));
    }

    /** Returns null if the thread is not a replica fetcher. */
    private FetcherState fetcher(Thread thread) {
        FetcherState known = fetchers.get(thread);
        if (known != null) {
            return known;
        }
        Matcher name = THREAD.matcher(thread.getName());
        if (!name.matches()) {
            return null;
        }
        var parsed = new FetcherThread(thread, Integer.parseInt(name.group(2)), Integer.parseInt(name.group(1)));
        List<Integer> pair = List.of(parsed.leader(), parsed.isRelayed() ? parsed.twinId() : parsed.id());
        LongPoll longPoll = longPolls.computeIfAbsent(pair, any -> new LongPoll(nanoClock.getAsLong()));
        return fetchers.computeIfAbsent(thread, any -> new FetcherState(parsed.leader(), parsed.isRelayed(), longPoll));
    }

    private synchronized void logRouteChanges() {
        Set<Integer> now = relayedLeaders();
        now.stream().filter(leader -> !reported.contains(leader)).forEach(leader ->
                LOG.info("Fetches from broker {} go through the {}", leader, daemon));
        reported.stream().filter(leader -> !now.contains(leader)).forEach(leader ->
                LOG.info("Fetches from broker {} no longer go through the daemon: {}", leader,
                        routing.directReason(leader)));
        reported = now;
    }
}
