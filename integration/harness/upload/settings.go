// Package upload configures the agent's backup, waits for it, and compares it with the broker's logs.
package upload

import (
	"github.com/walbridge/walbridge/integration/harness/artifact"
)

// Settings returns broker properties that upload the topics, a list of regular expressions, to the daemon at target.
func Settings(target, topics string) map[string]string {
	return map[string]string{
		"remote.log.wal.storage.manager.class.name": "io.walbridge.shim.GrpcRemoteWalStorageManager",
		"rwsm.config.target":                        target,
		"walbridge.backup.topics":                   topics,
	}
}

// AgentOption returns the JVM option that loads the agent.
func AgentOption() (string, error) {
	jar, err := artifact.AgentJar()
	return "-javaagent:" + jar, err
}
