// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.check;

import io.walbridge.agent.check.Verdict.Status;

import java.util.ArrayList;
import java.util.List;
import java.util.Locale;

/**
 * The result of the check.
 *
 * @param isTested whether the agent was tested with this minor version of Kafka
 */
public record Report(String kafkaVersion, boolean isTested, List<Row> rows) {
    /** The verdict for one feature. */
    public record Row(String feature, Verdict verdict) {}

    /** Whether at least one feature has the status. */
    boolean has(Status status) {
        return rows.stream().anyMatch(row -> row.verdict.status() == status);
    }

    /** Returns a table of the features, followed by each distinct reason with the features that it applies to. */
    String toText() {
        StringBuilder text = new StringBuilder();
        text.append("Kafka ").append(kafkaVersion).append(isTested ? " (tested)" : " (untested)").append("\n\n");
        for (Row row : rows) {
            text.append(String.format("  %-20s %s\n", row.feature, describe(row.verdict.status())));
        }
        List<String> reasons = rows.stream().map(row -> row.verdict.reason()).filter(reason -> !reason.isEmpty()).distinct().toList();
        for (String reason : reasons) {
            List<String> features = rows.stream().filter(row -> row.verdict.reason().equals(reason)).map(Row::feature).toList();
            text.append("\nOff: ").append(String.join(", ", features)).append("\n  ").append(reason).append("\n");
        }
        return text.toString();
    }

    private static String describe(Status status) {
        return switch (status) {
            case SUPPORTED -> "runs";
            case UNTESTED -> "off: its hooks match, but the version is untested";
            case MISMATCH -> "off: a hook does not match";
            case MISCONFIGURED -> "off: the configuration rules it out";
        };
    }

    /** Returns one JSON object. It is written by hand, because the agent's jar has no JSON library. */
    String toJson() {
        List<String> features = new ArrayList<>();
        for (Row row : rows) {
            String status = row.verdict.status().name().toLowerCase(Locale.ROOT);
            features.add(String.format("    {\"name\": %s, \"status\": %s, \"reason\": %s}",
                    quote(row.feature), quote(status), quote(row.verdict.reason())));
        }
        return String.format("{\n  \"kafka_version\": %s,\n  \"tested\": %b,\n  \"features\": [\n%s\n  ]\n}\n",
                quote(kafkaVersion), isTested, String.join(",\n", features));
    }

    /** Returns a JSON string that has only ASCII characters, so that it is valid in every locale. */
    static String quote(String text) {
        StringBuilder json = new StringBuilder("\"");
        for (int i = 0; i < text.length(); i++) {
            char character = text.charAt(i);
            if (character == '"' || character == '\\') {
                json.append('\\').append(character);
            } else if (character < ' ' || character > '~') {
                json.append(String.format("\\u%04x", (int) character));
            } else {
                json.append(character);
            }
        }
        return json.append('"').toString();
    }
}
