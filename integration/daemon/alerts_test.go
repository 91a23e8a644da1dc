//go:build integration

package daemon_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/file"
	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/internal/feature"
	"github.com/walbridge/walbridge/internal/sleep"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/rpc/agenttest"
)

const (
	// alertWait replaces the wait of every alert.
	alertWait = 5 * time.Second
	// outage is how long planned maintenance lasts at least. A daemon forgets its agent after five seconds.
	outage = 5*time.Second + 2*alertWait
)

// alertCase is something that happens to a cluster, whose last host it affects.
type alertCase struct {
	name  string
	hosts int
	// isAsynchronous is set if the cluster uses the asynchronous backup instead of the synchronous one.
	isAsynchronous bool
	hasArchive     bool
	begin          func(h *monitoredHost)
	// alert is the alert that a fault fires. It is empty for planned maintenance.
	alert string
	// remedy is what walbridge status prints about a fault.
	remedy string
	// isWarning is set if the alert is not critical, and the daemon stays healthy.
	isWarning bool
	// end applies the remedy, or ends the maintenance.
	end func(h *monitoredHost)
}

func alertCases(t *testing.T) []alertCase {
	launch := func(h *monitoredHost) { require.NoError(t, h.Launch()) }
	stop := func(h *monitoredHost) { stopDaemon(t, h.Daemon) }
	loseQuorum := func(h *monitoredHost) {
		loseBucket(t, h.Daemon, "zone-a")
		loseBucket(t, h.Daemon, "zone-b")
	}
	regainQuorum := func(h *monitoredHost) {
		for _, zone := range []string{"zone-a", "zone-b"} {
			require.NoError(t, os.Rename(h.ZoneDir(zone)+".lost", h.ZoneDir(zone)))
		}
	}
	addAgent := func(h *monitoredHost) { h.hasAgent.Store(true) }
	return []alertCase{
		{
			name: "no quorum", hosts: 1, isAsynchronous: true, begin: loseQuorum,
			alert: "WalbridgeUploadFailures", remedy: "bring a quorum of buckets back", end: regainQuorum,
		},
		{
			name: "no quorum at the start", hosts: 1,
			begin: func(h *monitoredHost) {
				stop(h)
				loseQuorum(h)
				launch(h)
			},
			alert: "WalbridgeSyncBackupStalled", remedy: "check the bucket", end: regainQuorum,
		},
		{
			name: "the only daemon is down", hosts: 1, begin: stop,
			alert: "WalbridgeSyncBackupUnavailable", remedy: "the daemon is not running", end: launch,
		},
		{
			name: "a daemon of the asynchronous backup is down", hosts: 2, isAsynchronous: true, begin: stop,
			alert: "WalbridgeBackupUnavailable", remedy: "the daemon is not running", end: launch,
		},
		{
			name: "an earlier agent cannot back up a compacted topic", hosts: 1, isAsynchronous: true,
			begin: func(h *monitoredHost) { h.isCompacted.Store(true) },
			alert: "WalbridgeBackupUnavailable", remedy: "upgrade the agent",
			end: func(h *monitoredHost) { h.isCompacted.Store(false) },
		},
		{
			name: "the backup falls behind", hosts: 1, isAsynchronous: true,
			begin: func(h *monitoredHost) { h.isBehind.Store(true) },
			alert: "WalbridgeBackupBehind", remedy: "check the bandwidth to the buckets",
			end: func(h *monitoredHost) { h.isBehind.Store(false) },
		},
		{
			name: "the only host restarts without the agent", hosts: 1,
			begin: func(h *monitoredHost) {
				h.hasAgent.Store(false)
				stop(h)
				launch(h)
			},
			alert: "WalbridgeSyncBackupUnavailable", remedy: "start the broker with -javaagent", end: addAgent,
		},
		{
			name: newBroker, hosts: 2, begin: (*monitoredHost).startServing,
			alert: "WalbridgeSyncBackupUnavailable", remedy: "start the broker with -javaagent", end: addAgent,
		},
		{
			name: "the feature fails to start", hosts: 1,
			begin: func(h *monitoredHost) { h.hasFailed.Store(true) },
			alert: "WalbridgeSyncBackupUnavailable", remedy: "switch the feature off with walbridge.backup.sync.topics=[]",
			end: func(h *monitoredHost) { h.cluster.isDeselected.Store(true) },
		},
		{
			name: "the broker is restored from a snapshot", hosts: 1, isAsynchronous: true,
			begin: func(h *monitoredHost) {
				mark := &framev1.Mark{Offset: 100, Epoch: 1, AppendTimeMs: 1000}
				h.process.Store(&walbridgev1.BrokerProcess{Id: []byte("original"), ReadsMarks: true, Applied: mark})
				fixture.Eventually(t, "the original has stored pins", func(ctx context.Context) error {
					_, err := agenttest.NewClient(h.Conn()).ReportAgent(ctx, &walbridgev1.ReportAgentRequest{
						State: agenttest.State(h.cluster.backup), Process: h.process.Load(),
						Report: &walbridgev1.AgentReport{RetentionPins: &walbridgev1.RetentionPins{}},
					})
					pins, globErr := filepath.Glob(filepath.Join(h.ZoneDir("zone-a"), h.cluster.id, "pins", "*"))
					return errors.Join(err, globErr, fixture.ErrorUnless(len(pins) > 0, "it has none"))
				})
				other := &framev1.Mark{Offset: 100, Epoch: 2, AppendTimeMs: 2000}
				h.process.Store(&walbridgev1.BrokerProcess{Id: []byte("restored"), ReadsMarks: true, Applied: other, Found: []*framev1.Mark{other}})
			},
			alert: "WalbridgeHistoryForked", remedy: "needs a new bucket prefix",
			end: func(h *monitoredHost) {
				stop(h)
				config := fixture.ReadFile(t, h.ConfigFile())
				for _, zone := range []string{"zone-a", "zone-b", "zone-c"} {
					dir := filepath.Join(h.ZoneDir(zone), "new")
					require.NoError(t, file.Init(dir))
					config = strings.Replace(config, h.ZoneDir(zone), dir, 1)
				}
				writeFile(t, h.ConfigFile(), config)
				launch(h)
			},
		},
		{
			name: "GC is behind", hosts: 1, hasArchive: true,
			begin: func(h *monitoredHost) { // GC cannot complete its work on a corrupt window.
				require.NoError(t, os.MkdirAll(filepath.Dir(h.archivedObject()), 0o755))
				writeFile(t, h.archivedObject(), strings.Repeat("corrupt", 100))
				stop(h)
				launch(h)
			},
			alert: "WalbridgeGCStalled", remedy: "the last pass of GC failed", isWarning: true,
			end: func(h *monitoredHost) {
				require.NoError(t, os.RemoveAll(filepath.Dir(h.archivedObject())))
				stop(h) // A new daemon inspects the window at once.
				launch(h)
			},
		},
		{
			name: "a clean restart", hosts: 2,
			begin: func(h *monitoredHost) {
				h.stopBroker()
				stop(h)
			},
			end: func(h *monitoredHost) {
				launch(h)
				addAgent(h)
				statusCommand(h.Target()).await(t, 0)
				h.startServing()
			},
		},
		{name: "a decommission", hosts: 2, begin: (*monitoredHost).stopBroker, end: stop},
		{
			name: "an uninstallation", hosts: 2,
			begin: func(h *monitoredHost) {
				h.cluster.isDeselected.Store(true)
				h.hasAgent.Store(false)
			},
			end: func(h *monitoredHost) {
				for _, host := range h.cluster.hosts {
					host.hasAgent.Store(false)
					stop(host)
				}
			},
		},
	}
}

