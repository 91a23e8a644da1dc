// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.hook.StockKafka;
import io.walbridge.shim.WalClient;
import net.bytebuddy.description.ByteCodeElement;
import net.bytebuddy.description.type.TypeDescription;
import net.bytebuddy.dynamic.ClassFileLocator;
import net.bytebuddy.jar.asm.ClassReader;
import net.bytebuddy.pool.TypePool;
import org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager;
import org.junit.jupiter.api.Test;

import java.nio.file.FileSystem;
import java.nio.file.FileSystems;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.stream.Stream;

/** The code is compiled against one Kafka version, but the members that it uses directly must exist in all of them. */
class LinkageTest {
    /** The constant pool tags of field, method and interface method references (JVM Specification, §4.4). */
    private static final Set<Integer> MEMBER_TAGS = Set.of(9, 10, 11);

    private record Member(String owner, String name, String descriptor) {}

    @Test
    void everyVersionHasTheMembersThatTheCodeUses() throws Exception {
        Set<Member> used = new HashSet<>();
        for (Class<?> module : List.of(Feature.class, WalClient.class, RemoteWalStorageManager.class)) {
            Path location = Path.of(module.getProtectionDomain().getCodeSource().getLocation().toURI());
            try (FileSystem jar = Files.isDirectory(location) ? null : FileSystems.newFileSystem(location);
                    Stream<Path> files = Files.walk(jar == null ? location : jar.getPath("/"))) {
                for (Path file : files.filter(file -> file.toString().endsWith(".class")).toList()) {
                    addKafkaMembers(new ClassReader(Files.readAllBytes(file)), used);
                }
            }
        }
        assertTrue(used.stream().anyMatch(member -> member.owner.endsWith(".FetchRequest")), used.toString());
        for (StockKafka kafka : StockKafka.underTest()) {
            try (var loader = kafka.loader()) {
                TypePool pool = TypePool.Default.of(ClassFileLocator.ForClassLoader.of(loader));
                assertEquals(List.of(), used.stream().filter(member -> !pool.describe(member.owner).isResolved()
                        || !has(pool.describe(member.owner).resolve(), member)).toList(), kafka.version());
            }
        }
    }

    private static void addKafkaMembers(ClassReader reader, Set<Member> members) {
        char[] buffer = new char[reader.getMaxStringLength()];
        for (int i = 1; i < reader.getItemCount(); i++) {
            int item = reader.getItem(i); // Zero for the second half of a long or double.
            if (item > 0 && MEMBER_TAGS.contains(reader.readByte(item - 1))) {
                String owner = reader.readClass(item, buffer).replace('/', '.');
                int signature = reader.getItem(reader.readUnsignedShort(item + 2));
                if (owner.startsWith("org.apache.kafka.") && !owner.contains(".RemoteWal")) {
                    members.add(new Member(owner, reader.readUTF8(signature, buffer),
                            reader.readUTF8(signature + 2, buffer)));
                }
            }
        }
    }

    private static boolean has(TypeDescription type, Member member) {
        return Stream.<ByteCodeElement>concat(type.getDeclaredMethods().stream(), type.getDeclaredFields().stream())
                .anyMatch(m -> m.getInternalName().equals(member.name) && m.getDescriptor().equals(member.descriptor))
                || Stream.concat(Stream.ofNullable(type.getSuperClass()), type.getInterfaces().stream())
                        .anyMatch(parent -> !member.name.equals("<init>") && has(parent.asErasure(), member));
    }
}
