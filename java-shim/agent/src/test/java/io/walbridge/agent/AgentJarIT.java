// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;

import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.jar.JarFile;

class AgentJarIT {
    static final Path JAR = Path.of("target", "walbridge-agent.jar");

    /** A broker that starts during a build must never see the unshaded jar under the final name. */
    @Test
    void plainJarHasASeparateName() throws IOException {
        Path plain = Path.of("target", "walbridge-agent-plain.jar");
        try (JarFile jar = new JarFile(plain.toFile()); JarFile whole = new JarFile(JAR.toFile())) {
            assertTrue(jar.stream().allMatch(entry -> whole.getEntry(entry.getName()) != null
                    || entry.isDirectory() || entry.getName().startsWith("META-INF/")));
            assertTrue(whole.size() > 2 * jar.size());
        }
    }

    /** KAFKA_OPTS also applies to Kafka's tools, where the agent must load no further classes. */
    @Test
    void isInactiveOutsideBrokers() throws Exception {
        Process java = new ProcessBuilder(Path.of(System.getProperty("java.home"), "bin", "java").toString(),
                "-javaagent:" + JAR.toAbsolutePath(), "-Xlog:class+load:stdout:tags", "-version")
                .redirectErrorStream(true).start();
        String output = new String(java.getInputStream().readAllBytes());
        assertTrue(java.waitFor(30, TimeUnit.SECONDS));
        assertEquals(0, java.exitValue(), output);
        assertEquals(List.of("io.walbridge.agent.Agent"), output.lines().map(String::strip)
                .filter(line -> line.contains("io.walbridge"))
                .map(line -> line.replaceFirst(".*(io\\.walbridge[\\w.$]*).*", "$1")).distinct().toList());
    }
}
