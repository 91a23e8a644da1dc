//go:build integration

package daemon_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/walbridge/walbridge/backends/file/filetest"
	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

func TestBrokerDiagnostics(t *testing.T) {
	t.Parallel()
	spans, yaml := startCollector(t)
	c := fixture.Start(t, testbed.Config{
		Zones: 1, ZonesDir: socketdir.New(t), Upload: "orders", DaemonYAML: yaml,
		Kafka: kafka.Config{Properties: map[string]string{"rwsm.config.trace.sample": "1"}},
	})
	d := c.Zones[0].Daemon
	require.NoError(t, c.CreateTopic(t.Context(), "orders", 1, nil))
	producer := c.Produce(t, load.SteadyConfig{Topic: "orders", Partitions: 1, Rate: 10})
	require.NoError(t, producer.AwaitAcks(t.Context(), 1))
	require.NoError(t, producer.Stop(t.Context()))
	require.NoError(t, upload.AwaitEnd(t.Context(), d, c.Admin(), []load.Partition{{Topic: "orders"}}))

	t.Run("doctor reports a healthy broker", func(t *testing.T) {
		jar, err := artifact.AgentJar()
		require.NoError(t, err)
		require.NotContains(t, doctorCommand(d).with("--agent", jar).await(t, 0, "backup active"), "warning  broker")
	})
	t.Run("trace starts in the shim", func(t *testing.T) {
		stopDaemon(t, d) // flushes the spans
		all := spans.Spans()
		// A frame is the child of its first upload. The other uploads only link to it.
		i := slices.IndexFunc(all, func(span *tracev1.Span) bool {
			return span.GetName() == uploadSpan && spans.ChildSpan(span.GetSpanId(), "combine.frame") != nil
		})
		require.GreaterOrEqual(t, i, 0, "no upload span with a frame in %v", all)
		require.NotEmpty(t, all[i].GetParentSpanId())
		for _, span := range all {
			require.NotEqual(t, span.GetSpanId(), all[i].GetParentSpanId(), "the daemon started the trace")
		}
		requireSpanPath(t, spans, all[i].GetSpanId(), "combine.frame", "zone.append")
	})
}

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
	status.await(t, 0, "broker 1 of cluster "+c.Cluster.ID, "connected for the relay")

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
