// SPDX-License-Identifier: Apache-2.0

/** Helpers for the agent's background threads: their creation, their loops, backoffs, and limits on repeated log messages. */
package io.walbridge.agent.worker;
