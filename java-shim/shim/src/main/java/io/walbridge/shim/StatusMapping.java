// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import com.google.protobuf.Any;
import com.google.protobuf.InvalidProtocolBufferException;
import com.google.rpc.ErrorInfo;
import io.grpc.Status;
import io.grpc.StatusException;
import io.grpc.protobuf.StatusProto;
import org.apache.kafka.server.log.remote.storage.RemoteResourceNotFoundException;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteWalFencedException;
import org.apache.kafka.server.log.remote.storage.RemoteWalRejectedException;

/**
 * Maps gRPC statuses to Kafka's exceptions. Messages have the form {@code operation: code (reason): description}, where
 * the optional reason comes from {@code google.rpc.ErrorInfo}; see wal.proto.
 */
final class StatusMapping {

    /** The reason with which the daemon rejects a broker that has been restored on another host. */
    private static final String FENCED = "FENCED";

    private StatusMapping() {
    }

    /** Returns the exception to throw for a failed copy. */
    static RemoteStorageException copyException(String operation, StatusException e) {
        if (reason(e).equals(FENCED)) {
            return new RemoteWalFencedException(message(operation, e), e);
        }
        if (e.getStatus().getCode() == Status.Code.INVALID_ARGUMENT) {
            return new RemoteWalRejectedException(message(operation, e), description(e.getStatus()), e);
        }
        return exception(operation, e);
    }

    /** Returns the exception to throw for any other failed call. */
    static RemoteStorageException exception(String operation, StatusException e) {
        String message = message(operation, e);
        return switch (e.getStatus().getCode()) {
            case NOT_FOUND -> new RemoteResourceNotFoundException(message, e);
            case UNAVAILABLE, DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED, ABORTED -> retriable(message, e);
            default -> new RemoteStorageException(message, e);
        };
    }

    /** Restores the interrupt flag and returns the exception to throw. */
    static RemoteStorageException interrupted(String operation, InterruptedException e) {
        Thread.currentThread().interrupt();
        return new RemoteStorageException(operation + ": interrupted", e);
    }

    private static String message(String operation, StatusException e) {
        String reason = reason(e);
        String reasonSuffix = reason.isEmpty() ? "" : " (" + reason + ")";
        return operation + ": " + e.getStatus().getCode() + reasonSuffix + ": " + description(e.getStatus());
    }

    private static String description(Status status) {
        String description = status.getDescription() == null ? "no message" : status.getDescription();
        Throwable cause = status.getCause();
        // The description alone is just "io exception" if the socket is missing.
        return cause == null ? description : description + ": " + cause;
    }

    /** Returns the reason in the ErrorInfo of a status, or "" if it has none. */
    private static String reason(StatusException e) {
        com.google.rpc.Status details = StatusProto.fromThrowable(e);
        if (details == null) {
            return "";
        }
        for (Any detail : details.getDetailsList()) {
            if (detail.is(ErrorInfo.class)) {
                try {
                    return detail.unpack(ErrorInfo.class).getReason();
                } catch (InvalidProtocolBufferException malformed) {
                    return "";
                }
            }
        }
        return "";
    }

    /** Returns a RetriableRemoteStorageException, or its superclass before Kafka 4.2. */
    private static RemoteStorageException retriable(String message, Throwable cause) {
        try {
            String name = RemoteStorageException.class.getPackageName() + ".RetriableRemoteStorageException";
            Class<? extends RemoteStorageException> type = Class.forName(name).asSubclass(RemoteStorageException.class);
            return type.getConstructor(String.class, Throwable.class).newInstance(message, cause);
        } catch (ReflectiveOperationException missingBefore42) {
            return new RemoteStorageException(message, cause);
        }
    }
}
