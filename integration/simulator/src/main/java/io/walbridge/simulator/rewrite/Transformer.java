// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.rewrite;

import io.walbridge.simulator.runtime.Threads;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.ClassVisitor;
import org.objectweb.asm.ClassWriter;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.commons.ClassRemapper;
import org.objectweb.asm.commons.SimpleRemapper;

import java.io.IOException;
import java.io.InputStream;
import java.lang.instrument.ClassFileTransformer;
import java.security.ProtectionDomain;
import java.util.List;
import java.util.Map;

/** Selects the classes to rewrite. Kafka's classes first pass through Walbridge's own transformer, as on a broker. */
final class Transformer implements ClassFileTransformer {
    static final String AGENT_PACKAGE = "io/walbridge/agent/";

    private static final String STORAGE_MANAGER = "io/walbridge/shim/GrpcRemoteWalStorageManager";
    private static final List<String> JDK_CLASSES = List.of("java/lang/Thread", "java/lang/invoke/MethodType", "java/util/Random",
            "java/security/SecureRandom");
    /** Libraries that neither block nor read a clock are left out, which saves time. */
    private static final List<String> PACKAGES = List.of("kafka/", "org/apache/kafka/", AGENT_PACKAGE, "com/yammer/",
            "com/github/benmanes/", "scala/concurrent/", "scala/util/", STORAGE_MANAGER);
    /** The agent talks to the simulated daemon through classes with the same methods as the real ones. */
    private static final Map<String, String> DAEMON_CLIENTS = Map.of(
            "io/walbridge/agent/daemon/DaemonClient", "io/walbridge/simulator/storage/DaemonClient",
            STORAGE_MANAGER, "io/walbridge/simulator/storage/DaemonStorageManager");
    /** The backup uses the real storage manager, with another connection. */
    private static final Map<String, String> BACKUP_CLIENT =
            Map.of("io/walbridge/shim/WalClient", "io/walbridge/simulator/storage/BackupClient");

    private final NodeStatics statics;
    private ClassFileTransformer walbridge;

    Transformer(NodeStatics statics) {
        this.statics = statics;
    }

    void weaveWith(ClassFileTransformer agent) {
        walbridge = agent;
    }

    /** Loads the classes that a transformation needs, before any of them can trigger one. */
    void warmUp() throws IOException {
        try (InputStream thread = Thread.class.getResourceAsStream("Thread.class")) {
            transform(null, "java/lang/Thread", null, null, thread.readAllBytes());
        }
        isRewritten("");
    }

    static boolean isRewrittenJdkClass(String name) {
        boolean canBlock = name.startsWith("java/util/concurrent/") && !name.contains("HashMap") && !name.contains("/atomic/");
        return canBlock || JDK_CLASSES.contains(name);
    }

    private static boolean isRewritten(String name) {
        for (String prefix : PACKAGES) {
            if (name.startsWith(prefix)) {
                return true;
            }
        }
        return false;
    }

    /** The JVM also calls it for the classes that implement lambdas, so it must not use any. */
    @Override
    public byte[] transform(ClassLoader loader, String name, Class<?> redefined, ProtectionDomain domain, byte[] classFile) {
        if (name == null || !(loader == null ? isRewrittenJdkClass(name) : isRewritten(name))) {
            return null;
        }
        Threads.beginLoading();
        try {
            if (loader == null) {
                return rewriteJdkClass(classFile);
            }
            byte[] woven = walbridge == null ? null : walbridge.transform(loader, name, redefined, domain, classFile);
            return rewrite(name, woven == null ? classFile : woven);
        } catch (Exception | Error e) {
            // The JVM would ignore the exception, and load a class that escapes the simulation.
            e.printStackTrace();
            Runtime.getRuntime().halt(2);
            return null;
        } finally {
            Threads.endLoading();
        }
    }

    private static byte[] rewriteJdkClass(byte[] classFile) {
        ClassReader reader = new ClassReader(classFile);
        ClassWriter writer = new ClassWriter(reader, 0);
        reader.accept(new JdkRewriter(writer), 0);
        return writer.toByteArray();
    }

    /** Drops the stack map frames instead of recomputing them, so the JVM must run without the bytecode verifier. */
    private byte[] rewrite(String name, byte[] classFile) {
        ClassReader reader = new ClassReader(classFile);
        ClassWriter writer = new ClassWriter(reader, 0);
        ClassVisitor visitor = new ApplicationRewriter(writer);
        if (name.startsWith(AGENT_PACKAGE)) {
            visitor = new ClassRemapper(statics.newRewriter(visitor), new SimpleRemapper(Opcodes.ASM9, DAEMON_CLIENTS));
        } else if (name.equals(STORAGE_MANAGER)) {
            visitor = new ClassRemapper(visitor, new SimpleRemapper(Opcodes.ASM9, BACKUP_CLIENT));
        }
        reader.accept(visitor, ClassReader.SKIP_FRAMES);
        return writer.toByteArray();
    }
}
