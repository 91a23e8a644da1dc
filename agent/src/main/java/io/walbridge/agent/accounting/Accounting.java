// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import io.walbridge.agent.broker.BrokerHooks;
import io.walbridge.agent.broker.BrokerMetadata;
import io.walbridge.agent.broker.DynamicConfig;
import io.walbridge.agent.broker.Requests;
import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.ledger.Ledger;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.agent.worker.Threads;
import io.walbridge.agent.worker.WorkerLoop;
import io.walbridge.agent.zones.Zones;
import io.walbridge.proto.v1.ClientTraffic;
import io.walbridge.proto.v1.TrafficLedger;

import java.time.Duration;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.Semaphore;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;

/**
 * Counts the broker's Produce and Fetch traffic in the {@link Ledger}, and builds the <em>account</em>, which is the snapshot of the
 * ledger that {@code walbridge savings} and {@code exporter} query.
 *
 * <p>Only partitions that Kafka has served get an entry in the ledger, so a client without authorization cannot create entries. Its
 * only effect is that the size of its Fetch requests is added to a total. Thread-safe.
 */
public final class Accounting implements AutoCloseable {
    /** How often the brokers' zones and the clients' rates are updated. */
    private static final long REFRESH_NANOS = TimeUnit.SECONDS.toNanos(1);
    /** The accounting's thread logs an unexpected error at most once in this period. */
    private static final Duration LOG_PERIOD = Duration.ofMinutes(10);
    private static final double NANOS_PER_SECOND = 1e9;
    private static final String FETCHERS = "num.replica.fetchers";

    /** Lets the CLI recognize a restart of the broker, after which all counters start from zero. */
    private final long instanceId = ThreadLocalRandom.current().nextLong();
    private final long startedAt = System.nanoTime();
    /** A permit wakes the accounting's thread. */
    private final Semaphore wakeup = new Semaphore(0);
    private final AccountCache accountCache = new AccountCache(this::buildAccount, wakeup::release, System::nanoTime);
    private final WorkerLoop worker = new WorkerLoop(this::runOnce, new LogThrottle(LOG_PERIOD));
    private final Ledger ledger;
    private final Zones zones;
    private final OtherFeatures features;
    private final BrokerMetadata metadata;
    private final DynamicConfig config;
    private final BatchSampler sampler;
    private final ProduceCounter produceCounter;
    private final FetchCounter fetchCounter;
    /** This broker's rack, or "". */
    private final String rack;

    /** The zone of each registered broker, by id. */
    private volatile Map<Integer, String> brokerZones = Map.of();
    private volatile ClientTraffic clients = ClientTraffic.getDefaultInstance();

    // The remaining fields belong to the accounting's thread.
    private final ClientWindow clientWindow = new ClientWindow();
    private long nextRefreshAt = startedAt;

    /** Starts the accounting's thread, and activates the hooks. */
    public Accounting(BrokerHooks broker, Object replicaManager, Ledger ledger, Zones zones, OtherFeatures features)
            throws HookMismatchException {
        this.ledger = ledger;
        this.zones = zones;
        this.features = features;
        ClassLoader kafkaLoader = replicaManager.getClass().getClassLoader();
        AccountingHooks hooks = new AccountingHooks(kafkaLoader);
        Requests requests = new Requests(kafkaLoader);
        metadata = new BrokerMetadata(broker, replicaManager);
        config = new DynamicConfig(broker, replicaManager);
        rack = Objects.toString(config.properties().get("broker.rack"), "").trim();
        sampler = new BatchSampler(broker, hooks, wakeup::release);
        produceCounter = new ProduceCounter(broker, hooks, requests, ledger, zones, sampler);
        fetchCounter = new FetchCounter(hooks, requests, metadata, ledger, zones, features, rack, () -> brokerZones);

        Threads.factory("walbridge-accounting-", getClass().getClassLoader()).newThread(worker).start();
        AccountingEvents.accounting = this;
    }

    /** See {@link ProduceCounter#count}. */
    void countProduce(Object partition, Object records) throws Throwable {
        produceCounter.count(partition, records);
    }

    /** See {@link FetchCounter#count}. */
    void countFetch(Object request, Object response) throws Throwable {
        fetchCounter.count(request, response);
    }

    /** Returns the sums for producers and consumers, which are up to a second old. */
    public ClientTraffic clients() {
        return clients;
    }

    /**
     * Returns a serialized AgentResponse with the account. If there is no recent account, the response has only the flag
     * {@code pending}, and the accounting's thread builds an account for a later query. This method also starts the sampling of
     * batches. It does not block.
     */
    public byte[] serializedAccount() {
        sampler.activate();
        return accountCache.get();
    }

    /** Makes one pass of the accounting's thread, and then waits for more work. */
    private void runOnce() throws InterruptedException {
        long now = System.nanoTime();
        if (now - nextRefreshAt >= 0) {
            nextRefreshAt = now + REFRESH_NANOS;
            brokerZones = zones.ofRacks(metadata.racks());
            refreshClients(now);
        }
        accountCache.refresh();
        sampler.inspectPending();
        wakeup.tryAcquire(nextRefreshAt - System.nanoTime(), TimeUnit.NANOSECONDS);
        wakeup.drainPermits();
    }

    private void refreshClients(long now) {
        clients = clientWindow.add(ledger.totals(names()), zones.ofRack(rack), fetchCounter.avoidedByKafka(),
                zones.isSelectorEnabled(), now);
    }

    private Ledger.Names names() {
        return new Ledger.Names(brokerZones, metadata::topicName);
    }

    private TrafficLedger buildAccount() {
        TrafficLedger.Builder account = TrafficLedger.newBuilder()
                .setInstance(instanceId)
                .setSeconds((System.nanoTime() - startedAt) / NANOS_PER_SECOND)
                .putAllBrokerZones(brokerZones);
        // The counting continues meanwhile. The entries are read first, so that their sum never exceeds the totals.
        account.addAllEntries(ledger.entries(names()));
        account.addAllTotals(ledger.totals(names()));
        account.setEvictions(ledger.evictions());

        Map<String, Object> properties = config.properties();
        for (String name : features.reportedSettings()) {
            Object value = properties.get(name);
            if (value != null) {
                account.putSettings(name, value.toString());
            }
        }
        account.putSettings(FETCHERS, metadata.config().getInt(FETCHERS).toString());
        account.addAllFeatures(features.states());
        return account.build();
    }

    @Override
    public void close() {
        AccountingEvents.accounting = null;
        worker.stop();
    }
}
