// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import com.google.protobuf.ByteString;
import io.grpc.MethodDescriptor;
import io.grpc.StatusException;
import io.walbridge.proto.v1.CopyHeader;
import io.walbridge.proto.v1.CopyLogSegmentDataRequest;
import io.walbridge.proto.v1.CopyLogSegmentDataResponse;
import io.walbridge.proto.v1.EntryRange;
import io.walbridge.proto.v1.FetchLogSegmentRequest;
import io.walbridge.proto.v1.GetStatusRequest;
import io.walbridge.proto.v1.GetStatusResponse;
import io.walbridge.proto.v1.ListCombinedSegmentsRequest;
import io.walbridge.proto.v1.ListCombinedSegmentsResponse;
import io.walbridge.proto.v1.ReadTailsRequest;
import io.walbridge.proto.v1.ReadTailsResponse;
import io.walbridge.proto.v1.ReportAgentRequest;
import io.walbridge.proto.v1.WalServiceGrpc;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.io.IOException;
import java.io.InputStream;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;

/**
 * The daemon's service, for threads that wait for their answer.
 *
 * <p>All methods may be called by many threads at once. Each call ends at its deadline at the latest; one that may
 * take long has none, and ends if the daemon is silent for too long. While the daemon cannot be reached a call fails at
 * once with UNAVAILABLE; nothing is retried here. An interrupt cancels the call, which fails with the thread's interrupt
 * flag set. What is sent and received is bounded by flow control: a call holds a few messages, or 1 MiB, whatever its
 * length.
 *
 * <p>Every error of the daemon's is a {@link RemoteStorageException}: a RemoteResourceNotFoundException where the
 * object is in no zone, a RetriableRemoteStorageException (since Kafka 4.2) where the same call may succeed later.
 */
public final class WalClient implements AutoCloseable {

    private static final MethodDescriptor<CopyLogSegmentDataRequest, CopyLogSegmentDataResponse> COPY =
            WalServiceGrpc.getCopyLogSegmentDataMethod();
    /** A copy of at most SHORT_BYTES goes all at once, for which grpc must not know that it is a stream. */
    private static final MethodDescriptor<CopyLogSegmentDataRequest, CopyLogSegmentDataResponse> SHORT_COPY =
            COPY.toBuilder().setType(MethodDescriptor.MethodType.UNARY).build();

    private static final long SHORT_BYTES = 1 << 20;

    /** Between two log lines that say why the daemon does not read files. */
    private static final Duration REFUSAL_LOG_PERIOD = Duration.ofMinutes(10);

    private static final Logger LOG = LoggerFactory.getLogger(WalClient.class);

    private final String daemon;
    private final WalChannel channel;
    private final Duration copyTimeout;
    private final Duration fetchTimeout;
    private final int chunkBytes;
    private final int maxMessageBytes;
    private final double traceSample;
    private final boolean local;
    private final AtomicLong refusalLogged = new AtomicLong(System.nanoTime() - REFUSAL_LOG_PERIOD.toNanos());

    /** Connects at the first call. Of {@code config}, the identity is not used: calls bring theirs. */
    public WalClient(GrpcRemoteWalStorageManagerConfig config) {
        daemon = "daemon at " + config.target();
        channel = new WalChannel(config.target(), config.maxMessageBytes(), "walbridge-io");
        copyTimeout = config.copyTimeout();
        fetchTimeout = config.fetchTimeout();
        chunkBytes = config.chunkBytes();
        maxMessageBytes = config.maxMessageBytes();
        traceSample = config.traceSample();
        local = config.target().isUnix();
    }

