// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import io.walbridge.agent.broker.TopicRules;

import java.util.List;
import java.util.regex.Pattern;

/** Accepts the names that match one of the included patterns, and none of the excluded patterns. Immutable. */
final class NameFilter {
    /** The pattern that matches every name. */
    static final String ANY = ".*";
    /** Patterns are not evaluated for longer names, because a client could make that expensive. Topic names are always shorter. */
    static final int MAX_NAME_LENGTH = 255;
    static final NameFilter NOTHING = new NameFilter(List.of(), List.of());

    private final List<Pattern> included;
    private final List<Pattern> excluded;
    /** True for the default settings. A fetch then evaluates no pattern. */
    private final boolean acceptsAll;

    NameFilter(List<Pattern> included, List<Pattern> excluded) {
        this.included = included;
        this.excluded = excluded;
        boolean includesAll = included.stream().anyMatch(pattern -> pattern.pattern().equals(ANY));
        acceptsAll = includesAll && excluded.isEmpty();
    }

    boolean accepts(String name) {
        if (acceptsAll) {
            return true;
        }
        if (name.length() > MAX_NAME_LENGTH) {
            return false; // The name may be excluded.
        }
        return TopicRules.matches(included, name) && !TopicRules.matches(excluded, name);
    }
}
