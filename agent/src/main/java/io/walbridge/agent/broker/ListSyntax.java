// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.stream.Collectors;

/**
 * The syntax of all of Walbridge's broker properties that are lists: comma-separated items, optionally in a pair of brackets.
 * kafka-configs.sh needs the brackets, as in {@code [a,b]}, and a value must mean the same in server.properties.
 */
public final class ListSyntax {
    private ListSyntax() {}

    /**
     * Returns the items, without their surrounding white space.
     *
     * @param value the property's text, the list into which Kafka has split that text, or null for no items
     */
    public static List<String> parse(Object value) {
        String items = stripBrackets(textOf(value).trim());
        if (items.isBlank()) {
            return List.of();
        }
        return Arrays.stream(items.split(",", -1)).map(String::trim).toList();
    }

    private static String textOf(Object value) {
        if (value instanceof List<?> list) {
            return list.stream().map(Object::toString).collect(Collectors.joining(","));
        }
        return Objects.toString(value, "");
    }

    /** Removes the brackets around a whole list. The regular expressions in {@code [ab],[cd]} keep theirs. */
    private static String stripBrackets(String list) {
        boolean isEnclosed = list.startsWith("[") && closingBracketIndex(list) == list.length() - 1;
        return isEnclosed ? list.substring(1, list.length() - 1) : list;
    }

    /** Returns the index of the bracket that closes the one at the start of the text, or -1. */
    private static int closingBracketIndex(String text) {
        int depth = 0;
        for (int i = 0; i < text.length(); i++) {
            if (text.charAt(i) == '[') {
                depth++;
            } else if (text.charAt(i) == ']') {
                depth--;
            }
            if (depth == 0) {
                return i;
            }
        }
        return -1;
    }
}