    /**
     * Copies {@code sections}, described by {@code header}'s entries in the same order. A quorum of zones holds them
     * durably when it returns; after an exception they must be treated as not stored. A repeated copy is stored again,
     * with an extent of its own.
     *
     * <p>Sections that have a source in the header are read by the daemon. If it refuses to, all of them are sent.
     *
     * @throws IllegalArgumentException if the header does not describe the sections, or exceeds max.message.bytes
     */
    public CopyLogSegmentDataResponse copy(CopyHeader header, List<? extends Section> sections)
            throws RemoteStorageException {
        check(header, sections);
        Trace trace = Trace.begin(traceSample);
        try {
            try {
                return send(header, sections, trace);
            } catch (StatusException e) {
                if (header.getSourcesCount() == 0 || !StatusMapping.isSource(e)) {
                    throw e;
                }
                logRefusal(e);
                return send(header.toBuilder().clearSources().build(), sections, trace);
            }
        } catch (StatusException e) {
            throw StatusMapping.exception(copying(header, trace), e);
        } catch (InterruptedException e) {
            throw StatusMapping.interrupted(copying(header, trace), e);
        } catch (IOException e) {
            throw new RemoteStorageException(copying(header, trace) + ": read the broker's log: " + e.getMessage(), e);
        }
    }

    private CopyLogSegmentDataResponse send(CopyHeader header, List<? extends Section> sections, Trace trace)
            throws RemoteStorageException, StatusException, InterruptedException, IOException {
        long bytes = 0;
        for (int i = 0; i < sections.size(); i++) {
            bytes += hasSource(header, i) ? 0 : sections.get(i).sizeInBytes();
        }
        try (var call = new BlockingCall<>(channel, bytes > SHORT_BYTES ? COPY : SHORT_COPY, copyTimeout, trace)) {
            boolean sent = new CopySender(call, chunkBytes).send(header, sections);
            if (sent) {
                call.halfClose();
            }
            CopyLogSegmentDataResponse response = call.only();
            if (!sent || response == null) {
                throw new RemoteStorageException(copying(header, trace) + ": the daemon closed the call "
                        + (sent ? "without a response" : "before the request was complete"));
            }
            return response;
        }
    }

    private void logRefusal(StatusException refusal) {
        long now = System.nanoTime();
        long last = refusalLogged.get();
        if (now - last >= REFUSAL_LOG_PERIOD.toNanos() && refusalLogged.compareAndSet(last, now)) {
            LOG.warn("The {} cannot read a log segment of this broker; sending the records over the socket instead, which uses more broker CPU: {}", daemon, refusal.getStatus().getDescription());
        }
    }

    /** Whether a copy may name the files of its sections: the daemon is on this host. */
    boolean isLocal() {
        return local;
    }

    /** Whether the daemon reads the section with this index itself. */
    static boolean hasSource(CopyHeader header, int index) {
        return header.getSourcesCount() > 0 && !header.getSources(index).getPath().isEmpty();
    }

    private String copying(CopyHeader header, Trace trace) {
        return daemon + ": copy of " + header.getEntriesCount() + " sections of broker " + header.getBrokerId() + " as "
                + Translation.uuid(header.getCombinedSegmentId()) + trace;
    }

    /**
     * Reads a range of one entry of {@code extent}. The stream ends after exactly the range's bytes, each chunk checked
     * by its CRC-32C; anything else is an IOException. It must be read to its end within fetch.timeout.ms, and closed,
     * which cancels what is still to come.
     *
     * @throws IllegalArgumentException if the range is negative, inverted or begins beyond the entry's end
     */
    public InputStream fetch(ByteString extent, EntryRange range) throws RemoteStorageException {
        Trace trace = Trace.begin(traceSample);
        String what = daemon + ": fetch of partition " + range.getPartition() + " of topic id "
                + Translation.uuid(range.getTopicId()) + trace;
        int length = Ranges.length(range);
        var request = FetchLogSegmentRequest.newBuilder().setExtent(extent).setRange(range).build();
        var call = start(WalServiceGrpc.getFetchLogSegmentMethod(), request, fetchTimeout, trace);
        FetchStream stream = new FetchStream(call, what, length);
        stream.awaitFirst();
        return stream;
    }

    /**
     * Lists what is stored and hands each frame to {@code handler}, on this thread. That may take any time, but fails if the
     * daemon sends nothing for {@code silence}.
     */
    public void list(ListCombinedSegmentsRequest request, Duration silence,
                     Consumer<ListCombinedSegmentsResponse> handler) throws RemoteStorageException {
        each(daemon + ": list of combined segments", WalServiceGrpc.getListCombinedSegmentsMethod(), request, silence,
                handler::accept);
    }

