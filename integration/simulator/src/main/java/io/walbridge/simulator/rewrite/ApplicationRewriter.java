// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.rewrite;

import org.objectweb.asm.ClassVisitor;
import org.objectweb.asm.MethodVisitor;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.Type;

import java.util.Map;

/** Rewrites a class of Kafka, of its libraries or of the agent, so that it blocks only through the scheduler. */
final class ApplicationRewriter extends ClassVisitor {
    /** The void methods that start with these names are emptied. */
    private static final Map<String, String> EMPTIED_METHODS = Map.of(
            // These only feed metrics that nothing reads.
            "com/yammer/metrics/core/Histogram", "update",
            "com/yammer/metrics/core/Meter", "mark",
            "com/yammer/metrics/reporting/JmxReporter", "start",
            "org/apache/kafka/server/metrics/FilteringJmxReporter", "updatePredicate",
            "org/apache/kafka/common/network/Selector$SelectorMetrics", "record",
            "org/apache/kafka/clients/consumer/internals/FetchMetricsManager", "record",
            "org/apache/kafka/clients/producer/internals/Sender$SenderMetrics", "updateProduceRequestMetrics");

    private String type;

    ApplicationRewriter(ClassVisitor next) {
        super(Opcodes.ASM9, next);
    }

    @Override
    public void visit(int version, int access, String name, String signature, String superName, String[] interfaces) {
        type = name;
        super.visit(version, access, name, signature, superName, interfaces);
    }

    @Override
    public MethodVisitor visitMethod(int access, String name, String descriptor, String signature, String[] exceptions) {
        MethodVisitor next = super.visitMethod(access & ~Opcodes.ACC_SYNCHRONIZED, name, descriptor, signature, exceptions);
        String emptiedPrefix = EMPTIED_METHODS.get(type);
        if (emptiedPrefix != null && name.startsWith(emptiedPrefix) && descriptor.endsWith(")V")) {
            next.visitCode();
            next.visitInsn(Opcodes.RETURN);
            next.visitMaxs(0, Type.getArgumentsAndReturnSizes(descriptor) >> 2);
            next.visitEnd();
            return null;
        }
        return new MethodRewriter(next, type, access, name, descriptor);
    }
}
