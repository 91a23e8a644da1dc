// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

/** Limits the texts that a client chooses, such as its id and its rack. Kafka accepts 32 KB for each of them. */
public final class ClientText {
    private static final int MAX_LENGTH = 128;

    private ClientText() {}

    /** Returns the first 128 characters of a text, or "" for null. */
    public static String truncate(String text) {
        return truncate(text, MAX_LENGTH);
    }

    /** Returns the first characters of a text, or "" for null. */
    public static String truncate(String text, int maxLength) {
        if (text == null) {
            return "";
        }
        return text.substring(0, Math.min(text.length(), maxLength));
    }
}
