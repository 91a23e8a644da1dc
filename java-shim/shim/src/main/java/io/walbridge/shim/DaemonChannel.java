// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ClientCall;
import io.grpc.ConnectivityState;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.netty.NettyChannelBuilder;
import io.grpc.stub.MetadataUtils;
import io.netty.channel.ChannelOption;
import io.netty.channel.EventLoopGroup;
import io.netty.channel.MultiThreadIoEventLoopGroup;
import io.netty.channel.nio.NioIoHandler;
import io.netty.util.concurrent.DefaultThreadFactory;
import io.netty.util.internal.logging.InternalLoggerFactory;
import io.netty.util.internal.logging.JdkLoggerFactory;

import java.net.UnixDomainSocketAddress;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;

/**
 * A lazy connection to the daemon with its own event loop thread. While the daemon is down, calls fail fast and trigger
 * up to ten reconnects per second.
 *
 * <p>It uses the JDK's sockets. Netty's native transport would need a writable and executable temporary directory.
 */
public final class DaemonChannel extends Channel implements AutoCloseable {

    /** The header that identifies the broker; see BrokerIdentity in wal.proto. */
    static final Metadata.Key<byte[]> BROKER = Metadata.Key.of("walbridge-broker-bin", Metadata.BINARY_BYTE_MARSHALLER);

    /** The minimum time between two reconnects that calls trigger. */
    private static final long RECONNECT_NANOS = TimeUnit.MILLISECONDS.toNanos(100);
    /** A FetchLogSegmentResponse has at most 256 MiB of records. The rest is room for its encoding. */
    private static final int MAX_RESPONSE_BYTES = 257 << 20;
    private static final int SEND_BUFFER_BYTES = 1 << 20;
    /** How long {@link #close} waits for active calls. */
    private static final long CLOSE_SECONDS = 5;
    /** How long {@link #close} then waits for the event loop to end. */
    private static final long THREAD_CLOSE_SECONDS = 1;

    private final EventLoopGroup eventLoop;
    private final ManagedChannel channel;
    private final AtomicLong lastReconnectNanos = new AtomicLong(System.nanoTime() - RECONNECT_NANOS);

    static {
        // At DEBUG level, Netty would write the start of each message, which may contain an encryption key, to the broker's log.
        InternalLoggerFactory.setDefaultFactory(JdkLoggerFactory.INSTANCE);
    }

    /** Every call identifies the broker in the configuration, and fails unless a trusted user serves the socket. */
    public DaemonChannel(GrpcRemoteWalStorageManagerConfig config, String threadName) {
        eventLoop = new MultiThreadIoEventLoopGroup(1, new DefaultThreadFactory(threadName, true),
                NioIoHandler.newFactory());
        Metadata headers = new Metadata();
        headers.put(BROKER, config.broker().toByteArray());
        channel = NettyChannelBuilder.forAddress(UnixDomainSocketAddress.of(config.target().path()))
                .channelFactory(() -> DaemonUserCheck.newChannel(config::trusts), UnixDomainSocketAddress.class)
                // gRPC sets this by default, and Netty warns that Unix sockets do not support it.
                .withOption(ChannelOption.SO_KEEPALIVE, null)
                // Fits a typical copy in one write. Linux caps it at net.core.wmem_max.
                .withOption(ChannelOption.SO_SNDBUF, SEND_BUFFER_BYTES)
                // A path is not a valid :authority.
                .overrideAuthority("localhost")
                .intercept(MetadataUtils.newAttachHeadersInterceptor(headers))
                .eventLoopGroup(eventLoop)
                .usePlaintext()
                // The callbacks never block.
                .directExecutor()
                // Callers retry. Retrying here too would multiply the attempts and buffer every chunk.
                .disableRetry()
                // Setting the window disables its automatic tuning, which would add a ping to most calls.
                .flowControlWindow(NettyChannelBuilder.DEFAULT_FLOW_CONTROL_WINDOW)
                .maxInboundMessageSize(MAX_RESPONSE_BYTES)
                .build();
    }

    @Override
    public <Q, R> ClientCall<Q, R> newCall(MethodDescriptor<Q, R> method, CallOptions options) {
        reconnectIfFailed();
        return channel.newCall(method, options);
    }

    @Override
    public String authority() {
        return channel.authority();
    }

    /** Resets gRPC's backoff, which grows to two minutes, because a local daemon restarts within seconds. */
    private void reconnectIfFailed() {
        if (channel.getState(false) != ConnectivityState.TRANSIENT_FAILURE) {
            return;
        }
        long now = System.nanoTime();
        long last = lastReconnectNanos.get();
        if (now - last >= RECONNECT_NANOS && lastReconnectNanos.compareAndSet(last, now)) {
            channel.resetConnectBackoff();
        }
    }

    /** Closes the connection once it is idle. The next call reconnects. */
    public void disconnect() {
        channel.enterIdle();
    }

    /** Waits up to five seconds, or until interrupted, for active calls, then cancels them. Idempotent. */
    @Override
    public void close() {
        channel.shutdown();
        try {
            channel.awaitTermination(CLOSE_SECONDS, TimeUnit.SECONDS);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
        channel.shutdownNow();
        eventLoop.shutdownGracefully(0, THREAD_CLOSE_SECONDS, TimeUnit.SECONDS)
                .awaitUninterruptibly(THREAD_CLOSE_SECONDS, TimeUnit.SECONDS);
    }
}
