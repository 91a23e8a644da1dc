// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import io.walbridge.agent.broker.TopicPatterns;
import io.walbridge.agent.broker.TopicRules;

import java.util.List;
import java.util.function.Function;
import java.util.function.Predicate;
import java.util.regex.Pattern;

/** Accepts the names that match one of the included patterns, and none of the excluded patterns. Thread-safe. */
final class NameFilter {
    /** The pattern that matches every name. */
    static final String ANY = ".*";
    /** Patterns are not evaluated for longer names, because a client could make that expensive. Topic names are always shorter. */
    static final int MAX_NAME_LENGTH = 255;
    static final NameFilter NOTHING = forClients(List.of(), List.of());

    private final Predicate<String> isIncluded;
    private final Predicate<String> isExcluded;
    /** True for the default settings. A fetch then evaluates no pattern. */
    private final boolean acceptsAll;

    private NameFilter(List<Pattern> included, List<Pattern> excluded, Function<List<Pattern>, Predicate<String>> matcher) {
        isIncluded = matcher.apply(included);
        isExcluded = matcher.apply(excluded);
        boolean includesAll = included.stream().anyMatch(pattern -> pattern.pattern().equals(ANY));
        acceptsAll = includesAll && excluded.isEmpty();
    }

    /** Returns a filter that remembers its results. Pass it only the names of real topics. */
    static NameFilter forTopics(List<Pattern> included, List<Pattern> excluded) {
        return new NameFilter(included, excluded, patterns -> new TopicPatterns(patterns)::matches);
    }

    /** Returns a filter that remembers nothing, because clients choose their names. */
    static NameFilter forClients(List<Pattern> included, List<Pattern> excluded) {
        return new NameFilter(included, excluded, patterns -> name -> TopicRules.matches(patterns, name));
    }

    boolean accepts(String name) {
        if (acceptsAll) {
            return true;
        }
        if (name.length() > MAX_NAME_LENGTH) {
            return false; // The name may be excluded.
        }
        return isIncluded.test(name) && !isExcluded.test(name);
    }
}
