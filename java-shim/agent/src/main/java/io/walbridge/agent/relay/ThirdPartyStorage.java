// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.proto.v1.AgentResponse;
import io.walbridge.proto.v1.RelayedTopic;
import io.walbridge.proto.v1.Routes;
import io.walbridge.proto.v1.SessionRequest;
import io.walbridge.proto.v1.SessionResponse;
import io.walbridge.proto.v1.TopicRule;
import io.walbridge.proto.v1.TopicTraffic;

import java.time.Duration;

/** A storage manager other than the shim. Its prices are unknown, so only explicitly selected topics are relayed. */
final class ThirdPartyStorage implements Storage {
    private static final Duration TIMEOUT = Duration.ofMillis(450);
    private static final SessionResponse PACING = SessionResponse.newBuilder().setUploadIntervalMicros(10_000)
            .setObjectBytes(1 << 20).setWithholdMillis((int) TIMEOUT.toMillis()).build();

    private volatile Routes routes = Routes.getDefaultInstance();

    @Override
    public void report(SessionRequest state) {
        if (!state.hasTraffic()) {
            return;
        }
        Routes.Builder selected = Routes.newBuilder();
        for (TopicTraffic topic : state.getTraffic().getTopicsList()) {
            TopicRule rule = topic.getRule();
            if (rule == TopicRule.TOPIC_RULE_TOPIC_ENABLED || rule == TopicRule.TOPIC_RULE_INCLUDED) {
                selected.addTopics(RelayedTopic.newBuilder().setName(topic.getName()).setTopicId(topic.getTopicId()));
            }
        }
        routes = selected.build();
    }

    @Override
    public Routes routes() {
        return routes;
    }

    @Override
    public SessionResponse pacing() {
        return PACING;
    }

    @Override
    public Duration fetchTimeout() {
        return TIMEOUT;
    }

    @Override
    public String failure() {
        return null;
    }

    @Override
    public long lastHeartbeat() {
        return System.nanoTime();
    }

    @Override
    public void markSilent() {}

    @Override
    public AgentResponse status() {
        return AgentResponse.newBuilder().setError("it uses a third-party storage manager, which has no status").build();
    }

    @Override
    public void close() {}
}
