//go:build integration && release

package daemon_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/file/filetest"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

// With walbridge.daemon.command, as used on Strimzi, the daemon is a child process of the broker. It gets its
// identity from the agent.
func TestAgentSupervisesDaemon(t *testing.T) {
	t.Parallel()
	dir := socketdir.New(t)
	socket := filepath.Join(dir, "w.sock")
	config := writeFile(t, filepath.Join(dir, "walbridge.yaml"), fmt.Sprintf(`listen: unix://%s
zones: [{name: zone-a, url: "file://%s"}, {name: zone-b, url: "file://%s"}]
`, socket, filetest.Dir(t), filetest.Dir(t)))
	agent, err := upload.AgentOption()
	require.NoError(t, err)
	brokers := kafka.Config{Options: []string{agent}, Properties: map[string]string{
		"walbridge.daemon.command":             daemonBinary(t) + " serve --config " + config,
		"remote.log.wal.storage.system.enable": "true",
		"rwsm.config.target":                   "unix://" + socket,
	}}
	c := fixture.Start(t, testbed.Config{Dir: dir, Zones: 1, Stock: true, Kafka: brokers})
	broker, status := c.Zones[0].Broker.PID(), statusCommand("unix://"+socket)
	status.await(t, 0, "broker 1 of cluster "+c.Cluster.ID)

	killed := onlyChild(t, broker)
	require.NoError(t, syscall.Kill(killed, syscall.SIGKILL))
	status.await(t, 0, "broker 1")
	require.NotEqual(t, killed, onlyChild(t, broker))

	// Broker.Kill would signal the whole process group, including the daemon.
	require.NoError(t, syscall.Kill(broker, syscall.SIGKILL))
	require.Eventually(t, func() bool {
		_, err := os.Stat(socket)
		return errors.Is(err, fs.ErrNotExist)
	}, time.Minute, 10*time.Millisecond, "the orphaned daemon did not shut down")
}

func onlyChild(t *testing.T, pid int) int {
	t.Helper()
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	require.NoError(t, err)
	var children []string
	for _, thread := range threads {
		list, _ := os.ReadFile(thread) // The thread may have exited.
		children = append(children, strings.Fields(string(list))...)
	}
	require.Len(t, children, 1)
	child, err := strconv.Atoi(children[0])
	require.NoError(t, err)
	return child
}