// newBroker is the case whose last broker has never served or had an agent before the case begins.
const newBroker = "a new broker has no agent"

// Each case has its own cluster. The daemons, their buckets and Prometheus are real, and the agents are fakes.
func TestAlertsFire(t *testing.T) {
	t.Parallel()
	cases := alertCases(t)
	rules := regexp.MustCompile(`for: \w+`).ReplaceAllString(fixture.ReadFile(t, fixture.RepoPath(t, alertRules)), "for: "+alertWait.String())
	rules = strings.ReplaceAll(rules, "[2m]", "[4s]")
	rules = strings.Replace(rules, "walbridge_gc_lag_seconds > 3600", "walbridge_gc_lag_seconds > 1", 1)
	rules = strings.Replace(rules, "or walbridge_gc_backup_failing == 1", "", 1) // Only the lag may fire WalbridgeGCStalled.
	for _, match := range regexp.MustCompile(`alert: (Walbridge\w+)(?:\n {8}.*)*severity: critical`).FindAllStringSubmatch(rules, -1) {
		isTested := slices.ContainsFunc(cases, func(c alertCase) bool { return c.alert == match[1] })
		require.True(t, isTested, "no fault fires %s", match[1])
	}
	var affected []*monitoredHost
	var addresses []string
	for i, c := range cases {
		hosts := startMonitoredCluster(t, fmt.Sprint("cluster-", i), c).hosts
		affected = append(affected, hosts[len(hosts)-1])
		for _, h := range hosts {
			addresses = append(addresses, h.metricsAddress)
		}
	}
	server := startPrometheus(t, writeFile(t, filepath.Join(t.TempDir(), "rules.yaml"), rules), time.Second, addresses...)
	fixture.Eventually(t, "Prometheus knows that every cluster is healthy", func(context.Context) error {
		return server.checkData(t, fmt.Sprintf("sum(walbridge:feature_enabled) == %d unless on () walbridge:feature_unconfirmed", len(cases)))
	})
	server.start = time.Now()
	// firing returns the query for a case's alerts of the severity that the case is about.
	firing := func(i int, alert string) string {
		if cases[i].isWarning {
			return fmt.Sprintf(`ALERTS{alertstate="firing", instance=%q, alertname=%q}`, affected[i].metricsAddress, cases[i].alert)
		}
		return fmt.Sprintf(`ALERTS{alertstate="firing", severity="critical", kafka_cluster=%q, alertname=~%q}`, affected[i].cluster.id, alert)
	}

	for i, c := range cases {
		c.begin(affected[i])
	}
	time.Sleep(outage)
	for i, c := range cases {
		if c.alert != "" {
			fixture.Eventually(t, "the alert fires: "+c.name, func(context.Context) error {
				return server.fromNow().checkData(t, firing(i, c.alert))
			})
			exitCode := 1
			if c.isWarning {
				exitCode = 0
			}
			statusCommand(affected[i].Target()).await(t, exitCode, c.remedy)
		}
	}

	for i, c := range cases {
		c.end(affected[i])
	}
	time.Sleep(outage)
	for i, c := range cases {
		if c.alert == "" {
			require.Empty(t, server.queryRange(t, firing(i, ".+")), c.name)
			continue
		}
		statusCommand(affected[i].Target()).await(t, 0)
		fixture.Eventually(t, "the alert ends: "+c.name, func(context.Context) error {
			alerts := server.fromNow().queryRange(t, firing(i, ".+"))
			return fixture.ErrorUnless(len(alerts) == 0, "%v", alerts)
		})
	}
}

