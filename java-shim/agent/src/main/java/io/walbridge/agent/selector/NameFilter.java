// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import io.walbridge.agent.broker.TopicRules;

import java.util.List;
import java.util.regex.Pattern;

/** Accepts the names that match one of the included patterns, and none of the excluded ones. Immutable. */
final class NameFilter {
    static final String ANY = ".*";
    static final NameFilter NOTHING = new NameFilter(List.of(), List.of());

    private final List<Pattern> included;
    private final List<Pattern> excluded;
    /** The default, for which a fetch evaluates no pattern. */
    private final boolean acceptsAll;

    NameFilter(List<Pattern> included, List<Pattern> excluded) {
        this.included = included;
        this.excluded = excluded;
        acceptsAll = excluded.isEmpty() && included.stream().anyMatch(pattern -> pattern.pattern().equals(ANY));
    }

    boolean accepts(String name) {
        return acceptsAll || (TopicRules.matches(included, name) && !TopicRules.matches(excluded, name));
    }
}
