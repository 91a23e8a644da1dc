// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import org.apache.kafka.common.network.ClientInformation;

import java.util.Arrays;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Recognizes the client libraries that can get stuck on a follower, where no response can send them back (ADR 36). */
final class ClientLibraries {
    /** Matches a version of librdkafka, or of a binding that is based on it. */
    private static final Pattern LIBRDKAFKA_VERSION = Pattern.compile(
            "(?:rdkafka|confluent-kafka-[a-z]{1,20})[- ]v?(?<major>\\d{1,4})\\.(?<minor>\\d{1,4})\\.(?<patch>\\d{1,4})");
    /** Earlier versions send ListOffsets to their follower, and retry it there until the lease expires (librdkafka #4616). */
    private static final int[] FIRST_FIXED_LIBRDKAFKA = {2, 6, 1};
    /**
     * The names of the libraries that keep their replica even if its broker has crashed: franz-go and KafkaJS. KafkaJS sends no name,
     * and older versions of franz-go send their name only on their first connection to a broker.
     */
    private static final Set<String> KEEP_CRASHED_REPLICA = Set.of("kgo", ClientInformation.UNKNOWN_NAME_OR_VERSION);

    private ClientLibraries() {}

    /** @param library the name and version that the client has sent on this connection (KIP-511) */
    static boolean canLeaveFollower(ClientInformation library) {
        if (KEEP_CRASHED_REPLICA.contains(library.softwareName())) {
            return false;
        }
        return !isOldLibrdkafka(library.softwareName() + " " + library.softwareVersion());
    }

    /**
     * The last version in the text counts, because a binding reports its own version before that of librdkafka, as in
     * "confluent-kafka-javascript 1.0.0-librdkafka-2.6.1".
     */
    private static boolean isOldLibrdkafka(String software) {
        boolean isOld = false;
        Matcher matcher = LIBRDKAFKA_VERSION.matcher(software);
        while (matcher.find()) {
            int[] version = {
                Integer.parseInt(matcher.group("major")),
                Integer.parseInt(matcher.group("minor")),
                Integer.parseInt(matcher.group("patch")),
            };
            isOld = Arrays.compare(version, FIRST_FIXED_LIBRDKAFKA) < 0;
        }
        return isOld;
    }
}
