//go:build integration

package daemon_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/chart"
	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/fakekafka"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/rpc/agenttest"
)

const alertRules = "deploy/prometheus/walbridge.rules.yaml"

func TestAlerts(t *testing.T) {
	t.Parallel()
	fixture.RequireTools(t, "promtool")
	fixture.Run(t, "promtool", "test", "rules", fixture.RepoPath(t, "deploy/prometheus/walbridge.rules_test.yaml"),
		fixture.RepoPath(t, "deploy/prometheus/exporter.rules_test.yaml"))
}

// Every dashboard query, and every metric in an alert rule, returns data from real daemons and a real exporter.
// WALBRIDGE_WRITE=1 also regenerates docs/dashboard.svg.
func TestDashboard(t *testing.T) {
	t.Parallel()
	redraw, phase := os.Getenv("WALBRIDGE_WRITE") != "", 2*time.Second
	if redraw {
		phase = 20 * time.Second
	}
	panels := readDashboard(t)
	queries := regexp.MustCompile(`\bwalbridge_\w+|\bup\b`).
		FindAllString(fixture.ReadFile(t, fixture.RepoPath(t, alertRules)), -1)
	for _, targets := range panels {
		for _, target := range targets {
			queries = append(queries, target.Expr)
		}
	}
	buckets, addresses := startRelayTraffic(t)
	server := startPrometheus(t, append(addresses, startExporter(t, startFakeAgents(t))))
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
	if redraw {
		writeFile(t, fixture.RepoPath(t, "docs/dashboard.svg"), drawDashboard(t, server, panels))
	}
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

// startExporter returns the address of an exporter that polls every second.
func startExporter(t *testing.T, bootstrap string, flags ...string) string {
	t.Helper()
	binary, err := artifact.Daemon()
	require.NoError(t, err)
	address := freeAddress(t)
	spec := process.Spec{
		Name: "exporter", Path: binary, Log: filepath.Join(t.TempDir(), "exporter.log"),
		Args: append([]string{"exporter", "--bootstrap-server", bootstrap, "--listen", address, "--interval", "1s"}, flags...),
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
	return address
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
	var agents []agenttest.Agent
	for i, zone := range zones {
		agent := agenttest.Agent{Cluster: "dashboard", Broker: int32(i + 1)}
		d, err := daemon.New(t.Context(), daemon.Config{
			Dir: socketdir.New(t), ClusterID: agent.Cluster, BrokerID: i + 1, Zones: zones, URLs: urls,
			Env:  []string{"AWS_ACCESS_KEY_ID=" + s3test.AccessKey, "AWS_SECRET_ACCESS_KEY=" + s3test.SecretKey},
			YAML: fmt.Sprintf("local_zone: %s\nmetrics_listen: %s\n", zone, metricsAddresses[i]),
		})
		require.NoError(t, err)
		t.Cleanup(d.Close)
		require.NoError(t, d.Start(t.Context()))
		agent.Conn = d.Conn()
		agents = append(agents, agent)
	}
	session, err := walbridgev1.NewRelayServiceClient(agents[0].Conn).Session(t.Context())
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

// panelTarget is one query of a Grafana panel.
type panelTarget struct{ Expr, LegendFormat string }

// readDashboard returns the dashboard's queries by panel title.
func readDashboard(t *testing.T) map[string][]panelTarget {
	t.Helper()
	text := fixture.ReadFile(t, fixture.RepoPath(t, "deploy/grafana/walbridge.json"))
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []panelTarget
		}
	}
	require.NoError(t, json.Unmarshal([]byte(strings.ReplaceAll(text, "$__rate_interval", "5s")), &dashboard))
	panels := map[string][]panelTarget{}
	for _, panel := range dashboard.Panels {
		panels[panel.Title] = append(panels[panel.Title], panel.Targets...)
	}
	require.NotEmpty(t, panels)
	return panels
}

type prometheus struct {
	address string
	start   time.Time
}

func startPrometheus(t *testing.T, targets []string) prometheus {
	t.Helper()
	fixture.RequireTools(t, "prometheus")
	dir, server := socketdir.New(t), prometheus{address: freeAddress(t), start: time.Now()}
	config := writeFile(t, filepath.Join(dir, "prometheus.yaml"), fmt.Sprintf(`
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [%q]
scrape_configs: [{job_name: walbridge, static_configs: [{targets: [%s]}]}]
`, fixture.RepoPath(t, alertRules), strings.Join(targets, ", ")))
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
	points []chart.Point // At is Unix time in seconds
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
				s.points = append(s.points, chart.Point{At: sample[0].(float64), Value: value})
			}
		}
		if len(s.points) > 0 {
			all = append(all, s)
		}
	}
	return all
}

// drawDashboard renders the main panels as SVG, over the period in which the followers replicated.
func drawDashboard(t *testing.T, server prometheus, panels map[string][]panelTarget) string {
	t.Helper()
	const margin, height, gap = 96, 90, 46
	plots := []struct {
		panel, title string
		factor       float64
	}{
		{"Saved per hour", "Saved, $ per hour", 1},
		{"Replication throughput", "Replication, MB/s", 1e-6},
		{"Cross-AZ replication avoided", "Avoided, %", 100},
		{"Inline bytes, by reason", "Sent inline, MB/s", 1e-6},
		{"Append latency, p99", "Append latency, p99, ms", 1e3},
	}
	begin, end := math.Inf(1), 0.
	for _, target := range panels[plots[1].panel] {
		for _, s := range server.queryRange(t, target.Expr) {
			begin, end = min(begin, s.points[0].At), max(end, s.points[len(s.points)-1].At)
		}
	}
	c := chart.New(margin+len(plots)*(height+gap)-10, end-begin, "The dashboard during a bucket outage",
		"Two followers replicate 4 MB/s each. The bucket in zone-a hangs, and writes fail over. After 10 s all buckets hang.")
	for i, plot := range plots {
		require.Contains(t, panels, plot.panel)
		var names []string
		var curves [][]chart.Point
		for _, target := range panels[plot.panel] {
			for _, s := range server.queryRange(t, target.Expr) {
				name := target.LegendFormat
				for label, value := range s.labels {
					name = strings.ReplaceAll(name, "{{"+label+"}}", value)
				}
				var points []chart.Point
				for _, p := range s.points {
					if p.At >= begin && p.At <= end {
						points = append(points, chart.Point{At: p.At - begin, Value: p.Value * plot.factor})
					}
				}
				names, curves = append(names, name), append(curves, points)
			}
		}
		y, top := margin+i*(height+gap), chart.Scale(curves...)
		c.Axis(plot.title, y, y+height, top)
		for j, points := range curves {
			class := []string{"blue", "orange", "green", "thin"}[j%4]
			c.Curve(class, y, y+height, top, points)
			c.Key(class, chart.Right-130*float64(len(curves)-j), float64(y-8), names[j])
		}
	}
	c.Seconds(margin + len(plots)*(height+gap) - gap)
	return c.String()
}
