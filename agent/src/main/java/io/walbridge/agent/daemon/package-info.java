// SPDX-License-Identifier: Apache-2.0

/** The agent's own calls to the daemon: the session, the reports and the status. Records go through the shim instead. */
package io.walbridge.agent.daemon;
