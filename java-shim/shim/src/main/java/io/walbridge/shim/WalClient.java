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
import io.walbridge.proto.v1.ReportAgentRequest;
import io.walbridge.proto.v1.WalServiceGrpc;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;

import java.io.IOException;
import java.io.InputStream;
import java.time.Duration;
import java.util.List;
import java.util.function.Consumer;

/**
 * A blocking client for the daemon's WalService. Thread-safe.
 *
 * <p>Every call has a deadline or an idle timeout, and is not retried. While the daemon is unreachable, calls fail fast
 * with UNAVAILABLE. An interrupt cancels the call and leaves the interrupt flag set. Flow control limits each call's
 * memory to a few messages, or 1 MiB.
 *
 * <p>Daemon errors are thrown as {@link RemoteStorageException}: RemoteResourceNotFoundException if no bucket has the
 * object, and RetriableRemoteStorageException (since Kafka 4.2) if a retry may succeed.
 */
public final class WalClient implements AutoCloseable {

    private static final MethodDescriptor<CopyLogSegmentDataRequest, CopyLogSegmentDataResponse> COPY =
            WalServiceGrpc.getCopyLogSegmentDataMethod();
    /** The same method, declared as unary so that gRPC sends a whole request in a single flush; see {@link BlockingCall}. */
    private static final MethodDescriptor<CopyLogSegmentDataRequest, CopyLogSegmentDataResponse> SHORT_COPY =
            COPY.toBuilder().setType(MethodDescriptor.MethodType.UNARY).build();

    /** The largest request that uses {@link #SHORT_COPY}, which buffers the request without flow control. */
    private static final long MAX_SHORT_COPY_BYTES = 1 << 20;
    /** An upper bound of the bytes that a message adds to its header. */
    private static final int HEADER_OVERHEAD = 8;
    /** The daemon's limit for a gRPC message. The header of an upload is one message, with about 200 bytes per partition. */
    private static final int MAX_MESSAGE_BYTES = 4 << 20;
    /** The record bytes in one message to the daemon. This bounds the memory of a copy that reads FileRecords. */
    private static final int CHUNK_BYTES = 256 << 10;

    /** Names the daemon in error messages. */
    private final String daemon;
    private final DaemonChannel channel;
    private final GrpcRemoteWalStorageManagerConfig config;

    /** Creates a client that connects at its first call. Every call identifies the broker in {@code config} to the daemon. */
    public WalClient(GrpcRemoteWalStorageManagerConfig config) {
        this(config, "walbridge-io");
    }

    /** @param threadName the name of the connection's event loop thread */
    public WalClient(GrpcRemoteWalStorageManagerConfig config, String threadName) {
        daemon = "daemon at " + config.target();
        channel = new DaemonChannel(config, MAX_MESSAGE_BYTES, threadName);
        this.config = config;
    }

    /**
     * Uploads the sections that the header's entries describe. On return they are stored with the header's durability,
     * unless the response has an inline reason. After an exception they must be treated as not stored.
     * A retry gets a new extent.
     *
     * @throws IllegalArgumentException if the header does not match the sections or exceeds 4 MiB
     */
    public CopyLogSegmentDataResponse copy(CopyHeader header, List<? extends Section> sections)
            throws RemoteStorageException {
        validate(header, sections);
        Trace trace = Trace.begin(config.traceSample());
        try {
            return send(header, sections, trace);
        } catch (StatusException e) {
            throw StatusMapping.exception(describeCopy(header, trace), e);
        } catch (InterruptedException e) {
            throw StatusMapping.interrupted(describeCopy(header, trace), e);
        } catch (IOException e) {
            throw new RemoteStorageException(describeCopy(header, trace) + ": read the broker's log: " + e.getMessage(),
                    e);
        }
    }

    private CopyLogSegmentDataResponse send(CopyHeader header, List<? extends Section> sections, Trace trace)
            throws RemoteStorageException, StatusException, InterruptedException, IOException {
        long bytes = 0;
        for (Section section : sections) {
            bytes += section.sizeInBytes();
        }
        var method = bytes > MAX_SHORT_COPY_BYTES ? COPY : SHORT_COPY;
        try (var call = new BlockingCall<>(channel, method, config.copyTimeout(), trace)) {
            boolean isComplete = new CopySender(call, CHUNK_BYTES).send(header, sections);
            if (isComplete) {
                call.halfClose();
            }
            CopyLogSegmentDataResponse response = call.awaitResponse();
            if (!isComplete || response == null) {
                String when = isComplete ? "without a response" : "before the request was complete";
                throw new RemoteStorageException(describeCopy(header, trace) + ": the daemon closed the call " + when);
            }
            return response;
        }
    }

