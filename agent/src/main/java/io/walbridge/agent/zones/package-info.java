// SPDX-License-Identifier: Apache-2.0

/**
 * Places brokers and clients in availability zones.
 *
 * <p>The replica selector uses the zones to choose a consumer's replica, the traffic accounting to tell cross-AZ traffic from
 * local traffic, and the relay to find the followers in other zones. {@link io.walbridge.agent.zones.Zones} holds the
 * operator's dynamic settings, and translates a rack or an IP address to a zone. {@code Subnets} matches the addresses.
 *
 * <p>The package has no thread of its own. The broker's metadata thread updates the settings. Request handlers, and the
 * threads of the features, read them without a lock.
 */
package io.walbridge.agent.zones;
