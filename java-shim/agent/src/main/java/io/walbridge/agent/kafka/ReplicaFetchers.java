// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import org.apache.kafka.clients.ClientResponse;
import org.apache.kafka.clients.NetworkClient;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.requests.AbstractRequest;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.channels.SocketChannel;

/** Decides where the broker's replica fetchers connect to. It is asked on the thread that it decides for. */
public interface ReplicaFetchers {
    /**
     * Connects this thread's new channel to the daemon if its fetches are to go there.
     *
     * @return whether it did; if not, Kafka is to connect the channel to the leader
     * @throws IOException if the way to the daemon fails; the channel is closed then
     */
    boolean connect(SocketChannel channel, InetSocketAddress leader) throws IOException;

    /**
     * Whether this thread's new connection stays on this host and ends at the daemon, which takes plain text there and
     * itself speaks TLS to others.
     */
    boolean endsAtDaemon(SocketChannel channel) throws IOException;

    /** This thread has no request in flight and holds no lock. The call may block briefly. */
    void betweenFetches();

    /** Returns the maximum wait for this thread's next Fetch request. */
    int maxWaitMs(int configuredMs);

    /** This thread's request has succeeded. */
    void afterResponse(ClientResponse response);

    /** This thread is about to send a request. */
    void beforeSend(NetworkClient client, Node leader, AbstractRequest.Builder<?> request);

    /**
     * This thread's request has failed.
     *
     * @return the response to go on with, or null if the failure stands
     */
    ClientResponse afterFailure(AbstractRequest.Builder<?> request, Throwable thrown);
}
