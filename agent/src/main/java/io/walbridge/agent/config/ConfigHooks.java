// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.config;

import io.walbridge.agent.hook.HookMismatchException;
import io.walbridge.agent.hook.HookResolver;

/** Checks the methods that {@link ConfigAdvice} instruments. Only the check command uses it, because no feature depends on them. */
public final class ConfigHooks extends HookResolver {
    /** @throws HookMismatchException naming the first hook that is not as expected */
    public ConfigHooks(ClassLoader loader) throws HookMismatchException {
        super(loader);
        requireWoven(ConfigAdvice.MODULE);
    }
}
