// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.hook;

import net.bytebuddy.description.field.FieldDescription;
import net.bytebuddy.description.method.MethodDescription;
import net.bytebuddy.description.type.TypeDescription;
import net.bytebuddy.dynamic.ClassFileLocator;
import net.bytebuddy.jar.asm.ClassReader;
import net.bytebuddy.pool.TypePool;

import java.io.IOException;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/**
 * Checks the members of Kafka that the agent's code uses directly, such as the accessors of a FetchRequest.
 *
 * <p>The agent is compiled against one version of kafka-clients, whose request classes are not a stable API. The JVM links
 * such a member only when it is first used, and the advice would then suppress the error. On an untested version, the
 * accounting could therefore miss traffic without any sign. This class finds the error in advance, and loads no class.
 */
public final class Linkage {
    // The tags of the entries in a class file's constant pool (JVM Specification, section 4.4).
    private static final int CLASS_TAG = 7;
    private static final int FIELD_TAG = 9;
    private static final int METHOD_TAG = 10;
    private static final int INTERFACE_METHOD_TAG = 11;

    /** The classes of KIP-1176, which are in a package of Kafka but in the agent's jar. */
    private static final String KIP_CLASSES = "org.apache.kafka.server.log.remote.storage.RemoteWal";

    private final ClassFileLocator agentClasses = ClassFileLocator.ForClassLoader.of(Linkage.class.getClassLoader());
    private final TypePool kafkaTypes;

    /** A field or a method, with the JVM's descriptor of its type. */
    private record Member(String owner, String name, String descriptor) {}

    /** The classes and the members that one class file refers to. */
    private record References(List<String> classes, List<Member> members) {}

    public Linkage(ClassLoader kafkaLoader) {
        kafkaTypes = TypePool.Default.WithLazyResolution.of(ClassFileLocator.ForClassLoader.of(kafkaLoader));
    }

    /**
     * Checks a class of the agent, and every class of the agent that it refers to, directly or indirectly.
     *
     * @param skippedPackages the packages whose classes are neither checked nor followed
     * @throws HookMismatchException naming the first member that Kafka lacks
     */
    public void check(Class<?> entryClass, Set<String> skippedPackages) throws HookMismatchException {
        Set<String> seen = new HashSet<>(Set.of(entryClass.getName()));
        Deque<String> unchecked = new ArrayDeque<>(seen);
        while (!unchecked.isEmpty()) {
            String className = unchecked.remove();
            References references = readReferences(className);
            for (Member member : references.members) {
                checkMember(member, className);
            }
            for (String referenced : references.classes) {
                if (isAgentClass(referenced) && !skippedPackages.contains(packageOf(referenced)) && seen.add(referenced)) {
                    unchecked.add(referenced);
                }
            }
        }
    }

    private static boolean isAgentClass(String name) {
        return name.startsWith("io.walbridge.agent.") || name.startsWith("io.walbridge.shim.") || name.startsWith(KIP_CLASSES);
    }

    private static String packageOf(String className) {
        return className.substring(0, className.lastIndexOf('.'));
    }

    private References readReferences(String className) throws HookMismatchException {
        ClassReader reader;
        try {
            reader = new ClassReader(agentClasses.locate(className).resolve());
        } catch (IOException | IllegalStateException e) {
            throw new HookMismatchException("class " + className, e);
        }
        References references = new References(new ArrayList<>(), new ArrayList<>());
        char[] buffer = new char[reader.getMaxStringLength()];
        for (int index = 1; index < reader.getItemCount(); index++) {
            int offset = reader.getItem(index);
            if (offset == 0) {
                continue; // A long or a double takes two indexes, and this is the second.
            }
            int tag = reader.readByte(offset - 1);
            if (tag == CLASS_TAG) {
                references.classes.add(reader.readUTF8(offset, buffer).replace('/', '.'));
            } else if (tag == FIELD_TAG || tag == METHOD_TAG || tag == INTERFACE_METHOD_TAG) {
                references.members.add(readMember(reader, offset, buffer));
            }
        }
        return references;
    }

    /** Reads an entry of two 2-byte indexes: of the class, and of another entry with the indexes of the name and the descriptor. */
    private static Member readMember(ClassReader reader, int offset, char[] buffer) {
        String owner = reader.readClass(offset, buffer).replace('/', '.');
        int nameAndType = reader.getItem(reader.readUnsignedShort(offset + 2));
        return new Member(owner, reader.readUTF8(nameAndType, buffer), reader.readUTF8(nameAndType + 2, buffer));
    }

    private void checkMember(Member member, String user) throws HookMismatchException {
        if (!member.owner.startsWith("org.apache.kafka.") || isAgentClass(member.owner)) {
            return;
        }
        TypePool.Resolution owner = kafkaTypes.describe(member.owner);
        if (!owner.isResolved() || !hasMember(owner.resolve(), member)) {
            throw new HookMismatchException(member.owner + "." + member.name,
                    new LinkageError(user + " uses it with the descriptor " + member.descriptor));
        }
    }

    /** Whether a type declares or inherits the member. */
    private static boolean hasMember(TypeDescription type, Member member) {
        if (declaresMember(type, member)) {
            return true;
        }
        if (member.name.equals(MethodDescription.CONSTRUCTOR_INTERNAL_NAME)) {
            return false; // A constructor is not inherited.
        }
        List<TypeDescription> parents = new ArrayList<>(type.getInterfaces().asErasures());
        if (type.getSuperClass() != null) {
            parents.add(type.getSuperClass().asErasure());
        }
        return parents.stream().anyMatch(parent -> hasMember(parent, member));
    }

    private static boolean declaresMember(TypeDescription type, Member member) {
        for (MethodDescription method : type.getDeclaredMethods()) {
            if (method.getInternalName().equals(member.name) && method.getDescriptor().equals(member.descriptor)) {
                return true;
            }
        }
        for (FieldDescription field : type.getDeclaredFields()) {
            if (field.getName().equals(member.name) && field.getDescriptor().equals(member.descriptor)) {
                return true;
            }
        }
        return false;
    }
}
