// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import com.google.protobuf.MessageLite;
import org.apache.kafka.common.protocol.Message;
import org.apache.kafka.common.protocol.types.RawTaggedField;

import java.util.Comparator;
import java.util.List;

/** The agent's tagged fields in Kafka's requests and responses. Brokers and clients ignore unknown tags (KIP-482). */
public final class TaggedField {
    /** The tag of the agent's messages. It is the number of KIP-1176; Kafka numbers its own tags from zero. */
    private static final int TAG = 1176;
    /** The tag of the empty field with which a follower announces its replica selector. */
    private static final int SELECTOR_TAG = 1177;

    private TaggedField() {}

    /** Returns the agent's message, or null if there is none. */
    public static byte[] get(Message message) {
        return get(message, TAG);
    }

    /** Adds the agent's message to a message that lacks it. That message must have a flexible version, which allows tags. */
    public static void add(Message message, MessageLite value) {
        add(message, value.toByteArray());
    }

    /** Adds a serialized value without copying it. */
    public static void add(Message message, byte[] value) {
        add(message, TAG, value);
    }

    public static boolean hasSelectorFlag(Message message) {
        return get(message, SELECTOR_TAG) != null;
    }

    /** Adds the selector's flag unless the message has it. The message must have a flexible version. */
    public static void addSelectorFlag(Message message) {
        if (!hasSelectorFlag(message)) {
            add(message, SELECTOR_TAG, new byte[0]);
        }
    }

    private static byte[] get(Message message, int tag) {
        for (RawTaggedField field : message.unknownTaggedFields()) {
            if (field.tag() == tag) {
                return field.data();
            }
        }
        return null;
    }

    private static void add(Message message, int tag, byte[] value) {
        List<RawTaggedField> fields = message.unknownTaggedFields();
        fields.add(new RawTaggedField(tag, value));
        fields.sort(Comparator.comparingInt(RawTaggedField::tag)); // Kafka cannot serialize tags in any other order.
    }
}
