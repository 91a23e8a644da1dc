// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import java.nio.charset.StandardCharsets;

/**
 * The daemon's Unix socket.
 *
 * @param path the socket's absolute path
 */
public record Target(String path) {

    /** The syntax, as documentation and error messages show it. */
    static final String FORM = "unix:///path/to/socket";

    private static final String SCHEME = "unix:";
    /** gRPC accepts both unix:/path and unix:///path. */
    private static final String EMPTY_AUTHORITY = "//";
    /** Longer paths do not fit into Linux's sockaddr_un. */
    private static final int MAX_PATH_BYTES = 107;

    /** @throws IllegalArgumentException if {@code target} does not have the {@link #FORM} */
    static Target parse(String target) {
        if (!target.startsWith(SCHEME)) {
            throw new IllegalArgumentException("expected " + FORM);
        }
        String path = target.substring(SCHEME.length());
        if (path.startsWith(EMPTY_AUTHORITY)) {
            path = path.substring(EMPTY_AUTHORITY.length());
        }
        if (!path.startsWith("/") || path.startsWith("//") || path.endsWith("/")) {
            throw new IllegalArgumentException("the socket's path must be absolute: " + FORM);
        }
        if (path.getBytes(StandardCharsets.UTF_8).length > MAX_PATH_BYTES) {
            throw new IllegalArgumentException("the socket path must be at most " + MAX_PATH_BYTES + " bytes");
        }
        return new Target(path);
    }

    @Override
    public String toString() {
        return SCHEME + path;
    }
}