    private String describeCopy(CopyHeader header, Trace trace) {
        return daemon + ": copy of " + header.getEntriesCount() + " sections of broker " + header.getBrokerId() + " as "
                + ProtoMapping.uuid(header.getCombinedSegmentId()) + trace;
    }

    /**
     * Reads a range of one entry. The stream throws IOException on a CRC-32C or length mismatch. The caller must
     * consume it within fetch.timeout.ms and close it.
     *
     * @throws IllegalArgumentException if the range is negative, inverted or starts beyond the entry
     */
    public InputStream fetch(ByteString extent, EntryRange range) throws RemoteStorageException {
        Trace trace = Trace.begin(config.traceSample());
        String operation = daemon + ": fetch of partition " + range.getPartition() + " of topic id "
                + ProtoMapping.uuid(range.getTopicId()) + trace;
        int length = ProtoMapping.length(range);
        var request = FetchLogSegmentRequest.newBuilder().setExtent(extent).setRange(range).build();
        var call = start(WalServiceGrpc.getFetchLogSegmentMethod(), request, config.fetchTimeout(), trace);
        FetchStream stream = new FetchStream(call, operation, length);
        stream.nextChunk(); // This lets the caller see an early error as a RemoteStorageException.
        return stream;
    }

    /** Passes each stored frame to the handler, on the calling thread. It fails if the daemon is silent for the timeout. */
    public void list(ListCombinedSegmentsRequest request, Duration idleTimeout,
                     Consumer<ListCombinedSegmentsResponse> handler) throws RemoteStorageException {
        String operation = daemon + ": list of combined segments";
        try (var call = start(WalServiceGrpc.getListCombinedSegmentsMethod(), request, null, Trace.NONE)) {
            for (var response = call.next(idleTimeout); response != null; response = call.next(idleTimeout)) {
                handler.accept(response);
            }
        } catch (StatusException e) {
            throw StatusMapping.exception(operation, e);
        } catch (InterruptedException e) {
            throw StatusMapping.interrupted(operation, e);
        }
    }

    public GetStatusResponse status(Duration timeout) throws RemoteStorageException {
        return unaryCall("status of the daemon", WalServiceGrpc.getGetStatusMethod(),
                GetStatusRequest.getDefaultInstance(), timeout);
    }

    /** Sends the agent's state, with the identity of the configured broker. */
    public void report(ReportAgentRequest state, Duration timeout) throws RemoteStorageException {
        ReportAgentRequest request = state.toBuilder().setClusterId(config.clusterId()).setBrokerId(config.brokerId()).build();
        unaryCall("report of broker " + request.getBrokerId(), WalServiceGrpc.getReportAgentMethod(), request, timeout);
    }

    /** Lets running calls finish for at most five seconds, then cancels them. Idempotent. */
    @Override
    public void close() {
        channel.close();
    }

    private <Q, R> R unaryCall(String name, MethodDescriptor<Q, R> method, Q request, Duration timeout)
            throws RemoteStorageException {
        String operation = daemon + ": " + name;
        try (var call = start(method, request, timeout, Trace.NONE)) {
            R response = call.awaitResponse();
            if (response == null) {
                throw new RemoteStorageException(operation + ": the daemon closed the call without a response");
            }
            return response;
        } catch (StatusException e) {
            throw StatusMapping.exception(operation, e);
        } catch (InterruptedException e) {
            throw StatusMapping.interrupted(operation, e);
        }
    }

    /** Starts a call that has a single request. */
    private <Q, R> BlockingCall<Q, R> start(MethodDescriptor<Q, R> method, Q request, Duration timeout, Trace trace) {
        BlockingCall<Q, R> call = new BlockingCall<>(channel, method, timeout, trace);
        call.sendAndHalfClose(request);
        return call;
    }

    private void validate(CopyHeader header, List<? extends Section> sections) {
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
        if (header.getSerializedSize() > MAX_MESSAGE_BYTES - HEADER_OVERHEAD) {
            throw new IllegalArgumentException("the header of " + sections.size() + " sections has "
                    + header.getSerializedSize() + " bytes, more than the limit of " + MAX_MESSAGE_BYTES);
        }
    }
}
