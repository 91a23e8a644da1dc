// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.kafka.FetcherPool.FetcherThread;
import io.walbridge.agent.kafka.ReplicaFetchers;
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
import java.security.SecureRandom;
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

/** The broker's replica fetchers: connects those of the relayed route to the daemon. Thread-safe. */
final class Fetchers implements ReplicaFetchers {
    private static final Pattern THREAD = Pattern.compile("ReplicaFetcherThread-(-?\\d+)-(\\d+)");
    private static final byte[] LOOPBACK = {127, 0, 0, 1};
    private static final Duration ANNOUNCE_TIMEOUT = Duration.ofMillis(100);
    /** Longer, since it is an error if this takes too long. */
    static final int CONNECT_TIMEOUT_MS = 300;
    private static final int PROOF_BYTES = 16;

    private static final Logger LOG = LoggerFactory.getLogger(Fetchers.class);

    private final LongSupplier nanoClock;
    private final int connectTimeoutMs;
    private final RelayClient daemon;
    private final Paths paths;
    private final boolean sasl;
    private final SecureRandom random = new SecureRandom();
    private final Runnable onRelayed;
    private final Runnable betweenFetches;
    private final Duration progressTimeout;
    /** By leader and id of the direct fetcher. */
    private final Map<List<Integer>, LongPoll> longPolls = new ConcurrentHashMap<>();
    private final Map<Thread, Fetcher> fetchers = new ConcurrentHashMap<>();
    /** The connections that lead to the daemon and were not cut. */
    private final Map<Thread, SocketChannel> relayed = new ConcurrentHashMap<>();
    private final AtomicLong redirected = new AtomicLong();
    private final AtomicLong declined = new AtomicLong();
    private final AtomicLong excused = new AtomicLong();
    private final AtomicLong cuts = new AtomicLong();
    private boolean warmedUp;
    /** What the broker's log says. */
    private Set<Integer> reported = Set.of();

    /**
     * @param sasl whether brokers log in to each other
     * @param progressTimeout how long a request through the daemon may take
     * @param onRelayed called when a connection leads to the daemon
     * @param betweenFetches called by each fetcher thread between two fetches
     */
    Fetchers(RelayClient daemon, Paths paths, boolean sasl, Duration progressTimeout, int connectTimeoutMs,
             Runnable onRelayed, Runnable betweenFetches, LongSupplier nanoClock) {
        this.nanoClock = nanoClock;
        this.connectTimeoutMs = connectTimeoutMs;
        this.daemon = daemon;
        this.paths = paths;
        this.sasl = sasl;
        this.progressTimeout = progressTimeout;
        this.onRelayed = onRelayed;
        this.betweenFetches = betweenFetches;
    }

    @Override
    public boolean connect(SocketChannel channel, InetSocketAddress leader) throws IOException {
        Thread thread = Thread.currentThread();
        Fetcher fetcher = fetcher(thread);
        if (fetcher == null || !fetcher.onRelayedRoute()) {
            return false;
        }
        relayed.remove(thread);
        fetcher.connectsDirectly();
        Announced announced = paths.isOpen(fetcher.leader()) ? announce(channel, leader, fetcher) : null;
        report();
        if (announced == null) {
            return false;
        }
        relayed.put(thread, channel);
        redirected.incrementAndGet();
        onRelayed.run();
        connect(channel, announced);
        return true;
    }

    /**
     * Loads the classes of the Connect call, once. On a busy host that takes longer than the call's timeout, which would
     * stall the first relayed partitions and cause a fallback.
     */
    void warmUp() {
        if (warmedUp) {
            return;
        }
        warmedUp = true;
        try {
            daemon.connect(Node.noNode().id(), 1, newProof(), ANNOUNCE_TIMEOUT);
        } catch (RuntimeException expected) {
            LOG.debug("The daemon rejected the warm-up call", expected);
        }
    }

    private byte[] newProof() {
        byte[] proof = new byte[PROOF_BYTES];
        random.nextBytes(proof);
        return proof;
    }

    /** A connection that the daemon waits for, and what it will send first. */
    private record Announced(InetSocketAddress daemon, byte[] proof) {}

    /** Returns null if the daemon declines. */
    private Announced announce(SocketChannel channel, InetSocketAddress leader, Fetcher fetcher) {
        try {
            // Kerberos asks for a ticket to the host that the socket names. For SASL, Kafka looks for a name that is missing.
            String name = sasl ? leader.getAddress().getHostName() : leader.getHostString();
            InetAddress host = InetAddress.getByAddress(name, LOOPBACK);
            byte[] proof = newProof();
            channel.bind(null); // It can still connect to any address.
            int source = ((InetSocketAddress) channel.getLocalAddress()).getPort();
            int port = daemon.connect(fetcher.leader(), source, proof, ANNOUNCE_TIMEOUT);
            fetcher.connectsToDaemon(port);
            return new Announced(new InetSocketAddress(host, port), proof);
        } catch (IOException | RuntimeException e) {
            paths.fallBack(fetcher.leader(), "cannot open a relayed connection: " + e.getMessage());
            declined.incrementAndGet();
            return null;
        }
    }

    /** If the daemon has died, any process may have its port: it gets nothing before it has proved to be the daemon. */
    private void connect(SocketChannel channel, Announced announced) throws IOException {
        try {
            channel.configureBlocking(true); // No selector has it yet.
            Socket socket = channel.socket();
            socket.connect(announced.daemon, connectTimeoutMs);
            socket.setSoTimeout(connectTimeoutMs);
            byte[] first = socket.getInputStream().readNBytes(announced.proof.length);
            if (!MessageDigest.isEqual(announced.proof, first)) {
                throw new IOException("the listener failed to authenticate as the daemon");
            }
            channel.configureBlocking(false);
        } catch (IOException | RuntimeException e) {
            LOG.warn("Cannot connect to the daemon at {}: {}", announced.daemon, e.toString());
            channel.close();
            throw e;
        }
    }

