// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.proto.v1.Routes;
import io.walbridge.proto.v1.TopicFollower;
import io.walbridge.proto.v1.TopicRule;
import io.walbridge.proto.v1.TopicTraffic;
import io.walbridge.shim.ProtoMapping;
import org.apache.kafka.common.Uuid;

import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Function;
import java.util.stream.Collectors;

/**
 * The routes of the topics that this broker leads (ADR 20). A topic is relayed if the operator has selected it, and it
 * has a reader: a follower in another rack that has the relay enabled. Its traffic does not matter, and neither does
 * the kind of storage manager.
 *
 * @param topics the relayed topics, by id
 * @param byFollower the routes to send to each reader, by broker id
 */
record LeaderRoutes(Map<Uuid, Topic> topics, Map<Integer, Routes> byFollower) {
    static final LeaderRoutes NONE = new LeaderRoutes(Map.of(), Map.of());

    /** @param directPartitions the partitions that stay direct, because their leader is about to change */
    record Topic(String name, Set<Integer> directPartitions) {}

    /**
     * Returns the followers that may receive pointers. A broker without a rack may be in any zone, so it neither sends
     * nor receives them.
     *
     * @param enabled the followers that have the relay enabled
     * @param racks the rack of each broker, or ""
     */
    static Set<Integer> readers(Set<Integer> enabled, Map<Integer, String> racks, int leader) {
        String leaderRack = racks.getOrDefault(leader, "");
        Set<Integer> readers = new HashSet<>();
        for (int follower : enabled) {
            String rack = racks.getOrDefault(follower, "");
            if (!leaderRack.isEmpty() && !rack.isEmpty() && !rack.equals(leaderRack)) {
                readers.add(follower);
            }
        }
        return readers;
    }

    /** @param readers see {@link #readers} */
    static LeaderRoutes decide(List<TopicTraffic> led, Set<Integer> readers) {
        Map<Uuid, Topic> topics = new HashMap<>();
        Map<Integer, Routes.Builder> routes = new HashMap<>();
        for (TopicTraffic topic : led) {
            List<TopicFollower> topicReaders =
                    topic.getFollowersList().stream().filter(each -> readers.contains(each.getBrokerId())).toList();
            if (!isSelected(topic.getRule()) || topicReaders.isEmpty()) {
                continue;
            }
            List<Integer> direct = topic.getLeaderChangePartitionsList();
            topics.put(ProtoMapping.uuid(topic.getTopicId()), new Topic(topic.getName(), Set.copyOf(direct)));
            for (TopicFollower reader : topicReaders) {
                routes.computeIfAbsent(reader.getBrokerId(), any -> Routes.newBuilder()).addTopicsBuilder()
                        .setName(topic.getName())
                        .addAllLaggingPartitions(reader.getLaggingPartitionsList())
                        .addAllDirectPartitions(direct);
            }
        }
        return new LeaderRoutes(topics, mapValues(routes, Routes.Builder::build));
    }

    private static boolean isSelected(TopicRule rule) {
        return rule == TopicRule.TOPIC_RULE_TOPIC_ENABLED || rule == TopicRule.TOPIC_RULE_LISTED;
    }

    /** Returns the name of each relayed topic, by id. */
    Map<Uuid, String> names() {
        return mapValues(topics, Topic::name);
    }

    /** Returns the direct partitions of each relayed topic, by id. */
    Map<Uuid, Set<Integer>> directPartitions() {
        return mapValues(topics, Topic::directPartitions);
    }

    private static <K, V, R> Map<K, R> mapValues(Map<K, V> map, Function<V, R> convert) {
        return map.entrySet().stream().collect(Collectors.toMap(Map.Entry::getKey, each -> convert.apply(each.getValue())));
    }
}