// fromNow returns the same server, but its queries ignore the past.
func (p prometheus) fromNow() prometheus {
	p.start = time.Now()
	return p
}

// monitoredCluster stands in for Kafka's metadata.
type monitoredCluster struct {
	id             string
	backup         feature.Name
	hosts          []*monitoredHost
	servingBrokers atomic.Int32
	isDeselected   atomic.Bool
}

// monitoredHost is a daemon, and a fake broker that leads one partition with a backup.
type monitoredHost struct {
	*daemon.Daemon
	cluster                        *monitoredCluster
	metricsAddress, archiveDir     string
	isServing, hasAgent, hasFailed atomic.Bool
	isCompacted, isBehind          atomic.Bool
	process                        atomic.Pointer[walbridgev1.BrokerProcess]
}

func startMonitoredCluster(t *testing.T, id string, c alertCase) *monitoredCluster {
	t.Helper()
	cluster := &monitoredCluster{id: id, backup: feature.SyncBackup}
	if c.isAsynchronous {
		cluster.backup = feature.Backup
	}
	for broker := range c.hosts {
		address := freeAddress(t)
		archiveDir := t.TempDir()
		yaml := "metrics_listen: " + address + "\n"
		if c.hasArchive {
			require.NoError(t, file.Init(archiveDir))
			yaml += "archive: file://" + archiveDir + "\n"
		}
		d, err := daemon.New(t.Context(), daemon.Config{Dir: socketdir.New(t), ClusterID: id, BrokerID: broker, YAML: yaml})
		require.NoError(t, err)
		t.Cleanup(d.Close)
		require.NoError(t, d.Start(t.Context()))
		h := &monitoredHost{Daemon: d, cluster: cluster, metricsAddress: address, archiveDir: archiveDir}
		cluster.hosts = append(cluster.hosts, h)
		isNew := c.name == newBroker && broker == c.hosts-1
		if !isNew {
			h.hasAgent.Store(true)
			h.startServing()
		}
		var running sync.WaitGroup
		client := agenttest.NewClient(d.Conn())
		running.Go(func() { h.runAgent(t.Context(), client) })
		t.Cleanup(running.Wait)
	}
	return cluster
}

