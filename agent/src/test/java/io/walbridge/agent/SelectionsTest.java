// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;

import io.walbridge.agent.backup.BackupConfig;
import io.walbridge.agent.broker.TopicRules;
import io.walbridge.proto.v1.SelectedTopics;
import org.junit.jupiter.api.Test;

import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.IntStream;

class SelectionsTest {
    private final Selections reporter = new Selections();

    @Test
    void namesTheTopicsOfAListAndThePatternsThatMissTheirs() {
        Map<String, String> properties = Map.of(BackupConfig.SYNC_TOPICS, "[notes,order,n.*,_.*]", BackupConfig.TOPICS, "*");
        List<String> topics = List.of("orders", "notes", "news", "__consumer_offsets");
        List<SelectedTopics> selections = reporter.describe(properties, topics, new TreeMap<>());
        assertEquals(1, selections.size());
        assertEquals(List.of("news", "notes"), selections.get(0).getTopicsList());
        assertEquals(List.of("order", "_.*"), selections.get(0).getUnmatchedPatternsList());
    }

    @Test
    void onlyTheBackupSelectsOtherTopicsWithTwoUnderscores() {
        Map<String, String> properties = Map.of(BackupConfig.SYNC_TOPICS, ".*", BackupConfig.TOPICS, ".*", TopicRules.TOPICS, ".*");
        List<SelectedTopics> selections = reporter.describe(properties, List.of("__x", "__transaction_state"), new TreeMap<>());
        assertEquals(List.of(List.of("__x"), List.of("__x"), List.of()), selections.stream().map(SelectedTopics::getTopicsList).toList());
    }

    @Test
    void theTopicKeyNeedsFollowers() {
        var keyedTopics = new TreeMap<>(Map.of("single", false, "replicated", true, "__x", true));
        SelectedTopics selection = reporter.describe(Map.of(), List.of(), keyedTopics).get(0);
        assertEquals(List.of("replicated"), selection.getTopicsList());
        assertEquals(List.of("__x", "single"), selection.getUnaffectedTopicsList());
    }

    @Test
    void countsTheTopicsThatItDoesNotName() {
        List<String> topics = IntStream.range(0, 150).mapToObj(i -> "t" + i).toList();
        SelectedTopics selection = reporter.describe(Map.of(BackupConfig.TOPICS, ".*"), topics, new TreeMap<>()).get(0);
        assertEquals(100, selection.getTopicsList().size());
        assertEquals(150, selection.getTotal());
    }

    @Test
    void matchesAgainOnlyAfterAChange() {
        Map<String, String> properties = Map.of(BackupConfig.TOPICS, "a.*");
        List<SelectedTopics> first = reporter.describe(properties, List.of("a1"), new TreeMap<>());
        assertSame(first, reporter.describe(properties, List.of("a1"), new TreeMap<>()));
        assertEquals(2, reporter.describe(properties, List.of("a1", "a2"), new TreeMap<>()).get(0).getTotal());
        assertEquals(List.of(), reporter.describe(Map.of(), List.of("a1", "a2"), new TreeMap<>()));
    }

    @Test
    void followsTheTopicsAndTheList() {
        Map<String, String> properties = Map.of(BackupConfig.TOPICS, "a.*,b");
        assertEquals(List.of("b"), reporter.describe(properties, List.of("a1"), new TreeMap<>()).get(0).getUnmatchedPatternsList());
        assertEquals(List.of("a.*"), reporter.describe(properties, List.of("b"), new TreeMap<>()).get(0).getUnmatchedPatternsList());
        assertEquals(0, reporter.describe(Map.of(BackupConfig.TOPICS, "a.*"), List.of("b"), new TreeMap<>()).get(0).getTotal());
    }
}
