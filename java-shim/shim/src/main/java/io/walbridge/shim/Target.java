// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import java.net.URI;
import java.net.URISyntaxException;
import java.nio.charset.StandardCharsets;

/**
 * Where the daemon listens.
 *
 * @param path the socket's absolute path, or null
 * @param dns  grpc's {@code dns:///host:port}, or null
 */
record Target(String path, String dns) {

    static final String FORMS = "unix:///path/to/socket or tcp://host:port";

    /** Longer paths do not fit into Linux's sockaddr_un. */
    private static final int MAX_PATH = 107;

    /** @throws IllegalArgumentException if {@code target} has none of the {@link #FORMS} */
    static Target parse(String target) {
        if (target.startsWith("unix:")) {
            String path = target.substring("unix:".length());
            path = path.startsWith("//") ? path.substring(2) : path;
            if (!path.startsWith("/") || path.startsWith("//") || path.endsWith("/")) {
                throw new IllegalArgumentException("the socket's path must be absolute: " + FORMS);
            }
            if (path.getBytes(StandardCharsets.UTF_8).length > MAX_PATH) {
                throw new IllegalArgumentException("the socket path must be at most " + MAX_PATH + " bytes");
            }
            return new Target(path, null);
        }
        String dns = target.replaceFirst("^tcp://", "dns:///"); // gRPC's scheme for TCP targets is dns.
        if (dns.startsWith("dns:///")) {
            try {
                URI address = new URI("dns://" + dns.substring("dns:///".length())).parseServerAuthority();
                boolean hostAndPortOnly = address.getPath().isEmpty() && address.getQuery() == null
                        && address.getFragment() == null && address.getUserInfo() == null;
                if (hostAndPortOnly && address.getHost() != null && address.getPort() > 0
                        && address.getPort() < 1 << 16) {
                    return new Target(null, dns);
                }
            } catch (URISyntaxException e) {
                throw new IllegalArgumentException("invalid host or port; expected " + FORMS, e);
            }
            throw new IllegalArgumentException("invalid host or port; expected " + FORMS);
        }
        throw new IllegalArgumentException("expected " + FORMS);
    }

    boolean isUnix() {
        return path != null;
    }

    @Override
    public String toString() {
        return isUnix() ? "unix:" + path : dns;
    }
}
