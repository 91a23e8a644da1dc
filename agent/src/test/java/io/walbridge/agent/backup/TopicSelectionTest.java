// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;

import java.util.List;
import java.util.regex.Pattern;

class TopicSelectionTest {
    private final TopicSelection selection =
            new TopicSelection(List.of(Pattern.compile("orders"), Pattern.compile("log-.*")));

    @Test
    void matchesWholeNames() {
        assertTrue(selection.matches("orders"));
        assertTrue(selection.matches("log-web"));
        assertFalse(selection.matches("orders2"));
        assertFalse(selection.matches("my-log-web"));
    }

    @Test
    void selectsNothingByDefault() {
        assertFalse(new TopicSelection(List.of()).matches("orders"));
    }

    @Test
    void selectsNoInternalTopic() {
        assertFalse(new TopicSelection(List.of(Pattern.compile(".*"))).matches("__consumer_offsets"));
    }

    @Test
    void selectsOtherTopicsWithTwoUnderscores() {
        assertTrue(new TopicSelection(List.of(Pattern.compile(".*"))).matches("__debezium-heartbeat.shop"));
    }
}
