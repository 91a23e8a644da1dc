//go:build integration

package daemon_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	promclient "github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/client/subnets"
	"github.com/walbridge/walbridge/command/zonesync"
	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/fakekafka"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/internal/feature"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/cost"
	"github.com/walbridge/walbridge/server/rpc/agenttest"
)

const (
	alertRules = "deploy/prometheus/walbridge.rules.yaml"
	// fakeClusterID is the ID of every cluster of package fakekafka.
	fakeClusterID = "fake"
)

func TestAlerts(t *testing.T) {
	t.Parallel()
	fixture.RequireTools(t, "promtool")
	tests, err := filepath.Glob(fixture.RepoPath(t, "deploy/prometheus/*.rules_test.yaml"))
	require.NoError(t, err)
	fixture.Run(t, "promtool", append([]string{"test", "rules"}, tests...)...)
}

// Every dashboard query, and every metric in an alert rule, returns data from real daemons and a real exporter.
func TestDashboard(t *testing.T) {
	t.Parallel()
	const phase = 2 * time.Second
	d := readDashboard(t, fakeClusterID, 5*time.Second)
	alertMetrics := regexp.MustCompile(`\bwalbridge_\w+|\bup\b`).FindAllString(fixture.ReadFile(t, fixture.RepoPath(t, alertRules)), -1)
	queries := slices.Concat(alertMetrics, d.visibleQueries, d.collapsedQueries, []string{d.clusterSeries})
	buckets, addresses := startRelayTraffic(t)
	server := startPrometheus(t, fixture.RepoPath(t, alertRules), time.Second, append(addresses, startExporter(t, startFakeAgents(t)), startZoneSync(t))...)
	// rate() misses whatever precedes the first scrape.
	fixture.Eventually(t, "Prometheus has scraped relayed traffic", func(context.Context) error {
		return server.checkData(t, `rate(walbridge_relay_record_bytes_total{path="store"}[5s]) > 0`)
	})
	time.Sleep(phase)
	// Writes fail over while one bucket hangs. Only an outage of all buckets is certain to send records inline.
	for _, hanging := range [][]*s3test.Server{buckets[:1], buckets[1:]} {
		for _, bucket := range hanging {
			bucket.Inject(s3test.Fault{Kind: s3test.Hang, Times: -1})
		}
		time.Sleep(phase / 2)
	}
	fixture.Eventually(t, "writes fail and records are sent inline", func(context.Context) error {
		return server.checkData(t, `rate(walbridge_relay_record_bytes_total{reason="store_unavailable"}[5s]) > 0`,
			`walbridge_backends_operation_seconds_count{result!~"ok|not_found|canceled"}`)
	})
	for _, bucket := range buckets {
		bucket.Heal()
	}
	time.Sleep(phase)
	fixture.Eventually(t, "every query returns data", func(context.Context) error {
		return server.checkData(t, queries...)
	})
	require.Empty(t, server.queryRange(t, `{__name__=~"walbridge_.+", kafka_cluster!="`+fakeClusterID+`"}`))
}

// startFakeAgents returns the address of a fake cluster whose agents count one producer.
func startFakeAgents(t *testing.T) string {
	t.Helper()
	kafka, err := fakekafka.Start(fakekafka.Config{
		Racks: []string{"us-east-1a", "us-east-1b"},
		Clients: []*walbridgev1.TrafficEntry{{
			Direction: walbridgev1.Direction_DIRECTION_PRODUCE, Zone: "us-east-1a", Topic: "orders", ClientId: "checkout",
			Counters: &walbridgev1.TrafficCounters{Bytes: 1e6},
		}},
	})
	require.NoError(t, err)
	t.Cleanup(kafka.Close)
	return kafka.ListenAddrs()[0]
}

