// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.broker.Broker;
import io.walbridge.agent.durable.AckEvents;
import io.walbridge.shim.GrpcRemoteWalStorageManager;
import org.apache.kafka.common.config.ConfigException;
import org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.io.File;
import java.io.IOException;
import java.net.MalformedURLException;
import java.net.URL;
import java.net.URLClassLoader;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;

/**
 * Loads the configured RemoteWalStorageManager. Loading is child-first, so that it can bring its own library versions,
 * except for the JDK, Kafka and SLF4J.
 */
final class StorageManagerLoader extends URLClassLoader {
    private static final Logger LOG = LoggerFactory.getLogger(StorageManagerLoader.class);

    private static final List<String> SHARED = List.of("java.", "org.apache.kafka.", "org.slf4j.");

    private StorageManagerLoader(URL[] urls, ClassLoader parent) {
        super(urls, parent);
    }

    /**
     * Creates the storage manager and configures it with its own properties, cluster.id, broker.id and broker.rack.
     *
     * @throws ConfigException if the class cannot be instantiated or rejects its configuration
     */
    static RemoteWalStorageManager create(StorageConfig config, Broker broker) {
        RemoteWalStorageManager storage = create(config.getString(StorageConfig.CLASS_NAME),
                config.getString(StorageConfig.CLASS_PATH), StorageManagerLoader.class.getClassLoader());
        try {
            storage.configure(properties(config, broker));
            if (broker.hasDurableAcks() && !(storage instanceof GrpcRemoteWalStorageManager)) {
                throw new ConfigException(StorageConfig.CLASS_NAME, storage.getClass().getName(),
                        "cannot recover logs, which " + AckEvents.ENABLE
                                + "=true requires; use the built-in storage manager");
            }
        } catch (RuntimeException | Error e) {
            close(storage);
            throw e;
        }
        return storage;
    }

    static Map<String, Object> properties(StorageConfig config, Broker broker) {
        Map<String, Object> properties = config.storageManagerConfig();
        properties.put("cluster.id", broker.clusterId());
        properties.put("broker.id", broker.id());
        properties.put("broker.rack", broker.rack());
        return properties;
    }

    /** Closes a storage manager and its class loader. */
    static void close(RemoteWalStorageManager storage) {
        try {
            storage.close();
        } catch (IOException | RuntimeException | Error e) {
            LOG.warn("Cannot close {}", storage.getClass().getName(), e);
        } finally {
            closeJars(storage.getClass().getClassLoader());
        }
    }

    private static void closeJars(ClassLoader loader) {
        if (loader instanceof StorageManagerLoader own) {
            try {
                own.close();
            } catch (IOException e) {
                LOG.warn("Cannot close the class path of a storage manager", e);
            }
        }
    }

    private static RemoteWalStorageManager create(String className, String classPath, ClassLoader parent) {
        ClassLoader loader = classPath.isBlank() ? parent : new StorageManagerLoader(urls(classPath), parent);
        try {
            return Class.forName(className, true, loader).asSubclass(RemoteWalStorageManager.class)
                    .getDeclaredConstructor().newInstance();
        } catch (ReflectiveOperationException | ClassCastException | LinkageError e) {
            closeJars(loader);
            throw new ConfigException(StorageConfig.CLASS_NAME, className, "cannot be created: " + e);
        }
    }

    @Override
    protected Class<?> loadClass(String name, boolean resolve) throws ClassNotFoundException {
        if (SHARED.stream().anyMatch(name::startsWith)) {
            return super.loadClass(name, resolve);
        }
        synchronized (getClassLoadingLock(name)) {
            Class<?> loaded = findLoadedClass(name);
            try {
                return loaded != null ? loaded : findClass(name);
            } catch (ClassNotFoundException e) {
                return super.loadClass(name, resolve);
            }
        }
    }

    private static URL[] urls(String classPath) {
        return Arrays.stream(classPath.split(File.pathSeparator)).flatMap(StorageManagerLoader::files)
                .map(StorageManagerLoader::url).toArray(URL[]::new);
    }

    private static Stream<File> files(String element) {
        if (!element.endsWith("/*")) {
            return Stream.of(new File(element));
        }
        File[] jars = new File(element.substring(0, element.length() - 2))
                .listFiles((directory, name) -> name.endsWith(".jar"));
        return jars == null ? Stream.empty() : Arrays.stream(jars);
    }

    private static URL url(File file) {
        try {
            return file.toURI().toURL();
        } catch (MalformedURLException e) {
            throw new ConfigException(StorageConfig.CLASS_PATH, file, e.getMessage());
        }
    }
}