    /**
     * Reads what a broker's logs lack at their ends, in the same way. Each chunk is checked by its CRC-32C. That the daemon
     * is still looking does not get to {@code handler}.
     */
    public void tails(ReadTailsRequest request, Duration silence, Consumer<ReadTailsResponse> handler)
            throws RemoteStorageException {
        String what = daemon + ": read of the tails of " + request.getLogsCount() + " logs";
        each(what, WalServiceGrpc.getReadTailsMethod(), request, silence, tail -> {
            if (Checksum.of(tail.getChunk()) != tail.getCrc32C()) {
                throw new RemoteStorageException(what + ": CRC-32C mismatch in the daemon's response");
            }
            if (!tail.getKeepalive()) {
                handler.accept(tail);
            }
        });
    }

    private interface Handler<R> {
        void take(R answer) throws RemoteStorageException;
    }

    /** Makes a call with one request and many answers. */
    private <Q, R> void each(String what, MethodDescriptor<Q, R> method, Q request, Duration silence, Handler<R> handler)
            throws RemoteStorageException {
        try (var call = start(method, request, null, Trace.NONE)) {
            for (R answer = call.next(silence); answer != null; answer = call.next(silence)) {
                handler.take(answer);
            }
        } catch (StatusException e) {
            throw StatusMapping.exception(what, e);
        } catch (InterruptedException e) {
            throw StatusMapping.interrupted(what, e);
        }
    }

    /** Tells how the daemon is, within {@code timeout}. */
    public GetStatusResponse status(Duration timeout) throws RemoteStorageException {
        return ask("status of the daemon", WalServiceGrpc.getGetStatusMethod(), GetStatusRequest.getDefaultInstance(),
                timeout);
    }

    /** Tells the daemon how a broker's agent is, within {@code timeout}. */
    public void report(ReportAgentRequest request, Duration timeout) throws RemoteStorageException {
        ask("report of broker " + request.getBrokerId(), WalServiceGrpc.getReportAgentMethod(), request, timeout);
    }

    /** Lets running calls finish for at most five seconds, then cancels them. Idempotent. */
    @Override
    public void close() {
        channel.close();
    }

    /** Makes a call with one request and one answer. */
    private <Q, R> R ask(String name, MethodDescriptor<Q, R> method, Q request, Duration timeout)
            throws RemoteStorageException {
        String what = daemon + ": " + name;
        try (var call = start(method, request, timeout, Trace.NONE)) {
            R answer = call.only();
            if (answer == null) {
                throw new RemoteStorageException(what + ": the daemon closed the call without a response");
            }
            return answer;
        } catch (StatusException e) {
            throw StatusMapping.exception(what, e);
        } catch (InterruptedException e) {
            throw StatusMapping.interrupted(what, e);
        }
    }

    private <Q, R> BlockingCall<Q, R> start(MethodDescriptor<Q, R> method, Q request, Duration timeout, Trace trace) {
        BlockingCall<Q, R> call = new BlockingCall<>(channel, method, timeout, trace);
        call.ask(request);
        return call;
    }

    private void check(CopyHeader header, List<? extends Section> sections) {
        if (sections.isEmpty() || header.getEntriesCount() != sections.size()) {
            throw new IllegalArgumentException(header.getEntriesCount() + " entries describe " + sections.size()
                    + " sections");
        }
        for (int i = 0; i < sections.size(); i++) {
            int size = sections.get(i).sizeInBytes();
            if (size <= 0 || header.getEntries(i).getLength() != size) {
                throw new IllegalArgumentException("section " + i + " has " + size + " bytes but its entry declares "
                        + Integer.toUnsignedLong(header.getEntries(i).getLength()));
            }
        }
        if (header.getSerializedSize() > maxMessageBytes - Long.BYTES) {
            throw new IllegalArgumentException("the header of " + sections.size() + " sections has "
                    + header.getSerializedSize() + " bytes, more than max.message.bytes = " + maxMessageBytes);
        }
    }
}
