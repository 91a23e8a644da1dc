// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import io.walbridge.agent.ledger.Counter;
import io.walbridge.agent.ledger.Entry;
import org.apache.kafka.common.protocol.ObjectSerializationCache;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.ProduceRequest;
import org.apache.kafka.common.requests.RequestContext;
import org.apache.kafka.common.security.auth.SecurityProtocol;

/**
 * The traffic around the record batches of one request and its response.
 *
 * @param bytes the bytes of Kafka's protocol, in both directions
 * @param writes the socket writes of both peers, from which the CLI estimates the headers of TCP and TLS
 */
record Overhead(long bytes, long writes) {
    /** A request takes one write, and a response without records takes another. */
    static final int WRITES_PER_EXCHANGE = 2;

    /** The length that precedes each request and response. */
    private static final int LENGTH_BYTES = 4;
    /** A correlation id, and the count of tagged fields. */
    private static final int RESPONSE_HEADER_BYTES = 4 + 1;

    // Kafka discards the fields of a Produce request before it responds, and acks=0 has no response. The following sizes therefore
    // cannot be measured. They are from the schemas of versions 9 to 13, which differ from older versions by a few bytes.
    /** The acks and the timeout, and three one-byte lengths. */
    private static final int PRODUCE_BODY_BYTES = 2 + 4 + 3;
    /** The throttle time, and two one-byte lengths. */
    private static final int PRODUCE_RESPONSE_BODY_BYTES = 4 + 2;
    /** A topic's two one-byte lengths: of its partitions and of its tagged fields. */
    private static final int PRODUCE_TOPIC_BYTES = 2;
    /** The partition, the length of the records, and the count of tagged fields. */
    private static final int PRODUCE_PARTITION_BYTES = 4 + 2 + 1;
    /** The partition, the error code, two offsets and a timestamp, and three one-byte lengths. */
    private static final int PRODUCE_RESPONSE_PARTITION_BYTES = 4 + 2 + 3 * 8 + 3;

    /** From this version, Produce identifies a topic by its id instead of its name. */
    private static final short PRODUCE_TOPIC_ID_VERSION = 13;
    private static final int TOPIC_ID_BYTES = 16;

    /** Returns the overhead of a fetch whose response has no topic that it could be attributed to. */
    static Overhead ofEmptyFetch(long protocolBytes) {
        return new Overhead(protocolBytes, WRITES_PER_EXCHANGE);
    }

    /** Returns the part of a Produce request and its response that does not depend on their topics. */
    static Overhead ofProduceRequest(RequestContext context, ProduceRequest request) {
        int transactionalIdBytes = request.transactionalId() == null ? 0 : request.transactionalId().length();
        int requestBytes = LENGTH_BYTES + context.header.size() + PRODUCE_BODY_BYTES + transactionalIdBytes;
        if (!hasResponse(request)) {
            return new Overhead(requestBytes, 1);
        }
        int responseBytes = LENGTH_BYTES + RESPONSE_HEADER_BYTES + PRODUCE_RESPONSE_BODY_BYTES;
        return new Overhead(requestBytes + responseBytes, WRITES_PER_EXCHANGE);
    }

    /** Returns the bytes that each topic adds to a Produce request and its response. They are the same in both. */
    static int produceTopicBytes(ProduceRequest request, String topic) {
        int nameBytes = 1 + topic.length(); // The name follows its length.
        int identifierBytes = request.version() >= PRODUCE_TOPIC_ID_VERSION ? TOPIC_ID_BYTES : nameBytes;
        int bytes = identifierBytes + PRODUCE_TOPIC_BYTES;
        return hasResponse(request) ? 2 * bytes : bytes;
    }

    /** Returns the bytes that each partition adds to a Produce request and its response, without its records. */
    static int producePartitionBytes(ProduceRequest request) {
        int responseBytes = hasResponse(request) ? PRODUCE_RESPONSE_PARTITION_BYTES : 0;
        return PRODUCE_PARTITION_BYTES + responseBytes;
    }

    private static boolean hasResponse(ProduceRequest request) {
        return request.acks() != 0;
    }

    /** Returns the size of a request and its response, including any records. */
    static long exchangeBytes(RequestContext context, int requestBodyBytes, AbstractResponse response) {
        long responseBodyBytes = response.data().size(new ObjectSerializationCache(), context.apiVersion());
        long responseBytes = LENGTH_BYTES + RESPONSE_HEADER_BYTES + responseBodyBytes;
        int requestBytes = LENGTH_BYTES + context.header.size() + requestBodyBytes;
        return requestBytes + responseBytes;
    }

    /** Adds this overhead to an entry. The request's context shows whether its connection uses TLS. */
    void addTo(Entry entry, RequestContext context) {
        entry.add(Counter.PROTOCOL_BYTES, bytes);
        entry.add(Counter.WRITES, writes);
        if (context.securityProtocol == SecurityProtocol.SSL || context.securityProtocol == SecurityProtocol.SASL_SSL) {
            entry.add(Counter.ENCRYPTED_WRITES, writes);
        }
    }
}
