// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.sync;

import static io.walbridge.agent.hook.KafkaNames.INCREMENT_HIGH_WATERMARK;

import io.walbridge.agent.hook.HookModule;
import io.walbridge.agent.hook.WovenMethod;
import net.bytebuddy.asm.Advice;
import net.bytebuddy.implementation.bytecode.assign.Assigner;

import java.util.List;

/** The advice of the synchronous backup. */
public final class SyncAdvice {
    public static final HookModule MODULE = new HookModule("the synchronous backup", "io.walbridge.agent.sync.SyncEvents", List.of(
            new WovenMethod(INCREMENT_HIGH_WATERMARK, RaisingHighWatermark.class)));

    private SyncAdvice() {}

    /** Caps the argument of UnifiedLog.maybeIncrementHighWatermark, with which a leader commits records. Followers do not call it. */
    static final class RaisingHighWatermark {
        @Advice.OnMethodEnter(suppress = Throwable.class)
        static void enter(@Advice.This Object log,
                          @Advice.Argument(value = 0, readOnly = false, typing = Assigner.Typing.DYNAMIC) Object offset) {
            offset = SyncEvents.capHighWatermark(log, offset);
        }
    }
}