    /** The channel's own address decides: nothing unencrypted may leave this host. */
    @Override
    public boolean endsAtDaemon(SocketChannel channel) throws IOException {
        Fetcher fetcher = fetchers.get(Thread.currentThread());
        return fetcher != null && fetcher.endsAtDaemon((InetSocketAddress) channel.getRemoteAddress());
    }

    /**
     * Closes the connection of a fetcher that is to move. Between two requests this is no error to Kafka: the next request
     * opens a new connection.
     */
    @Override
    public void beforeSend(NetworkClient client, Node leader, AbstractRequest.Builder<?> request) {
        Fetcher fetcher = fetcher(Thread.currentThread());
        if (fetcher == null || !fetcher.onRelayedRoute()) {
            return;
        }
        if (request.apiKey() == ApiKeys.FETCH && request.latestAllowedVersion() < Fetcher.FENCED_FETCH) {
            paths.fallBack(fetcher.leader(), "metadata.version is too old: fetches carry no broker epoch");
        }
        if (fetcher.relayed() != paths.isOpen(fetcher.leader())) {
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
        Fetcher fetcher = fetcher(Thread.currentThread());
        return fetcher == null || fetcher.onRelayedRoute() ? configuredMs
                : fetcher.longPoll().maxWaitMs(configuredMs, nanoClock.getAsLong());
    }

    @Override
    public void afterResponse(ClientResponse response) {
        Fetcher fetcher = fetcher(Thread.currentThread());
        if (fetcher == null) {
            return;
        }
        fetcher.requestCompleted();
        if (response.responseBody() instanceof FetchResponse fetch && !fetch.data().responses().isEmpty()) {
            fetcher.longPoll().recordActivity(fetcher.onRelayedRoute(), nanoClock.getAsLong());
        }
    }

    /**
     * Kafka would now wait for replica.fetch.backoff.ms with all partitions of the fetcher. To a fetch session that is
     * unknown it answers with a new fetch at once.
     */
    @Override
    public ClientResponse afterFailure(AbstractRequest.Builder<?> request, Throwable thrown) {
        Fetcher fetcher = fetcher(Thread.currentThread());
        if (fetcher == null || !fetcher.relayed()) {
            return null;
        }
        long now = nanoClock.getAsLong();
        fetcher.requestCompleted();
        paths.fallBack(fetcher.leader(), "a relayed request failed: " + thrown.getMessage());
        if (!(thrown instanceof IOException) || request.apiKey() != ApiKeys.FETCH || !fetcher.excuses(now)) {
            return null;
        }
        excused.incrementAndGet();
        short version = request.latestAllowedVersion();
        long clock = System.currentTimeMillis();
        return new ClientResponse(new RequestHeader(ApiKeys.FETCH, version, "", 0), null, "", clock, clock, false, null,
                null, request.build(version).getErrorResponse(0, Errors.INVALID_FETCH_SESSION_EPOCH.exception()));
    }

    /** Disconnects all fetchers from the daemon, even in the middle of a fetch. */
    void cut() {
        cut(fetcher -> true, "the daemon missed its heartbeat");
    }

    /** Disconnects the fetchers whose request has exceeded the progress timeout. */
    void cutOverdue() {
        long now = nanoClock.getAsLong();
        cut(fetcher -> fetcher.isOverdue(progressTimeout, now), "a fetch is overdue");
    }

    private void cut(Predicate<Fetcher> selected, String cause) {
        relayed.forEach((thread, channel) -> {
            Fetcher fetcher = fetchers.get(thread);
            if (!thread.isAlive() || !selected.test(fetcher)) {
                return;
            }
            paths.fallBack(fetcher.leader(), cause);
            try {
                // To close it from here would not wake the fetcher.
                channel.shutdownInput();
                cuts.incrementAndGet();
            } catch (NotYetConnectedException e) {
                return; // It is cut the next time, unless the daemon answers again.
            } catch (IOException e) {
                LOG.debug("The connection of {} is already closed", thread.getName(), e);
            }
            relayed.remove(thread, channel);
        });
    }

    /** Forgets the fetchers that have ended. */
    void clean() {
        if (fetchers.keySet().removeIf(thread -> !thread.isAlive())) {
            relayed.keySet().retainAll(fetchers.keySet());
            report();
        }
    }

    boolean anyRelayed() {
        return !relayed.isEmpty();
    }

    /** The leaders with a fetcher whose connection leads to the daemon. */
    Set<Integer> relayedLeaders() {
        return fetchers.values().stream().filter(Fetcher::relayed).map(Fetcher::leader)
                .collect(Collectors.toCollection(TreeSet::new));
    }

    long redirected() {
        return redirected.get();
    }

    long declined() {
        return declined.get();
    }

    long excused() {
        return excused.get();
    }

    long cuts() {
        return cuts.get();
    }

    /** Null if the thread is no replica fetcher. */
    private Fetcher fetcher(Thread thread) {
        Fetcher known = fetchers.get(thread);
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
        return fetchers.computeIfAbsent(thread, any -> new Fetcher(parsed.leader(), parsed.isRelayed(), longPoll));
    }

    private synchronized void report() {
        Set<Integer> now = relayedLeaders();
        now.stream().filter(leader -> !reported.contains(leader)).forEach(leader ->
                LOG.info("Fetches from broker {} go through the {}", leader, daemon));
        reported.stream().filter(leader -> !now.contains(leader)).forEach(leader ->
                LOG.info("Fetches from broker {} no longer go through the daemon: {}", leader, paths.whyDirect(leader)));
        reported = now;
    }
}
