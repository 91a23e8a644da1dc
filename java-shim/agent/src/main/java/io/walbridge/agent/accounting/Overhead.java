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
 * The traffic around record batches: the bytes of Kafka's protocol in both directions, and the socket writes from which
 * the CLI estimates the headers of TCP and TLS.
 */
record Overhead(long bytes, long writes) {
    /** The length that precedes each request and response. */
    private static final int LENGTH = 4;
    /** A correlation id, and the count of tagged fields. */
    private static final int RESPONSE_HEADER = 5;

    // Kafka discards the fields of a Produce request before it responds, and acks=0 has no response. These sizes are
    // therefore from the schemas of versions 9 to 13, which differ from older ones by a few bytes.
    /** The acks and the timeout, and three one-byte lengths. */
    private static final int PRODUCE_BODY = 2 + 4 + 3;
    /** The throttle time, and two one-byte lengths. */
    private static final int PRODUCE_RESPONSE_BODY = 4 + 2;
    /** The partition, the length of the records, and the count of tagged fields. */
    private static final int PRODUCE_PARTITION = 4 + 2 + 1;
    /** The partition, the error code, two offsets and a timestamp, and three one-byte lengths. */
    private static final int PRODUCE_RESPONSE_PARTITION = 4 + 2 + 3 * 8 + 3;

    private static final short PRODUCE_TOPIC_ID_VERSION = 13;
    private static final int TOPIC_ID = 16;

    /** Returns the part of a Produce request and its response that does not depend on their topics. */
    static Overhead ofProduceRequest(RequestContext context, ProduceRequest request) {
        int transactionalId = request.transactionalId() == null ? 0 : request.transactionalId().length();
        int requestBytes = LENGTH + context.header.size() + PRODUCE_BODY + transactionalId;
        if (request.acks() == 0) {
            return new Overhead(requestBytes, 1);
        }
        return new Overhead(requestBytes + LENGTH + RESPONSE_HEADER + PRODUCE_RESPONSE_BODY, 2);
    }

    /** Returns the bytes that each topic adds: its id or name, and two one-byte lengths, in the request and the response. */
    static int produceTopicBytes(ProduceRequest request, String topic) {
        int bytes = (request.version() >= PRODUCE_TOPIC_ID_VERSION ? TOPIC_ID : 1 + topic.length()) + 2;
        return request.acks() == 0 ? bytes : 2 * bytes;
    }

    static int producePartitionBytes(ProduceRequest request) {
        return PRODUCE_PARTITION + (request.acks() == 0 ? 0 : PRODUCE_RESPONSE_PARTITION);
    }

    /** Returns the size of a request and its response, including any records. */
    static long exchangeBytes(RequestContext context, int requestBodyBytes, AbstractResponse response) {
        long responseBodyBytes = response.data().size(new ObjectSerializationCache(), context.apiVersion());
        return LENGTH + context.header.size() + requestBodyBytes + LENGTH + RESPONSE_HEADER + responseBodyBytes;
    }

    void addTo(Entry entry, RequestContext context) {
        entry.add(Counter.PROTOCOL_BYTES, bytes);
        entry.add(Counter.WRITES, writes);
        if (context.securityProtocol == SecurityProtocol.SSL || context.securityProtocol == SecurityProtocol.SASL_SSL) {
            entry.add(Counter.ENCRYPTED_WRITES, writes);
        }
    }
}
