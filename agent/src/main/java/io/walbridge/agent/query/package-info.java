// SPDX-License-Identifier: Apache-2.0
/**
 * Responds to the queries of {@code walbridge savings}, {@code exporter} and {@code status --cluster}.
 *
 * <p>A query is a DescribeCluster request with the agent's tagged field, so it uses the broker's own listeners, authentication
 * and ACLs. This package belongs to no feature and needs very few hooks. It can therefore still report why a feature is off,
 * even if that feature is the accounting.
 */
package io.walbridge.agent.query;
