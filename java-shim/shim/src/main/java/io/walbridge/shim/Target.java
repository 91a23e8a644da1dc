// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import java.nio.charset.StandardCharsets;

/**
 * The daemon's Unix socket.
 *
 * @param path the socket's absolute path
 */
record Target(String path) {

    static final String FORM = "unix:///path/to/socket";

    private static final String SCHEME = "unix:";
    /** Longer paths do not fit into Linux's sockaddr_un. */
    private static final int MAX_PATH = 107;

    /** @throws IllegalArgumentException if {@code target} does not have the {@link #FORM} */
    static Target parse(String target) {
        if (!target.startsWith(SCHEME)) {
            throw new IllegalArgumentException("expected " + FORM);
        }
        String path = target.substring(SCHEME.length());
        path = path.startsWith("//") ? path.substring(2) : path;
        if (!path.startsWith("/") || path.startsWith("//") || path.endsWith("/")) {
            throw new IllegalArgumentException("the socket's path must be absolute: " + FORM);
        }
        if (path.getBytes(StandardCharsets.UTF_8).length > MAX_PATH) {
            throw new IllegalArgumentException("the socket path must be at most " + MAX_PATH + " bytes");
        }
        return new Target(path);
    }

    @Override
    public String toString() {
        return SCHEME + path;
    }
}
