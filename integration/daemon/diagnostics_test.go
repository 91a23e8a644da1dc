//go:build integration

package daemon_test

import (
	"context"
	"encoding/json"
	"os"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends/file"
	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/internal/feature"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/rpc"
	"github.com/walbridge/walbridge/server/rpc/agenttest"
)

func TestStatus(t *testing.T) {
	t.Parallel()
	d := startDaemon(t, "combine: {max_frames_per_object: 1}\n")
	status := statusCommand(d.Target())
	status.expect(t, 1, "DEGRADED: no agent is connected")
	connectAgent(t, d)
	t.Run("text", func(t *testing.T) {
		require.NotContains(t, status.expect(t, 0, "3 of 3 are available"), "the backup needs", "the backup is not in use")
	})
	t.Run("JSON", func(t *testing.T) {
		var report struct {
			Healthy bool
			Zones   []struct{ Name, State string }
		}
		require.NoError(t, json.Unmarshal([]byte(status.with("--output", "json").expect(t, 0)), &report))
		require.True(t, report.Healthy)
		require.Len(t, report.Zones, 3)
	})
	t.Run("bucket lost and replaced", func(t *testing.T) {
		startUploads(t, d)
		status.await(t, 0, "pool", "the backup needs 2")
		loseBucket(t, d, "zone-c")
		status.await(t, 1, "unavailable bucket in zone-c", "directory does not exist")
		require.NoError(t, file.Init(d.ZoneDir("zone-c")))
		status.await(t, 1, "DEGRADED: incomplete bucket in zone-c", "3 of 3 are available")
	})
}

func TestDoctor(t *testing.T) {
	t.Parallel()
	d := startDaemon(t, "")
	connectAgent(t, d)
	doctor := doctorCommand(d)
	doctor.expect(t, 0, "responded in", "zone-a: works: create", "delete", "clock", "open files")
	var findings []struct{ Verdict, Check, Detail, Remedy string }
	require.NoError(t, json.Unmarshal([]byte(doctor.with("--output", "json").expect(t, 0)), &findings))
	require.NotEmpty(t, findings)
	for _, f := range findings {
		require.True(t, f.Verdict == "ok" || f.Verdict == "skipped" || f.Remedy != "", "finding has no remedy: %+v", f)
	}

	stopDaemon(t, d)
	loseBucket(t, d, "zone-b")
	doctor.expect(t, 1, "problem  zone zone-b", "problem  daemon: the daemon is not running", "# ")

	writeFile(t, d.ConfigFile(), "cluster_id: x\n")
	doctor.expect(t, 2, "problem  configuration", "walbridge.yaml:1:1", "# ")
}

func TestDoctorChecksAgentReport(t *testing.T) {
	t.Parallel()
	d := startDaemon(t, "")
	doctor := doctorCommand(d)
	doctor.expect(t, 1, "problem  status: no agent is connected")

	report := &walbridgev1.ReportAgentRequest{State: agenttest.State(feature.Backup)}
	report.State.AgentVersion = versionOf(t, d)
	_, err := d.Client().ReportAgent(t.Context(), report)
	require.NoError(t, err)
	doctor.expect(t, 0, "broker: agent connected; running: backup")
	doctor.await(t, 1, "no agent is connected") // The agent sends no further report.

	_, err = d.Client().ReportAgent(asBroker(t, 2), report)
	require.Error(t, err, "the daemon accepted another broker's report")
	doctor.expect(t, 1, "problem  status: ", "broker 2 of cluster", "broker_id is 1", "# correct the daemon")
}

// connectAgent sends the reports of an agent that has no feature enabled, until the test ends.
func connectAgent(t *testing.T, d *daemon.Daemon) {
	t.Helper()
	state := agenttest.State()
	state.AgentVersion = versionOf(t, d)
	go agenttest.KeepReporting(t.Context(), d.Conn(), state)
	statusCommand(d.Target()).await(t, 0, "verdict")
}

// versionOf returns a daemon's version. In a release build, doctor requires the same version of the agent.
func versionOf(t *testing.T, d *daemon.Daemon) string {
	t.Helper()
	status, err := d.Client().GetStatus(t.Context(), &walbridgev1.GetStatusRequest{})
	require.NoError(t, err)
	return status.GetVersion()
}

// asBroker returns a context whose calls carry the identity of a broker of the daemon's cluster.
func asBroker(t *testing.T, broker int32) context.Context {
	t.Helper()
	identity, err := proto.Marshal(&walbridgev1.BrokerIdentity{ClusterId: clusterID, BrokerId: broker})
	require.NoError(t, err)
	return metadata.AppendToOutgoingContext(t.Context(), rpc.BrokerKey, string(identity))
}

func TestDoctorDetectsDuplicateDaemon(t *testing.T) {
	t.Parallel()
	first, second := startDaemon(t, ""), newDaemon(t, "")
	connectAgent(t, first)
	doctorCommand(first).expect(t, 0, "responded in")
	editConfig(t, second, "file://"+second.ZoneDir(""), "file://"+first.ZoneDir(""))
	require.NoError(t, second.Start(t.Context()))
	host, err := os.Hostname()
	require.NoError(t, err)
	doctorCommand(first).expect(t, 1, "problem  daemon: a second daemon serves broker 1", "on host "+strconv.Quote(host))
}
