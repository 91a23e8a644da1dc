// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.backup.BackupConfig;
import io.walbridge.agent.broker.ClientText;
import io.walbridge.agent.broker.KafkaTopics;
import io.walbridge.agent.broker.TopicRules;
import io.walbridge.agent.selector.SelectorConfig;
import io.walbridge.proto.v1.FeatureStatus.Name;
import io.walbridge.proto.v1.SelectedTopics;
import org.apache.kafka.common.config.ConfigException;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.SortedMap;
import java.util.SortedSet;
import java.util.TreeSet;
import java.util.function.Predicate;
import java.util.regex.Pattern;

/**
 * Describes which topics the operator's settings select, so that the status can show a setting that misses its topic.
 * Not thread-safe.
 */
final class Selections {
    private static final int MAX_NAMES = 100;
    private static final List<TopicList> LISTS = List.of(
            new TopicList(BackupConfig.SYNC_TOPICS, Name.NAME_SYNC_BACKUP, KafkaTopics::contains),
            new TopicList(BackupConfig.TOPICS, Name.NAME_BACKUP, KafkaTopics::contains),
            new TopicList(TopicRules.TOPICS, Name.NAME_RELAY, Selections::isInternal),
            new TopicList(SelectorConfig.TOPICS, Name.NAME_SELECTOR, Selections::isInternal),
            new TopicList(SelectorConfig.EXCLUDED_TOPICS, Name.NAME_SELECTOR, Selections::isInternal));

    private record TopicList(String property, Name feature, Predicate<String> neverSelects) {}

    private record Input(Map<String, ?> properties, List<String> topics, SortedMap<String, Boolean> keyedTopics) {}

    /** A list's patterns, and those of them that match each topic. A new topic then costs only its own matches. */
    private record Matches(Object value, List<Pattern> patterns, Map<String, List<Pattern>> byTopic) {}

    private final Map<TopicList, Matches> lastMatches = new HashMap<>();
    private Input lastInput;
    private List<SelectedTopics> lastResult;

    /**
     * Returns the effect of each setting that is in use.
     *
     * @param topics all topics of the cluster
     * @param keyedTopics whether each topic with {@link TopicRules#TOPIC_KEY}=true has followers
     */
    List<SelectedTopics> describe(Map<String, ?> properties, List<String> topics, SortedMap<String, Boolean> keyedTopics) {
        Input input = new Input(properties, topics, keyedTopics);
        if (!input.equals(lastInput)) { // Matching every pattern against every topic is too slow for each report.
            lastResult = match(input);
            lastInput = input;
        }
        return lastResult;
    }

    private List<SelectedTopics> match(Input input) {
        List<SelectedTopics> selections = new ArrayList<>();
        for (TopicList list : LISTS) {
            Matches matches = matchesOf(list, input.properties());
            if (!matches.patterns().isEmpty()) {
                List<String> selectable = input.topics().stream().filter(list.neverSelects().negate()).toList();
                selections.add(describeList(list, matches, selectable));
            }
        }
        if (!input.keyedTopics().isEmpty()) {
            selections.add(describeTopicKey(input.keyedTopics()));
        }
        return selections;
    }

    private Matches matchesOf(TopicList list, Map<String, ?> properties) {
        Object value = properties.get(list.property());
        return lastMatches.compute(list, (key, last) -> last != null && Objects.equals(last.value(), value) ? last
                : new Matches(value, validPatterns(properties, list.property()), new HashMap<>()));
    }

    private static List<Pattern> validPatterns(Map<String, ?> properties, String property) {
        try {
            return TopicRules.patterns(properties, property);
        } catch (ConfigException e) {
            return List.of(); // The property is among the ignored ones.
        }
    }

    private static SelectedTopics describeList(TopicList list, Matches matches, List<String> topics) {
        matches.byTopic().keySet().retainAll(new HashSet<>(topics));
        SortedSet<String> selected = new TreeSet<>();
        Set<Pattern> used = new HashSet<>();
        for (String topic : topics) {
            List<Pattern> matching = matches.byTopic().computeIfAbsent(topic,
                    name -> matches.patterns().stream().filter(pattern -> pattern.matcher(name).matches()).toList());
            used.addAll(matching);
            if (!matching.isEmpty()) {
                selected.add(topic);
            }
        }
        List<String> unmatched = matches.patterns().stream()
                .filter(pattern -> !used.contains(pattern))
                .map(pattern -> ClientText.truncate(pattern.pattern()))
                .toList();
        return newSelection(list, List.copyOf(selected)).addAllUnmatchedPatterns(first(unmatched)).build();
    }

    private static SelectedTopics describeTopicKey(SortedMap<String, Boolean> keyedTopics) {
        List<String> selected = new ArrayList<>();
        List<String> unaffected = new ArrayList<>();
        keyedTopics.forEach((topic, hasFollowers) -> {
            if (hasFollowers && !isInternal(topic)) {
                selected.add(topic);
            } else {
                unaffected.add(topic);
            }
        });
        TopicList key = new TopicList(TopicRules.TOPIC_KEY, Name.NAME_RELAY, Selections::isInternal);
        return newSelection(key, selected).addAllUnaffectedTopics(first(unaffected)).build();
    }

    private static SelectedTopics.Builder newSelection(TopicList list, List<String> topics) {
        return SelectedTopics.newBuilder()
                .setProperty(list.property())
                .setFeature(list.feature())
                .addAllTopics(first(topics))
                .setTotal(topics.size());
    }

    private static boolean isInternal(String topic) {
        return topic.startsWith("__");
    }

    private static List<String> first(List<String> names) {
        return names.subList(0, Math.min(names.size(), MAX_NAMES));
    }
}
