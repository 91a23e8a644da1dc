// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;

/** A list of regular expressions that remembers its result for each topic, so that its length costs nothing. Thread-safe. */
public final class TopicPatterns {
    /** Bounds the remembered topics, which include the deleted ones. */
    private static final int MAX_REMEMBERED = 100_000;

    private final List<Pattern> patterns;
    private final Map<String, Boolean> results = new ConcurrentHashMap<>();

    public TopicPatterns(List<Pattern> patterns) {
        this.patterns = List.copyOf(patterns);
    }

    public boolean isEmpty() {
        return patterns.isEmpty();
    }

    /** Whether one of the patterns matches the whole name. Pass only the names of real topics, because they take memory. */
    public boolean matches(String topic) {
        if (patterns.isEmpty()) {
            return false;
        }
        Boolean isMatch = results.get(topic);
        if (isMatch == null) {
            if (results.size() >= MAX_REMEMBERED) {
                results.clear();
            }
            isMatch = TopicRules.matches(patterns, topic);
            results.put(topic, isMatch);
        }
        return isMatch;
    }
}
