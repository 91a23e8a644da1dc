// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.shim.GrpcRemoteWalStorageManager;
import io.walbridge.shim.GrpcRemoteWalStorageManagerConfig;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.Importance;
import org.apache.kafka.common.config.ConfigDef.Type;
import org.apache.kafka.common.config.ConfigException;

import java.util.Map;

/** The broker properties of KIP-1176 that name the storage manager. The relay and the backup share them. */
public final class StorageConfig extends AbstractConfig {
    public static final String DEFAULT_IMPL_PREFIX = "rwsm.config.";
    public static final String CLASS_NAME = "remote.log.wal.storage.manager.class.name";
    static final String CLASS_PATH = "remote.log.wal.storage.manager.class.path";
    static final String IMPL_PREFIX = "remote.log.wal.storage.manager.impl.prefix";

    public static final ConfigDef DEFINITION = new ConfigDef()
            .define(CLASS_NAME, Type.STRING, "io.walbridge.shim.GrpcRemoteWalStorageManager",
                    new ConfigDef.NonEmptyString(), Importance.MEDIUM, "The RemoteWalStorageManager implementation.")
            .define(CLASS_PATH, Type.STRING, "", Importance.MEDIUM,
                    "The class path of the storage manager: jars, directories and wildcards, as for `java -cp`. Leave "
                            + "it empty if the class is in the agent's jar or on the broker's class path.")
            .define(IMPL_PREFIX, Type.STRING, DEFAULT_IMPL_PREFIX, new ConfigDef.NonEmptyString(), Importance.MEDIUM,
                    "Properties with this prefix are passed to the storage manager, with the prefix removed.");

    /**
     * @param broker the broker's properties
     * @throws ConfigException if a value is invalid
     */
    public StorageConfig(Map<String, ?> broker) {
        super(DEFINITION, broker, false);
    }

    /** Returns the prefix of the storage manager's own properties. */
    public String implPrefix() {
        return getString(IMPL_PREFIX);
    }

    /** Whether the storage manager is the built-in shim, which connects to the daemon. */
    public boolean usesDaemon() {
        return getString(CLASS_NAME).equals(GrpcRemoteWalStorageManager.class.getName());
    }

    /** Returns the storage manager's own properties, without their prefix. */
    public Map<String, Object> storageManagerConfig() {
        Map<String, Object> properties = originalsWithPrefix(implPrefix());
        Object daemonUser = originals().get(GrpcRemoteWalStorageManagerConfig.BROKER_DAEMON_USER);
        if (usesDaemon() && daemonUser != null) {
            properties.put(GrpcRemoteWalStorageManagerConfig.DAEMON_USER, daemonUser);
        }
        return properties;
    }
}
