// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.check;

import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.net.JarURLConnection;
import java.net.MalformedURLException;
import java.net.URL;
import java.net.URLClassLoader;
import java.net.URLConnection;
import java.nio.file.Path;
import java.security.CodeSigner;
import java.security.CodeSource;
import java.util.ArrayList;
import java.util.List;

/**
 * Imitates the class loader of a broker with the agent: it has Kafka's jars followed by the agent's, and instruments Kafka's
 * classes when it loads them. Resolving the hooks alone would miss advice that no longer fits its method.
 */
final class WeavingClassLoader extends URLClassLoader {
    private static final String SHARED_PACKAGE = WeavingClassLoader.class.getPackageName() + ".";

    /** Null until {@link #inspect} has created it. */
    private Inspector inspector;

    WeavingClassLoader(List<Path> kafkaJars) throws MalformedURLException {
        super(classPath(kafkaJars), ClassLoader.getPlatformClassLoader());
    }

    private static URL[] classPath(List<Path> kafkaJars) throws MalformedURLException {
        List<URL> urls = new ArrayList<>();
        for (Path jar : kafkaJars) {
            urls.add(jar.toUri().toURL());
        }
        for (String agentJar : System.getProperty("java.class.path").split(File.pathSeparator)) {
            urls.add(Path.of(agentJar).toUri().toURL());
        }
        return urls.toArray(URL[]::new);
    }

    /** Runs the {@link Inspector} in this loader. */
    Report inspect() throws ReflectiveOperationException {
        inspector = loadClass(Inspector.IMPLEMENTATION).asSubclass(Inspector.class).getConstructor().newInstance();
        return inspector.inspect();
    }

    @Override
    protected Class<?> findClass(String name) throws ClassNotFoundException {
        if (name.startsWith(SHARED_PACKAGE)) {
            return WeavingClassLoader.class.getClassLoader().loadClass(name);
        }
        boolean isKafkaClass = name.startsWith("kafka.") || name.startsWith("org.apache.kafka.");
        if (!isKafkaClass || inspector == null) {
            return super.findClass(name);
        }
        URL resource = findResource(name.replace('.', '/') + ".class");
        if (resource == null) {
            throw new ClassNotFoundException(name);
        }
        try {
            return defineWovenClass(name, resource.openConnection());
        } catch (IOException e) {
            throw new ClassNotFoundException(name, e);
        }
    }

    private Class<?> defineWovenClass(String name, URLConnection classFile) throws IOException {
        byte[] woven;
        try (InputStream stock = classFile.getInputStream()) {
            woven = inspector.weave(name, stock.readAllBytes());
        }
        // The agent compares the jars of two classes, to detect a Kafka that has its own KIP-1176 classes.
        URL location = classFile instanceof JarURLConnection entry ? entry.getJarFileURL() : classFile.getURL();
        return defineClass(name, woven, 0, woven.length, new CodeSource(location, (CodeSigner[]) null));
    }
}
