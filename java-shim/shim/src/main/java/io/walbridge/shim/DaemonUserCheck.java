// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import io.netty.channel.Channel;
import io.netty.channel.ChannelHandlerContext;
import io.netty.channel.ChannelOutboundHandlerAdapter;
import io.netty.channel.ChannelPromise;
import io.netty.channel.socket.nio.NioDomainSocketChannel;
import jdk.net.ExtendedSocketOptions;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.SocketAddress;
import java.net.StandardProtocolFamily;
import java.nio.channels.SocketChannel;
import java.nio.file.FileSystems;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.UserPrincipal;
import java.nio.file.attribute.UserPrincipalNotFoundException;
import java.util.function.Predicate;

/**
 * Fails a connection to a Unix socket, before anything is sent, unless SO_PEERCRED shows that a trusted user serves it. Any
 * other process could otherwise read the uploaded records, and return records that the broker would append.
 */
final class DaemonUserCheck extends ChannelOutboundHandlerAdapter {
    private static final String ROOT_UID = "0";

    private final SocketChannel socket;
    private final Predicate<UserPrincipal> trusted;

    private DaemonUserCheck(SocketChannel socket, Predicate<UserPrincipal> trusted) {
        this.socket = socket;
        this.trusted = trusted;
    }

    /** Returns an unconnected channel with the check. */
    static Channel newChannel(Predicate<UserPrincipal> trusted) {
        try {
            SocketChannel socket = SocketChannel.open(StandardProtocolFamily.UNIX);
            Channel channel = new NioDomainSocketChannel(socket);
            channel.pipeline().addFirst(new DaemonUserCheck(socket, trusted));
            return channel;
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    /**
     * Whether the peer is the given user, this process's user, or root. With socket activation, the peer is systemd, which
     * runs as root.
     *
     * @param user a name or a uid
     */
    static boolean isTrusted(UserPrincipal peer, String user) {
        try {
            return matches(peer, ROOT_UID) || peer.equals(ownUser()) || matches(peer, user);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    private static UserPrincipal ownUser() throws IOException {
        return Files.getOwner(Path.of("/proc/self"));
    }

    private static boolean matches(UserPrincipal peer, String user) throws IOException {
        try {
            return peer.equals(FileSystems.getDefault().getUserPrincipalLookupService().lookupPrincipalByName(user));
        } catch (UserPrincipalNotFoundException e) {
            return false;
        }
    }

    @Override
    public void connect(ChannelHandlerContext context, SocketAddress remote, SocketAddress local,
            ChannelPromise promise) {
        // gRPC starts to write when Netty reports the channel as active. Netty calls this listener before that, so the check
        // precedes the first write.
        context.connect(remote, local, context.newPromise().addListener(connected -> {
            Throwable failure = connected.isSuccess() ? findRejection() : connected.cause();
            if (failure == null) {
                promise.trySuccess();
                return;
            }
            promise.tryFailure(failure);
            context.close();
        }));
    }

    /** Returns the reason to reject the connected peer, or null if it is trusted. */
    private Throwable findRejection() {
        try {
            UserPrincipal peer = socket.getOption(ExtendedSocketOptions.SO_PEERCRED).user();
            if (trusted.test(peer)) {
                return null;
            }
            return new IOException("the socket is served by the untrusted user " + peer.getName()
                    + "; if that is the daemon's, set " + GrpcRemoteWalStorageManagerConfig.BROKER_DAEMON_USER);
        } catch (IOException | RuntimeException | LinkageError e) {
            return e;
        }
    }
}
