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

import java.lang.invoke.MethodHandle;
import java.lang.invoke.MethodHandles;
import java.lang.invoke.MethodType;

/**
 * Maps gRPC statuses to Kafka's exceptions. Messages have the form {@code operation: code (reason): description}, where
 * the optional reason comes from {@code google.rpc.ErrorInfo}; see wal.proto.
 */
final class StatusMapping {

    private static final String STORAGE_PACKAGE = RemoteStorageException.class.getPackageName();

    /** {@code (String, Throwable)}: RetriableRemoteStorageException, or its superclass before Kafka 4.2. */
    private static final MethodHandle RETRIABLE = retriable();

    /** The daemon cannot read a section's file or found different content. Sending the bytes may succeed. */
    private static final String SOURCE = "SOURCE";

    /** The broker was restored on another host. */
    private static final String FENCED = "FENCED";

    private StatusMapping() {
    }

    static boolean isSourceError(StatusException e) {
        return reason(e).equals(SOURCE);
    }

    static RemoteStorageException exception(String operation, StatusException e) {
        Status status = e.getStatus();
        String reason = reason(e);
        String message = operation + ": " + status.getCode() + (reason.isEmpty() ? "" : " (" + reason + ")") + ": "
                + description(status);
        if (reason.equals(FENCED)) {
            return new BrokerFencedException(message, e);
        }
        if (reason.equals(SOURCE)) {
            return retriable(message, e);
        }
        return switch (status.getCode()) {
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

    private static String description(Status status) {
        String description = status.getDescription() == null ? "no message" : status.getDescription();
        Throwable cause = status.getCause();
        // The description alone is just "io exception" if the socket is missing.
        return cause == null ? description : description + ": " + cause;
    }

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

    private static RemoteStorageException retriable(String message, Throwable cause) {
        try {
            return (RemoteStorageException) RETRIABLE.invokeExact(message, cause);
        } catch (Throwable e) {
            throw new IllegalStateException(e);
        }
    }

    private static MethodHandle retriable() {
        Class<?> type;
        try {
            type = Class.forName(STORAGE_PACKAGE + ".RetriableRemoteStorageException", true,
                    StatusMapping.class.getClassLoader());
        } catch (ClassNotFoundException before42) {
            type = RemoteStorageException.class;
        }
        try {
            return MethodHandles.publicLookup()
                    .findConstructor(type, MethodType.methodType(void.class, String.class, Throwable.class))
                    .asType(MethodType.methodType(RemoteStorageException.class, String.class, Throwable.class));
        } catch (ReflectiveOperationException e) {
            throw new LinkageError("unsupported Kafka version: " + type.getName() + " differs from 4.0 to 4.4", e);
        }
    }
}
