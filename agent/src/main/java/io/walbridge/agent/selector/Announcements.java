// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import io.walbridge.agent.broker.TaggedField;
import org.apache.kafka.common.requests.FetchRequest;

import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Tells a leader which of its followers run the selector, and so would send a consumer back. While the selector is enabled on a
 * broker, that broker adds an empty tagged field to each of its replica fetches. Thread-safe.
 */
final class Announcements {
    /** The first Fetch version that allows tagged fields. */
    private static final short MIN_VERSION = 12;

    /** The ids of the followers whose latest fetch had the field. */
    private final Set<Integer> followers = ConcurrentHashMap.newKeySet();

    /** Announces this broker's selector in one of its replica fetches. */
    static void addTo(FetchRequest request) {
        if (request.version() >= MIN_VERSION) {
            TaggedField.addSelectorFlag(request.data());
        }
    }

    /** Records whether a follower's fetch announces its selector. Kafka must have authorized the request. */
    void onFollowerFetch(FetchRequest request) {
        if (TaggedField.hasSelectorFlag(request.data())) {
            followers.add(request.replicaId());
        } else {
            followers.remove(request.replicaId());
        }
    }

    boolean runsSelector(Follower follower) {
        return followers.contains(follower.id());
    }
}
