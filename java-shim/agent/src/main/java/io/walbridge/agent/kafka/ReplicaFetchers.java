// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import org.apache.kafka.clients.ClientResponse;
import org.apache.kafka.clients.NetworkClient;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.requests.AbstractRequest;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.channels.SocketChannel;

/** Intercepts the connections and requests of replica fetchers. Each method runs on the affected thread. */
public interface ReplicaFetchers {
    /**
     * Connects the channel to the daemon if this thread's fetches are relayed.
     *
     * @return false if Kafka should connect it to the leader
     * @throws IOException if connecting to the daemon fails, which closes the channel
     */
    boolean connect(SocketChannel channel, InetSocketAddress leader) throws IOException;

    /** Whether this is a loopback connection to the daemon. It is plaintext; daemons use TLS between hosts. */
    boolean isDaemonConnection(SocketChannel channel) throws IOException;

    /** This thread has no request in flight and holds no lock. The call may block briefly. */
    void betweenFetches();

    /** Returns the maximum wait for this thread's next Fetch request. */
    int maxWaitMs(int configuredMs);

    /** This thread's request has succeeded. */
    void afterResponse(ClientResponse response);

    /** This thread is about to send a request. */
    void beforeSend(NetworkClient client, Node leader, AbstractRequest.Builder<?> request);

    /** Called after a failed request. Returns a substitute response, or null to propagate the failure. */
    ClientResponse afterFailure(AbstractRequest.Builder<?> request, Throwable thrown);
}