// startZoneSync returns the address of the metrics of `walbridge sync-zones`, for one node and a fake cluster.
func startZoneSync(t *testing.T) string {
	t.Helper()
	kafka, err := fakekafka.Start(fakekafka.Config{Racks: []string{"zone-a"}})
	require.NoError(t, err)
	t.Cleanup(kafka.Close)
	kafka.ControlKey(kmsg.IncrementalAlterConfigs.Int16(), func(request kmsg.Request) (kmsg.Response, error, bool) {
		kafka.KeepControl()
		return request.ResponseKind(), nil, true
	})
	client, err := kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()...))
	require.NoError(t, err)
	t.Cleanup(client.Close)
	listNodes := func(context.Context, string) (subnets.Nodes, error) {
		entry, entryErr := subnets.NewEntry("10.8.0.0/24", "zone-a")
		return subnets.Nodes{Entries: []subnets.Entry{entry}, HasPodCIDRs: true}, entryErr
	}
	syncer := &zonesync.Syncer{Admin: kadm.NewClient(client), ListNodes: listNodes, Log: slog.New(slog.DiscardHandler)}
	go syncer.Run(t.Context(), time.Minute)
	fixture.Eventually(t, "the first sync has succeeded", func(context.Context) error { return syncer.Err() })

	registry := promclient.NewRegistry()
	registry.MustRegister(syncer)
	server := httptest.NewServer(promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// startExporter returns the address of an exporter.
func startExporter(t *testing.T, bootstrap string, flags ...string) string {
	t.Helper()
	_, address := startExporterProcess(t, bootstrap, flags...)
	return address
}

func startExporterProcess(t *testing.T, bootstrap string, flags ...string) (*process.Process, string) {
	t.Helper()
	binary, err := artifact.Daemon()
	require.NoError(t, err)
	address := freeAddress(t)
	spec := process.Spec{
		Name: "exporter", Path: binary, Log: filepath.Join(t.TempDir(), "exporter.log"),
		Args: append([]string{"exporter", "--bootstrap-server", bootstrap, "--listen", address}, flags...),
	}
	p, err := process.Serve(fixture.Deadline(t, 2*time.Minute), spec, "it listens", func(context.Context) error {
		response, getErr := http.Get("http://" + address + "/livez")
		if getErr != nil {
			return getErr
		}
		return response.Body.Close()
	})
	require.NoError(t, err)
	t.Cleanup(p.Kill)
	return p, address
}

// startRelayTraffic relays 4 MB/s from a fake leader to two fake followers through three real daemons. Another
// 0.2 MB/s are direct.
func startRelayTraffic(t *testing.T) (buckets []*s3test.Server, metricsAddresses []string) {
	t.Helper()
	zones, urls := []string{"zone-a", "zone-b", "zone-c"}, map[string]string{}
	for i, zone := range zones {
		bucket, err := s3test.Start(s3test.Options{
			Bucket: fmt.Sprintf("walbridge--use1-az%d--x-s3", i+1), Keep: 64 << 20, Profile: latency.Express,
		})
		require.NoError(t, err)
		t.Cleanup(bucket.Close)
		buckets = append(buckets, bucket)
		urls[zone] = fmt.Sprintf("s3://%s?region=%s&endpoint=%s", bucket.Bucket(), s3test.Region, bucket.URL())
		metricsAddresses = append(metricsAddresses, freeAddress(t))
	}
	prices := filepath.Join(t.TempDir(), "prices.yaml")
	require.NoError(t, daemon.WriteAWSPrices(prices, cost.Zonal, nil))
	var agents []agenttest.Agent
	for i, zone := range zones {
		agent := agenttest.Agent{Broker: int32(i + 1)}
		d, err := daemon.New(t.Context(), daemon.Config{
			Dir: socketdir.New(t), ClusterID: fakeClusterID, BrokerID: i + 1, Zones: zones, URLs: urls,
			Env:  []string{"AWS_ACCESS_KEY_ID=" + s3test.AccessKey, "AWS_SECRET_ACCESS_KEY=" + s3test.SecretKey},
			YAML: fmt.Sprintf("local_zone: %s\nmetrics_listen: %s\nrelay: {prices: %s}\n", zone, metricsAddresses[i], prices),
		})
		require.NoError(t, err)
		t.Cleanup(d.Close)
		require.NoError(t, d.Start(t.Context()))
		agent.Conn = d.Conn()
		go agenttest.KeepReporting(t.Context(), d.Conn(), agenttest.State(feature.Relay))
		agents = append(agents, agent)
	}
	session, err := walbridgev1.NewAgentServiceClient(agents[0].Conn).Session(t.Context())
	require.NoError(t, err)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for session.RecvMsg(&walbridgev1.SessionResponse{}) == nil {
			continue
		}
	})
	running.Go(func() {
		for tick := time.Tick(50 * time.Millisecond); t.Context().Err() == nil; <-tick {
			_ = session.Send(replicate(t.Context(), agents[0], agents[1:])) // A failure leaves the panels empty.
		}
	})
	return buckets, metricsAddresses
}

