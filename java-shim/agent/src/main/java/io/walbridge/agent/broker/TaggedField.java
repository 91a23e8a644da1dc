// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import com.google.protobuf.MessageLite;
import org.apache.kafka.common.protocol.Message;
import org.apache.kafka.common.protocol.types.RawTaggedField;

/** The agent's tagged field in Kafka's requests and responses. Brokers and clients ignore unknown tags (KIP-482). */
public final class TaggedField {
    /** The number of KIP-1176. Kafka numbers its own tags from zero, so it is unlikely to reach this one. */
    private static final int TAG = 1176;

    private TaggedField() {}

    /** Returns the field's value, or null if the message lacks the field. */
    public static byte[] get(Message message) {
        for (RawTaggedField field : message.unknownTaggedFields()) {
            if (field.tag() == TAG) {
                return field.data();
            }
        }
        return null;
    }

    /** Adds the field to a message that lacks it. The message must have a flexible version, which is one that allows tags. */
    public static void add(Message message, MessageLite value) {
        add(message, value.toByteArray());
    }

    /** Adds a serialized value without copying it. */
    public static void add(Message message, byte[] value) {
        message.unknownTaggedFields().add(new RawTaggedField(TAG, value));
    }
}
