//go:build integration

package daemon_test

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// monitoredHost is a daemon, and a fake agent that reports one synchronous partition.
type monitoredHost struct {
	*daemon.Daemon
	metricsAddress string
	// stopAgent returns once the agent has stopped.
	stopAgent func()
}

// Each fault is on its own host. The daemons, their buckets and Prometheus are real, and every alert waits for two seconds.
func TestAlertsFire(t *testing.T) {
	t.Parallel()
	faults := map[string]struct {
		alert  string
		inject func(h *monitoredHost)
	}{
		"no quorum": {"WalbridgeUploadFailures", func(h *monitoredHost) {
			loseBucket(t, h.Daemon, "zone-a")
			loseBucket(t, h.Daemon, "zone-b")
		}},
		"no quorum at the start": {"WalbridgeSyncBackupStalled", func(h *monitoredHost) {
			stopDaemon(t, h.Daemon)
			loseBucket(t, h.Daemon, "zone-a")
			loseBucket(t, h.Daemon, "zone-b")
			require.NoError(t, h.Launch())
		}},
		"daemon down":              {"WalbridgeSyncBackupStalled", func(h *monitoredHost) { stopDaemon(t, h.Daemon) }},
		"broker without the agent": {"WalbridgeSyncBackupUnavailable", func(h *monitoredHost) { h.stopAgent() }},
		"restart without the agent": {"WalbridgeSyncBackupUnavailable", func(h *monitoredHost) {
			h.stopAgent()
			stopDaemon(t, h.Daemon)
			editConfig(t, h.Daemon, "cluster_id: \"cluster\"\nbroker_id: 1\n", "")
			require.NoError(t, h.Launch())
		}},
	}
	healthy := startMonitoredHost(t)
	hosts := map[string]*monitoredHost{}
	addresses := []string{healthy.metricsAddress}
	for name := range faults {
		hosts[name] = startMonitoredHost(t)
		addresses = append(addresses, hosts[name].metricsAddress)
	}
	rules := regexp.MustCompile(`for: \w+`).ReplaceAllString(fixture.ReadFile(t, fixture.RepoPath(t, alertRules)), "for: 2s")
	for _, match := range regexp.MustCompile(`alert: (Walbridge\w+)(?:\n {8}.*)*severity: critical`).FindAllStringSubmatch(rules, -1) {
		isTested := false
		for _, fault := range faults {
			isTested = isTested || fault.alert == match[1]
		}
		require.True(t, isTested, "no fault fires %s", match[1])
	}
	server := startPrometheus(t, writeFile(t, filepath.Join(t.TempDir(), "rules.yaml"), rules), time.Second, addresses...)
	fixture.Eventually(t, "Prometheus has scraped all hosts", func(context.Context) error {
		return server.checkData(t, fmt.Sprintf("sum(walbridge_agent_sync_partitions) == %d", len(addresses)))
	})

	for name, fault := range faults {
		fault.inject(hosts[name])
	}
	const firing = `ALERTS{alertstate="firing", severity="critical", instance=%q, alertname=~%q}`
	for _, name := range slices.Sorted(maps.Keys(faults)) {
		// `up` tells an alert about a fault from one about the moment in which the daemon was restarted.
		query := fmt.Sprintf(firing, hosts[name].metricsAddress, faults[name].alert)
		if name != "daemon down" {
			query += " and on (instance) min_over_time(up[4s]) == 1"
		}
		fixture.Eventually(t, "the alert fires: "+name, func(context.Context) error { return server.checkData(t, query) })
	}
	require.Empty(t, server.queryRange(t, fmt.Sprintf(firing, healthy.metricsAddress, ".+")))
}

func startMonitoredHost(t *testing.T) *monitoredHost {
	t.Helper()
	address := freeAddress(t)
	d := startDaemon(t, "metrics_listen: "+address+"\n")
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { runFakeAgent(ctx, d.Client(), d.Client()) })
	t.Cleanup(running.Wait)
	return &monitoredHost{Daemon: d, metricsAddress: address, stopAgent: func() {
		cancel()
		running.Wait()
	}}
}

// runFakeAgent copies a section again and again, and reports its partition as stalled while that fails.
func runFakeAgent(ctx context.Context, wal walbridgev1.WalServiceClient, agent walbridgev1.AgentServiceClient) {
	for sleep(ctx, 200*time.Millisecond) {
		_, err := newUpload(1000).Do(ctx, wal)
		partition := &walbridgev1.SyncPartition{Topic: "orders", Stalled: err != nil}
		report := &walbridgev1.AgentReport{SyncPartitions: []*walbridgev1.SyncPartition{partition}}
		_, _ = agent.ReportAgent(ctx, &walbridgev1.ReportAgentRequest{Report: report}) // The daemon may be down.
	}
}