// replicate relays one batch, and returns the leader's report.
func replicate(ctx context.Context, leader agenttest.Agent, followers []agenttest.Agent) *walbridgev1.SessionRequest {
	const size = 200_000
	stored, err := leader.Copy(ctx, agenttest.Batch(size))
	var traffic []*walbridgev1.FollowerTraffic
	for _, f := range followers {
		topic := &walbridgev1.ServedTopic{DirectBytes: size / 20}
		if err != nil || stored.GetInlineReason() != "" {
			topic.InlineBytes = map[string]uint64{stored.GetInlineReason(): size}
		} else if _, err := f.Fetch(ctx, stored); err != nil {
			topic.InlineBytes = map[string]uint64{"read_failed": size}
		} else {
			topic.StoredBytes = size
		}
		traffic = append(traffic, &walbridgev1.FollowerTraffic{
			BrokerId: f.Broker, Fetchers: 1, Topics: []*walbridgev1.ServedTopic{topic},
		})
	}
	return leader.Report(traffic...)
}

type prometheus struct {
	address string
	start   time.Time
}

func startPrometheus(t *testing.T, rulesFile string, scrapeInterval time.Duration, targets ...string) prometheus {
	t.Helper()
	fixture.RequireTools(t, "prometheus")
	dir, server := socketdir.New(t), prometheus{address: freeAddress(t), start: time.Now()}
	config := writeFile(t, filepath.Join(dir, "prometheus.yaml"), fmt.Sprintf(`
global: {scrape_interval: %v, evaluation_interval: 1s}
rule_files: [%q]
scrape_configs: [{job_name: walbridge, static_configs: [{targets: [%s]}]}]
`, scrapeInterval, rulesFile, strings.Join(targets, ", ")))
	log := filepath.Join(dir, "prometheus.log")
	spec := process.Spec{Name: "prometheus", Path: "prometheus", Log: log, Args: []string{
		"--config.file=" + config, "--storage.tsdb.path=" + dir, "--web.listen-address=" + server.address,
	}}
	p, err := process.Serve(fixture.Deadline(t, 2*time.Minute), spec, "it is ready", func(context.Context) error {
		return checkContains(fixture.ReadFile(t, log), "ready to receive web requests")
	})
	require.NoError(t, err)
	t.Cleanup(p.Kill)
	return server
}

// checkData returns an error that names the first query without data.
func (p prometheus) checkData(t *testing.T, queries ...string) error {
	t.Helper()
	for _, query := range queries {
		if len(p.queryRange(t, query)) == 0 {
			return fmt.Errorf("no data for %s", query)
		}
	}
	return nil
}

type series struct {
	labels map[string]string
	values []float64
}

// queryRange evaluates a query for every second since Prometheus started. It omits NaN samples and empty series.
func (p prometheus) queryRange(t *testing.T, query string) (all []series) {
	t.Helper()
	response, err := http.PostForm("http://"+p.address+"/api/v1/query_range", url.Values{
		"query": {query}, "start": {fmt.Sprint(p.start.Unix())}, "end": {fmt.Sprint(time.Now().Unix())}, "step": {"1"},
	})
	require.NoError(t, err)
	defer response.Body.Close()
	var body struct {
		Error string
		Data  struct {
			Result []struct {
				Metric map[string]string
				Values [][2]any
			}
		}
	}
	require.NoError(t, json.NewDecoder(response.Body).Decode(&body), query)
	require.Empty(t, body.Error, query)
	for _, result := range body.Data.Result {
		s := series{labels: result.Metric}
		for _, sample := range result.Values {
			value, err := strconv.ParseFloat(sample[1].(string), 64)
			require.NoError(t, err, query)
			if !math.IsNaN(value) {
				s.values = append(s.values, value)
			}
		}
		if len(s.values) > 0 {
			all = append(all, s)
		}
	}
	return all
}
