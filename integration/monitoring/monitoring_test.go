package monitoring_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/goccy/go-yaml"
	"google.golang.org/grpc"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/chart"
	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/integration/monitoring"
	"github.com/walbridge/walbridge/server/relay/relaytest"
)

const (
	dashboard  = "../../deploy/grafana/walbridge.json"
	alerts     = "../../deploy/prometheus/walbridge.rules.yaml"
	alertTests = "../../deploy/prometheus/walbridge.rules_test.yaml"
	// picture is in docs/operations.md. WALBRIDGE_WRITE=1 draws it.
	picture = "../../docs/dashboard.svg"
)

// needPrometheus skips a test on a machine without it. CI installs it.
func needPrometheus(t *testing.T) {
	t.Helper()
	if !monitoring.Installed() {
		t.Skip("SKIPPED: prometheus and promtool are missing; run: apt-get install prometheus")
	}
}

// graphs are what Prometheus has: for the dashboard's queries, and for the metrics of the alerts.
type graphs map[string][]monitoring.Series

// watch has three real daemons replicate what a broker that is not real gets, while Prometheus looks at them, for that time
// at least and until there is data for every query. The leader's bucket hangs for a third of the time, and again.
func watch(t *testing.T, length time.Duration) graphs {
	t.Helper()
	process.Prefer()
	const zones = 3
	dir := socketdir.New(t)
	urls := map[string]string{}
	var names, sockets []string
	var buckets []*s3test.Server
	for i := range zones {
		bucket, err := s3test.Start(s3test.Options{
			Bucket: fmt.Sprintf("walbridge--use1-az%d--x-s3", i+1), Keep: 64 << 20,
			Latency: map[string]time.Duration{s3test.PutObject: 5 * time.Millisecond, s3test.GetObject: 4 * time.Millisecond},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(bucket.Close)
		names, buckets = append(names, fmt.Sprintf("zone-%c", 'a'+i)), append(buckets, bucket)
		urls[names[i]] = fmt.Sprintf("s3://%s?region=%s&endpoint=%s", bucket.Bucket(), s3test.Region, bucket.URL())
	}
	start := func(broker int32, listen string) (grpc.ClientConnInterface, error) {
		home := filepath.Join(dir, fmt.Sprint(broker))
		sockets = append(sockets, filepath.Join(home, "admin.sock"))
		d, err := daemon.New(t.Context(), daemon.Config{
			Dir: home, ClusterID: relaytest.ClusterID, BrokerID: int(broker), Zones: names, URLs: urls,
			Env:  []string{"AWS_ACCESS_KEY_ID=" + s3test.AccessKey, "AWS_SECRET_ACCESS_KEY=" + s3test.SecretKey},
			YAML: fmt.Sprintf("local_zone: %s\nrelay: {listen: \"tcp://%s\", min_object_size: 64KiB}\n", names[broker-1], listen),
		})
		if err != nil {
			return nil, err
		}
		t.Cleanup(d.Close)
		return d.Conn(), d.Start(t.Context())
	}
	cluster, err := relaytest.Start(relaytest.Options{Hosts: zones, Daemon: start})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	prometheus, err := monitoring.Start(t.Context(), t.TempDir(), alerts, sockets...)
	if err != nil {
		t.Fatal(err)
	}
	defer prometheus.Close()

	// The broker gets a batch every 25 ms: 4 MB/s.
	log := func(int32) []byte {
		const every, size = 25 * time.Millisecond, 100_000
		next := time.Now().Truncate(every).Add(every)
		time.Sleep(time.Until(next))
		return relaytest.Response(0, relaytest.Batch(next.UnixMilli(), size))
	}
	cluster.Hosts[0].Respond.Store(&log)
	ctx, cancel := context.WithCancel(t.Context())
	var followers sync.WaitGroup
	defer followers.Wait()
	defer cancel()
	for _, h := range cluster.Hosts[1:] {
		followers.Go(func() {
			for ctx.Err() == nil {
				f, err := h.Connect(1)
				if err != nil { // The path is not there yet, or failed: a broker would fetch directly.
					time.Sleep(100 * time.Millisecond)
					continue
				}
				for err == nil && ctx.Err() == nil {
					_, err = f.Fetch(h.ID)
				}
				_ = f.Close()
			}
		})
	}
	all := graphs{}
	err = await.Until(ctx, 3*time.Minute, "there is data for every query", func(ctx context.Context) error {
		time.Sleep(length / 3)
		buckets[0].Inject(s3test.Fault{Kind: s3test.Hang, Times: -1})
		time.Sleep(length / 3)
		buckets[0].Heal()
		time.Sleep(length / 3)
		for _, query := range queries(t) {
			if all[query], err = prometheus.Range(ctx, query); err != nil {
				return err
			}
			if len(all[query]) == 0 {
				return fmt.Errorf("none for %s", query)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// queries are those of the dashboard, and the metrics of the alerts.
func queries(t *testing.T) (all []string) {
	for _, panel := range panels(t) {
		for _, target := range panel.Targets {
			all = append(all, target.Expr)
		}
	}
	for _, rule := range rules(t) {
		all = append(all, walbridgeMetrics.FindAllString(rule.Expr, -1)...)
	}
	return all
}

// walbridgeMetrics are the daemon's. Those of Kafka come from the JMX exporter.
var walbridgeMetrics = regexp.MustCompile(`\bwalbridge_\w+|\bup\b`)

func panels(t *testing.T) []monitoring.Panel {
	t.Helper()
	panels, err := monitoring.ReadDashboard(dashboard)
	if err != nil {
		t.Fatal(err)
	}
	return panels
}

type rule struct{ Alert, Expr string }

func rules(t *testing.T) (all []rule) {
	t.Helper()
	b, err := os.ReadFile(alerts)
	if err != nil {
		t.Fatal(err)
	}
	var file struct{ Groups []struct{ Rules []rule } }
	if err := yaml.Unmarshal(b, &file); err != nil {
		t.Fatal(err)
	}
	for _, g := range file.Groups {
		all = append(all, g.Rules...)
	}
	return all
}

// Every panel of the dashboard has data of real daemons, and every alert looks at metrics that exist.
func TestDashboard(t *testing.T) {
	if testing.Short() {
		t.Skip("runs daemons for a while")
	}
	needPrometheus(t)
	draw, length := os.Getenv("WALBRIDGE_WRITE") != "", 6*time.Second
	if draw {
		length = time.Minute
	}
	g := watch(t, length)
	if draw {
		if err := os.WriteFile(picture, []byte(drawDashboard(t, g)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// Each alert fires when it should, and docs/operations.md says what to do then.
func TestAlerts(t *testing.T) {
	tests, err := os.ReadFile(alertTests)
	if err != nil {
		t.Fatal(err)
	}
	documented := map[string]bool{}
	for _, row := range tableRows(t, "## Dashboard and alerts", "## ") {
		documented[strings.Trim(row[0], "`")] = true
	}
	all := rules(t)
	for _, r := range all {
		if !documented[r.Alert] {
			t.Errorf("docs/operations.md does not say what to do about %s", r.Alert)
		}
		if !strings.Contains(string(tests), "alertname: "+r.Alert+"\n") {
			t.Errorf("%s does not test %s", alertTests, r.Alert)
		}
	}
	if len(documented) != len(all)+1 { // And the table's head.
		t.Errorf("docs/operations.md has %d alerts, there are %d", len(documented)-1, len(all))
	}
	needPrometheus(t)
	if out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", alertTests).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

// drawDashboard draws the panels that matter most, one below the other, from the moment on when followers replicate.
func drawDashboard(t *testing.T, g graphs) string {
	t.Helper()
	const first, height, gap = 96, 90, 46
	shown := []struct {
		panel, title string
		factor       float64
	}{
		{"Saved per hour", "Saved, $ per hour", 1},
		{"Replication throughput", "Replication, MB/s", 1e-6},
		{"Inline bytes, by reason", "Inline bytes, MB/s", 1e-6},
		{"Append latency, p99", "Append latency, p99, ms", 1e3},
	}
	byTitle := map[string]monitoring.Panel{}
	begin, end := 1e9, 0.
	for _, p := range panels(t) {
		byTitle[p.Title] = p
	}
	for _, target := range byTitle["Replication throughput"].Targets {
		for _, s := range g[target.Expr] {
			begin, end = min(begin, s.Points[0].At), max(end, s.Points[len(s.Points)-1].At)
		}
	}
	c := chart.New(first+len(shown)*(height+gap)-10, end-begin, "The dashboard while a bucket is lost and comes back",
		"Two followers replicate 4 MB/s each. The bucket of zone-a hangs for 20 s, and that of zone-b takes over.")
	for i, panel := range shown {
		from := first + i*(height+gap)
		var names []string
		var curves [][]chart.Point
		for _, target := range byTitle[panel.panel].Targets {
			for _, s := range g[target.Expr] {
				name := target.Legend
				for label, value := range s.Labels {
					name = strings.ReplaceAll(name, "{{"+label+"}}", value)
				}
				var points []chart.Point
				for _, p := range s.Points {
					if p.At >= begin && p.At <= end {
						points = append(points, chart.Point{At: p.At - begin, Value: p.Value * panel.factor})
					}
				}
				names, curves = append(names, name), append(curves, points)
			}
		}
		top := chart.Scale(curves...)
		c.Axis(panel.title, from, from+height, top)
		for j, points := range curves {
			class := []string{"blue", "orange", "green", "thin"}[j%4]
			c.Curve(class, from, from+height, top, points)
			c.Key(class, chart.Right-130*float64(len(curves)-j), float64(from-8), names[j])
		}
	}
	c.Seconds(first + len(shown)*(height+gap) - gap)
	return c.String()
}
