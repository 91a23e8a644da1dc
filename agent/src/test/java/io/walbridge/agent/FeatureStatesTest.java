// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.walbridge.agent.backup.BackupConfig;
import io.walbridge.agent.upload.StorageConfig;
import io.walbridge.proto.v1.FeatureStatus.State;
import org.junit.jupiter.api.Test;

import java.util.Map;

class FeatureStatesTest {
    @Test
    void onlyTheDaemonBacksUpGroups() {
        assertEquals(State.STATE_RUNNING, groupBackup(Map.of(BackupConfig.TOPICS, "orders")));
        assertEquals(State.STATE_OFF, groupBackup(Map.of(BackupConfig.TOPICS, "orders", StorageConfig.CLASS_NAME, "com.example.Storage")));
    }

    private static State groupBackup(Map<String, String> properties) {
        return new FeatureStates().describe(properties).get(Feature.GROUP_BACKUP.ordinal()).getState();
    }
}