// archivedObject returns the path of an object that an earlier daemon of broker 0 could have archived.
func (h *monitoredHost) archivedObject() string {
	return filepath.Join(h.archiveDir, frame.ObjectID{Incarnation: 1}.Name(h.cluster.id))
}

func (h *monitoredHost) startServing() {
	h.isServing.Store(true)
	h.cluster.servingBrokers.Add(1)
}

// stopBroker is a controlled shutdown.
func (h *monitoredHost) stopBroker() {
	h.isServing.Store(false)
	h.cluster.servingBrokers.Add(-1)
	h.hasAgent.Store(false)
}

// runAgent copies a section again and again, and reports a synchronous partition as stalled while that fails.
func (h *monitoredHost) runAgent(ctx context.Context, client agenttest.Client) {
	for sleep.For(ctx, 500*time.Millisecond) == nil {
		if !h.hasAgent.Load() {
			continue
		}
		request := &walbridgev1.ReportAgentRequest{State: agenttest.State(h.cluster.backup), Process: h.process.Load()}
		switch {
		case h.cluster.isDeselected.Load():
			request.State = agenttest.State()
		case h.hasFailed.Load():
			request.State.Features[0].State = feature.Failed
		case h.isCompacted.Load():
			request.Report = &walbridgev1.AgentReport{IneligibleTopics: []*walbridgev1.IneligibleTopic{{Topic: "orders"}}}
		case h.isBehind.Load():
			request.Report = &walbridgev1.AgentReport{LagMs: 60_000, EarlierLagMs: 30_000}
		default:
			copyCtx, cancel := context.WithTimeout(ctx, 2*time.Second) // The next report must arrive within five seconds.
			_, err := newUpload(1000).Do(copyCtx, client)
			cancel()
			if h.cluster.backup == feature.SyncBackup {
				request.Report = &walbridgev1.AgentReport{SyncPartitions: []*walbridgev1.SyncPartition{{Topic: "orders", Stalled: err != nil}}}
			}
		}
		if h.isServing.Load() {
			request.State.ServingBrokers = uint32(h.cluster.servingBrokers.Load())
		}
		_, _ = client.ReportAgent(ctx, request) // The daemon may be down.
	}
}
