// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.broker.Broker;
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
 * Loads the configured RemoteWalStorageManager. The classes on the storage manager's class path take precedence over the
 * broker's, so that it can bring its own library versions. The JDK, Kafka and SLF4J always come from the broker.
 */
public final class StorageManagerLoader extends URLClassLoader {
    private static final Logger LOG = LoggerFactory.getLogger(StorageManagerLoader.class);

    /** The classes that the broker and the storage manager exchange, and so must share. */
    private static final List<String> SHARED_PREFIXES = List.of("java.", "org.apache.kafka.", "org.slf4j.");

    private StorageManagerLoader(URL[] urls, ClassLoader parent) {
        super(urls, parent);
    }

    /**
     * Creates the storage manager and configures it with its own properties, cluster.id, broker.id and broker.rack.
     *
     * @throws ConfigException if the class cannot be instantiated or rejects its configuration
     */
    public static RemoteWalStorageManager create(StorageConfig config, Broker broker) {
        RemoteWalStorageManager storage = instantiate(config);
        try {
            storage.configure(properties(config, broker));
        } catch (RuntimeException | Error e) {
            close(storage);
            throw e;
        }
        return storage;
    }

    /** Returns the configuration of the storage manager: its own properties, and the identity of the broker. */
    public static Map<String, Object> properties(StorageConfig config, Broker broker) {
        Map<String, Object> properties = config.storageManagerConfig();
        properties.put("cluster.id", broker.clusterId());
        properties.put("broker.id", broker.id());
        properties.put("broker.rack", broker.rack());
        return properties;
    }

    /** Closes a storage manager and its class loader. Failures are only logged. */
    public static void close(RemoteWalStorageManager storage) {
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

    /**
     * Checks that the storage manager's class exists, without running any of its code.
     *
     * @throws ConfigException if the class is missing, or is no RemoteWalStorageManager
     */
    public static void checkClass(StorageConfig config) {
        closeJars(load(config).getClassLoader());
    }

    private static RemoteWalStorageManager instantiate(StorageConfig config) {
        Class<? extends RemoteWalStorageManager> type = load(config);
        try {
            return type.getDeclaredConstructor().newInstance();
        } catch (ReflectiveOperationException | LinkageError e) {
            closeJars(type.getClassLoader());
            throw new ConfigException(StorageConfig.CLASS_NAME, type.getName(), "cannot be created: " + e);
        }
    }

    private static Class<? extends RemoteWalStorageManager> load(StorageConfig config) {
        String className = config.getString(StorageConfig.CLASS_NAME);
        String classPath = config.getString(StorageConfig.CLASS_PATH);
        ClassLoader parent = StorageManagerLoader.class.getClassLoader();
        ClassLoader loader = classPath.isBlank() ? parent : new StorageManagerLoader(urls(classPath), parent);
        try {
            return Class.forName(className, /* initialize= */ false, loader).asSubclass(RemoteWalStorageManager.class);
        } catch (ClassNotFoundException | ClassCastException | LinkageError e) {
            closeJars(loader);
            throw new ConfigException(StorageConfig.CLASS_NAME, className,
                    "cannot be loaded from the broker's class path or from " + StorageConfig.CLASS_PATH + ": " + e);
        }
    }

    @Override
    protected Class<?> loadClass(String name, boolean resolve) throws ClassNotFoundException {
        if (SHARED_PREFIXES.stream().anyMatch(name::startsWith)) {
            return super.loadClass(name, resolve);
        }
        synchronized (getClassLoadingLock(name)) {
            Class<?> loaded = findLoadedClass(name);
            if (loaded != null) {
                return loaded;
            }
            try {
                return findClass(name);
            } catch (ClassNotFoundException e) {
                return super.loadClass(name, resolve);
            }
        }
    }

    private static URL[] urls(String classPath) {
        return Arrays.stream(classPath.split(File.pathSeparator))
                .flatMap(StorageManagerLoader::expand)
                .map(StorageManagerLoader::url)
                .toArray(URL[]::new);
    }

    /** Returns the files of one element of a class path. A wildcard stands for all jars of its directory. */
    private static Stream<File> expand(String element) {
        if (!element.endsWith("/*")) {
            return Stream.of(new File(element));
        }
        File directory = new File(element.substring(0, element.length() - "/*".length()));
        File[] jars = directory.listFiles((parent, name) -> name.endsWith(".jar"));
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
