//go:build integration && release

package compat_test

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/process"
)

// TestZooKeeperMode checks that the agent logs one line, and that the broker starts.
func TestZooKeeperMode(t *testing.T) {
	libs, err := artifact.KafkaLibs(kafka.Versions()[0])
	require.NoError(t, err)
	java, err := kafka.Java(kafka.Versions()[0])
	require.NoError(t, err)
	ports, err := process.FreePorts(2)
	require.NoError(t, err)
	dir := t.TempDir()
	logging, err := filepath.Abs("../harness/kafka/log4j.properties")
	require.NoError(t, err)
	start := func(name string, args ...string) (log string) {
		log = filepath.Join(dir, name+".log")
		p, err := process.Start(process.Spec{Name: name, Path: java, Log: log, Args: append([]string{"-Xmx256m",
			"-XX:TieredStopAtLevel=1", "-Dlog4j.configuration=file:" + logging, "-cp", filepath.Join(libs, "*")}, args...)})
		require.NoError(t, err)
		t.Cleanup(p.Kill)
		return log
	}
	start("zookeeper", "-Dzookeeper.admin.enableServer=false", "org.apache.zookeeper.server.ZooKeeperServerMain",
		fixture.TempFile(t, fmt.Sprintf("dataDir=%s/zookeeper\nclientPortAddress=127.0.0.1\nclientPort=%d", dir, ports[0])))
	log := start("broker", agentOption(t), "kafka.Kafka", fixture.TempFile(t, fmt.Sprintf(
		"broker.id=1\nlog.dirs=%s/logs\nzookeeper.connect=127.0.0.1:%d\nlisteners=PLAINTEXT://127.0.0.1:%d\n"+
			"log.cleaner.enable=false\nremote.log.wal.storage.system.enable=true", dir, ports[0], ports[1])))
	fixture.Eventually(t, "the broker has started", func(context.Context) error {
		output := fixture.ReadFile(t, log)
		isStarted := strings.Contains(output, "[KafkaServer id=1] started") && agentLine.MatchString(output)
		return fixture.ErrorUnless(isStarted, "log:\n%s", output)
	})
	lines := agentLine.FindAllString(fixture.ReadFile(t, log), -1)
	require.Len(t, lines, 2)
	require.Contains(t, lines[1], "Walbridge is disabled: the broker runs in ZooKeeper mode")
}
