//go:build integration && release

package daemon_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fakekafka"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// TestReportInBrowser renders the output of `walbridge savings --output html` in headless Chromium.
func TestReportInBrowser(t *testing.T) {
	hostile := []string{
		`<script>console.error(1)</script>`, `"><img src=http://evil.test/a onerror=alert(1)>`, `</code></table><iframe src=//evil.test>`,
		`</style><style>@import "//evil.test/b";`, "{{.Bill}}\u202e\x1b[2J\x00", "",
	}
	cfg := fakekafka.Config{Racks: []string{"us-east-1a", "us-east-1b", "us-east-1c"}, Topics: map[string]float64{"orders": 90e6}}
	for i, name := range hostile {
		for _, direction := range []walbridgev1.Direction{walbridgev1.Direction_DIRECTION_PRODUCE, walbridgev1.Direction_DIRECTION_CONSUME} {
			cfg.Clients = append(cfg.Clients, &walbridgev1.TrafficEntry{
				Direction: direction, Zone: cfg.Racks[i%3], Topic: []string{"orders", name + "t"}[i%2], ClientId: name,
				Counters: &walbridgev1.TrafficCounters{Bytes: 5e6},
			})
		}
	}
	kafka, err := fakekafka.Start(cfg)
	require.NoError(t, err)
	defer kafka.Close()
	page, err := fixture.Walbridge(t, "savings", "--bootstrap-server", kafka.ListenAddrs()[0], "--for", "1s", "--output", "html").Output()
	require.NoError(t, err)

	output, requests := render(t, string(page))
	require.Empty(t, requests)
	require.NotContains(t, output, "CONSOLE")
	require.NotRegexp(t, "<(script|img|iframe)|ZgotmplZ", output)
	for _, want := range []string{"Walbridge", "after the actions", `\x3cscript\x3econsole.error\x281\x29`, "walbridge.selector.enable=true", "Assumptions"} {
		require.Contains(t, output, want)
	}

	output, requests = render(t, hostile[0]+"<img src=http://evil.test/a>")
	require.Contains(t, output, "CONSOLE", "the test sees errors")
	require.Contains(t, requests, "http://evil.test/a", "the test sees requests")
}

// render returns the browser's log and the final DOM, and the URLs that the page requested. All pass through one proxy.
func render(t *testing.T, page string) (output string, requests []string) {
	const url = "http://report.test/"
	var mu sync.Mutex
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if r.RequestURI == url {
			w.Header().Set("Content-Type", "text/html")
			fmt.Fprint(w, page)
		} else {
			requests = append(requests, r.RequestURI)
		}
	}))
	output = fixture.Run(t, "chromium-headless-shell", "--no-sandbox", "--disable-gpu", "--user-data-dir="+t.TempDir(),
		"--proxy-server="+strings.TrimPrefix(proxy.URL, "http://"), "--enable-logging=stderr", "--dump-dom", url)
	proxy.Close()
	return output, requests
}
