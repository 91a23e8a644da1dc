// Package monitoring runs Prometheus on daemons, with the alerts of deploy/prometheus, and reads the dashboard of
// deploy/grafana, so that tests can ask one what the other shows.
package monitoring

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/walbridge/walbridge/integration/harness/chart"
	"github.com/walbridge/walbridge/integration/harness/process"
)

// Installed reports whether Prometheus and promtool are.
func Installed() bool {
	for _, tool := range []string{"prometheus", "promtool"} {
		if _, err := exec.LookPath(tool); err != nil {
			return false
		}
	}
	return true
}

// Prometheus is one that looks at daemons every second.
type Prometheus struct {
	url     string
	began   time.Time
	process *process.Process
	proxies []*httptest.Server
}

// Start starts a Prometheus that keeps its data in dir. The daemons are those that serve admin_listen at the sockets now or
// later. rules is a file with alerts.
func Start(ctx context.Context, dir, rules string, sockets ...string) (_ *Prometheus, err error) {
	p := &Prometheus{began: time.Now()}
	defer func() {
		if err != nil {
			p.Close()
		}
	}()
	var targets []string
	for _, socket := range sockets {
		proxy := httptest.NewServer(toSocket(socket))
		p.proxies = append(p.proxies, proxy)
		targets = append(targets, strings.TrimPrefix(proxy.URL, "http://"))
	}
	if rules, err = filepath.Abs(rules); err != nil {
		return nil, err
	}
	config := filepath.Join(dir, "prometheus.yaml")
	text := fmt.Sprintf("global: {scrape_interval: 1s, evaluation_interval: 1s}\nrule_files: [%q]\n"+
		"scrape_configs: [{job_name: walbridge, static_configs: [{targets: [%s]}]}]\n", rules, strings.Join(targets, ", "))
	if err := os.WriteFile(config, []byte(text), 0o644); err != nil {
		return nil, err
	}
	address, err := process.FreeAddress()
	if err != nil {
		return nil, err
	}
	p.url = "http://" + address
	path, err := exec.LookPath("prometheus")
	if err != nil {
		return nil, err
	}
	p.process, err = process.Start(process.Spec{
		Name: "prometheus", Path: path, Log: filepath.Join(dir, "prometheus.log"),
		Args: []string{"--config.file=" + config, "--storage.tsdb.path=" + filepath.Join(dir, "data"), "--web.listen-address=" + address},
	})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return p, p.process.Await(ctx, "it answers", func(ctx context.Context) error {
		return p.get(ctx, "status/runtimeinfo", nil, new(struct{}))
	})
}

// toSocket passes requests on to a unix socket.
func toSocket(socket string) http.Handler {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "daemon"})
	proxy.Transport = &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	return proxy
}

// get asks Prometheus' HTTP API.
func (p *Prometheus) get(ctx context.Context, path string, query url.Values, data any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url+"/api/v1/"+path+"?"+query.Encode(), nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	answer := struct {
		Error string
		Data  any
	}{Data: data}
	if err := json.NewDecoder(response.Body).Decode(&answer); err != nil {
		return fmt.Errorf("%s: %s: %w", path, response.Status, err)
	}
	if answer.Error != "" {
		return fmt.Errorf("%s: %s", path, answer.Error)
	}
	return nil
}

// Series is what a query gives for one set of labels.
type Series struct {
	Labels map[string]string
	Points []chart.Point // in seconds since Start
}

// Range returns what a query gives since Start, without what is no number.
func (p *Prometheus) Range(ctx context.Context, query string) (all []Series, err error) {
	seconds := func(t time.Time) string { return fmt.Sprintf("%.3f", float64(t.UnixMilli())/1000) }
	var data struct {
		Result []struct {
			Metric map[string]string
			Values [][2]any
		}
	}
	err = p.get(ctx, "query_range", url.Values{
		"query": {query}, "start": {seconds(p.began)}, "end": {seconds(time.Now())}, "step": {"1"},
	}, &data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", query, err)
	}
	for _, r := range data.Result {
		s := Series{Labels: r.Metric}
		for _, v := range r.Values {
			value, err := strconv.ParseFloat(fmt.Sprint(v[1]), 64)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", query, err)
			}
			if at, ok := v[0].(float64); ok && !math.IsNaN(value) {
				s.Points = append(s.Points, chart.Point{At: at - float64(p.began.UnixMilli())/1000, Value: value})
			}
		}
		if len(s.Points) > 0 {
			all = append(all, s)
		}
	}
	return all, nil
}

// Close ends Prometheus.
func (p *Prometheus) Close() {
	if p.process != nil {
		p.process.Kill()
	}
	for _, proxy := range p.proxies {
		proxy.Close()
	}
}
