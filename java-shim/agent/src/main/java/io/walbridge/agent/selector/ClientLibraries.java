// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import org.apache.kafka.common.network.ClientInformation;

import java.util.Arrays;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Recognizes the client libraries that can get stuck on a follower where no response can send them back (ADR 36). */
final class ClientLibraries {
    /** A binding reports librdkafka's version last, as in "confluent-kafka-javascript 1.0.0-librdkafka-2.6.1". */
    private static final Pattern LIBRDKAFKA = Pattern.compile(
            "(?:rdkafka|confluent-kafka-[a-z]{1,20})[- ]v?(\\d{1,4})\\.(\\d{1,4})\\.(\\d{1,4})");
    /** Earlier versions send ListOffsets to their follower, and retry it there until the lease expires (librdkafka #4616). */
    private static final int[] FIXED_LIBRDKAFKA = {2, 6, 1};
    /**
     * franz-go and KafkaJS keep their replica even if its broker has crashed. KafkaJS sends no name, and older versions of
     * franz-go send it only on their first connection to a broker.
     */
    private static final Set<String> KEEP_CRASHED_REPLICA = Set.of("kgo", ClientInformation.UNKNOWN_NAME_OR_VERSION);

    private ClientLibraries() {}

    /** @param library as the client has named it on this connection (KIP-511) */
    static boolean canLeaveFollower(ClientInformation library) {
        return !KEEP_CRASHED_REPLICA.contains(library.softwareName())
                && !isOldLibrdkafka(library.softwareName() + " " + library.softwareVersion());
    }

    private static boolean isOldLibrdkafka(String software) {
        int[] version = FIXED_LIBRDKAFKA;
        Matcher matcher = LIBRDKAFKA.matcher(software);
        while (matcher.find()) {
            version = new int[] {Integer.parseInt(matcher.group(1)), Integer.parseInt(matcher.group(2)), Integer.parseInt(matcher.group(3))};
        }
        return Arrays.compare(version, FIXED_LIBRDKAFKA) < 0;
    }
}
