// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.apache.kafka.common.internals.Topic;
import org.junit.jupiter.api.Test;

import java.lang.reflect.Field;
import java.util.Arrays;
import java.util.List;

class KafkaTopicsTest {
    @Test
    void hasEveryTopicThatKafkaNames() throws IllegalAccessException {
        List<Field> names = Arrays.stream(Topic.class.getFields()).filter(field -> field.getName().endsWith("_TOPIC_NAME")).toList();
        assertFalse(names.isEmpty());
        for (Field name : names) {
            assertTrue(KafkaTopics.contains((String) name.get(null)), name.getName());
        }
    }
}
