//go:build integration

package relay_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/testca"
)

// TestMinimalConfig follows the getting-started guide on a cluster with SASL_SSL and an authorizer. The
// daemons get nothing but one five-line file, and the brokers' temporary directory is noexec and read-only.
func TestMinimalConfig(t *testing.T) {
	brokers := fixture.Security{CA: testca.New(t), Mechanism: "SCRAM-SHA-512"}.Kafka(t)
	brokers.Heap = "384m"
	maps.Copy(withShortCooldown(brokers.Properties), map[string]string{
		"authorizer.class.name":                 "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":                           "User:" + fixture.User + ";User:ANONYMOUS", // The controller listener is PLAINTEXT.
		"ssl.endpoint.identification.algorithm": "",                                         // The certificate is for loopback addresses.
	})
	brokers.ClientTLS.InsecureSkipVerify = true
	c := startCluster(t, testbed.Config{
		Minimal: true, Namespaces: true, Kafka: brokers,
		RelayAll: true, FreeRequests: true, // The load is below the break-even volume.
	})
	file := fixture.ReadFile(t, c.Zones[0].Daemon.ConfigFile())
	require.LessOrEqual(t, strings.Count(file, "\n"), 5, file)
	for _, z := range c.Zones {
		require.Equal(t, file, fixture.ReadFile(t, z.Daemon.ConfigFile()))
	}

	require.NoError(t, c.CreateTopic(t.Context(), "events", 6, nil))
	w := c.produce(t, load.SteadyConfig{Topic: "events", Partitions: 6, Producers: 6, Rate: 120, Bytes: 4 << 10})
	// awaitRelayed waits until each daemon has its broker's identity, and all followers read from the buckets.
	awaitRelayed := func(phase string) {
		t.Helper()
		c.awaitStored(t, phase)
		for _, z := range c.Zones {
			require.Empty(t, listeningPorts(z.Daemon.PID()))
			fixture.Eventually(t, z.Name+" is healthy "+phase, func(ctx context.Context) error {
				s, err := z.Status(ctx)
				if err != nil || !s.GetHealthy() {
					return errors.Join(err, fmt.Errorf("status: %v", s))
				}
				require.Equal(t, []any{c.Cluster.Cluster.ID, int32(z.Broker.ID), z.Name},
					[]any{s.GetClusterId(), s.GetBrokerId(), s.GetLocalZone()})
				return nil
			})
		}
	}
	require.NoError(t, c.SetRelay(t.Context(), true))
	awaitRelayed("after enabling the relay")

	restarted := c.Zones[0].Daemon
	require.NoError(t, restarted.Stop(fixture.Deadline(t, time.Minute)))
	require.NoError(t, restarted.Start(t.Context()))
	awaitRelayed("after a daemon restart")

	w.verify(t)
	require.NoError(t, w.Err())
	c.checkReplication(t)
}

// listeningPorts returns the local addresses, as in /proc/net/tcp, on which a process listens.
func listeningPorts(pid int) (addresses []string) {
	open := process.Sockets(pid)
	for _, table := range []string{"tcp", "tcp6"} {
		sockets, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", pid, table)) // IPv6 may be disabled.
		for line := range strings.Lines(string(sockets)) {
			const listen = "0A"
			if f := strings.Fields(line); f[3] == listen && slices.Contains(open, f[9]) {
				addresses = append(addresses, f[1])
			}
		}
	}
	return addresses
}
