//go:build integration

package relay_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/netns"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// bill is a part of the JSON output of `walbridge savings`.
type bill struct {
	Total      billLine
	Directions map[string]billLine
	Avoided    map[string]float64 `json:"month_usd_avoided"`
	Actions    []struct {
		Kind  string
		Steps []struct {
			Command, Zone string
			Client        string `json:"client_id"`
			Settings      []string
		}
	}
}

type billLine struct {
	Rate  float64 `json:"bytes_per_second"`
	Now   float64 `json:"month_usd"`
	After float64 `json:"month_usd_after"`
}

// feed is a Java producer with default settings on its own host.
type feed struct {
	client, zone string
	settings     []string
	stdin        io.Writer
}

// billedCluster has producers and consumers on their own hosts, by direction.
type billedCluster struct {
	cluster
	prices string
	feeds  []*feed
	hosts  map[string][]*netns.Host
}

// testReportAndActions compares the report of `walbridge savings` with the packets between the zones, takes its
// actions, and measures their effect. The printed commands select the topics for the relay.
func testReportAndActions(t *testing.T, metered cluster, prices string) {
	c := &billedCluster{cluster: metered, prices: prices, hosts: map[string][]*netns.Host{}}
	for _, topic := range []string{"clicks", "orders"} {
		require.NoError(t, c.CreateTopic(t.Context(), topic, 6, nil))
		c.deleteOnCleanup(t, topic)
	}
	avoided := recordAvoidedBytes(t, c.Zones[0])
	c.startFeed(t, "checkout", "orders", c.Zones[1])
	var consumers []*consumer
	for _, z := range c.Zones {
		c.startFeed(t, "tracker", "clicks", z)
		consumers = append(consumers, c.startFranzGo(t, z, "clicks", "orders"))
		c.hosts["consume"] = append(c.hosts["consume"], consumers[len(consumers)-1].host)
	}
	fixture.Eventually(t, "all producers run", func(context.Context) error {
		isIdle := func(h *netns.Host) bool { return h.CrossAZSent() < 1e6 }
		return fixture.ErrorUnless(!slices.ContainsFunc(c.hosts["produce"], isIdle), "a producer has not started")
	})

	report, before := c.measure(t)
	for _, direction := range []string{"produce", "replicate", "consume"} {
		assertNear(t, direction+" bytes per second", before[direction], report.Directions[direction].Rate)
	}
	var kinds []string
	for _, a := range report.Actions {
		kinds = append(kinds, a.Kind)
	}
	require.Subset(t, kinds, []string{"relay", "selector", "rack_aware", "leaders"})
	c.takeActions(t, report)
	require.NoError(t, c.AwaitRelayed(t.Context()))
	fixture.Eventually(t, "the routes have settled", func(context.Context) error {
		h := c.clusterStatus(t).GetRelay().GetHealth()
		return fixture.ErrorUnless(h.GetTraffic().GetAvoidedRatio() > 0.5 && checkLocality(t, consumers, 48) == nil, "%v", h)
	})

	second, after := c.measure(t)
	saved, predicted := 1-after["all"]/before["all"], 1-report.Total.After/report.Total.Now
	t.Logf("actions %v: predicted %.1f %%, measured %.1f %%; bytes per second before %v, after %v", kinds, 100*predicted,
		100*saved, before, after)
	assert.GreaterOrEqual(t, saved, 0.9)
	assert.InEpsilon(t, saved, predicted, 0.1)
	assert.Positive(t, second.Avoided["replicate"])
	assert.Positive(t, second.Avoided["consume"])
	avoided.checkDollarsPerHour(t)
	c.checkReplication(t)
}

// avoidedHistory holds a daemon's counter of avoided cross-AZ bytes over time, starting at zero.
type avoidedHistory struct {
	zone    *testbed.Zone
	samples []avoidedSample
	stop    func()
}

type avoidedSample struct {
	at    time.Time
	bytes float64
}

// recordAvoidedBytes samples the counter every second. The relay must not have been enabled yet.
func recordAvoidedBytes(t *testing.T, z *testbed.Zone) *avoidedHistory {
	h := &avoidedHistory{zone: z}
	h.stop = repeat(t, func(int) error {
		status, err := z.Status(t.Context())
		if err != nil {
			return err
		}
		avoided := status.GetRelay().GetSavings().GetAvoidedBytes()
		h.samples = append(h.samples, avoidedSample{at: time.Now(), bytes: float64(avoided)})
		return await.Sleep(t.Context(), time.Second)
	})
	return h
}

// checkDollarsPerHour checks the daemon's savings rate at unitPrices. The daemon averages it over a window that starts
// 50 to 60 seconds in the past, or at its own start, so the rate must lie between those that the samples allow.
func (h *avoidedHistory) checkDollarsPerHour(t *testing.T) {
	const minWindow, maxWindow = 50 * time.Second, 60 * time.Second
	h.stop()
	savings := relayStatus(t, h.zone).GetSavings()
	now := time.Now()
	// The counter at the start of the window is between these two values.
	earliest := 0.0
	latest := float64(savings.GetAvoidedBytes())
	for _, s := range h.samples {
		age := now.Sub(s.at)
		if age > maxWindow {
			earliest = s.bytes
		}
		if age < minWindow {
			latest = min(latest, s.bytes)
		}
	}
	rate := func(startBytes float64, window time.Duration) float64 {
		return (float64(savings.GetAvoidedBytes()) - startBytes) / (1 << 30) / window.Hours()
	}
	low := rate(latest, maxWindow)
	high := rate(earliest, min(minWindow, now.Sub(h.samples[0].at)))
	t.Logf("dollars per hour: reported %.2f, expected %.2f to %.2f", savings.GetDollarsPerHour(), low, high)
	require.Positive(t, low)
	assert.GreaterOrEqual(t, savings.GetDollarsPerHour(), low*(1-savingsTolerance))
	assert.LessOrEqual(t, savings.GetDollarsPerHour(), high*(1+savingsTolerance))
}

func (c *billedCluster) startFeed(t *testing.T, client, topic string, z *testbed.Zone) {
	host, err := c.Host(z)
	require.NoError(t, err)
	stdin, writer, err := os.Pipe()
	require.NoError(t, err)
	defer stdin.Close()
	libs, err := artifact.KafkaLibs(kafka.Newest) // Older clients lack KIP-1123.
	require.NoError(t, err)
	p, err := process.Start(process.Spec{
		Name: client, Path: "java", Log: filepath.Join(c.Dir, client+"-"+z.Name+".log"), Stdin: stdin, Enter: host.Enter,
		Args: []string{"-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", libs + "/*", "testdata/Feed.java", c.bootstrapServers(), topic},
	})
	require.NoError(t, err)
	t.Cleanup(func() { p.Kill(); _ = writer.Close() })
	f := &feed{client: client, zone: z.Name, settings: []string{"client.id=" + client}, stdin: writer}
	c.feeds, c.hosts["produce"] = append(c.feeds, f), append(c.hosts["produce"], host)
	fmt.Fprintln(f.stdin, f.settings[0])
}

// measure runs `walbridge savings`, and returns the cross-AZ bytes per second of each direction and of all.
func (c *billedCluster) measure(t *testing.T) (bill, map[string]float64) {
	count := func() map[string]float64 {
		bytes := map[string]float64{"all": float64(c.CrossAZBytes())}
		for direction, hosts := range c.hosts {
			for _, h := range hosts {
				_, received := h.Received()
				bytes[direction] += float64(received + h.CrossAZSent())
			}
		}
		bytes["replicate"] = bytes["all"] - bytes["produce"] - bytes["consume"]
		return bytes
	}
	var report struct{ Bill bill }
	start, before := time.Now(), count()
	require.NoError(t, c.Zones[0].Host().Do(func() error {
		c.runCLI(t, &report, "savings", "--cloud", "aws-us-east-1", "--prices", c.prices, "--for", "20s")
		return nil
	}))
	rates := count()
	for direction := range rates {
		rates[direction] = (rates[direction] - before[direction]) / time.Since(start).Seconds()
	}
	return report.Bill, rates
}

// takeActions runs the printed commands in a shell with Kafka's tools, and restarts the producers with the printed settings.
func (c *billedCluster) takeActions(t *testing.T, report bill) {
	upstream, err := artifact.Install(t.Context(), "upstream")
	require.NoError(t, err)
	script := "set -e\n"
	for tool, class := range map[string]string{
		"configs": "ConfigCommand", "reassign-partitions": "reassign.ReassignPartitionsCommand", "leader-election": "LeaderElectionCommand",
	} {
		script += fmt.Sprintf("kafka-%s.sh() { java -XX:TieredStopAtLevel=1 -cp '%s/libs/*' org.apache.kafka.tools.%s \"$@\"; }\n", tool, upstream, class)
	}
	for _, a := range report.Actions {
		for _, step := range a.Steps {
			script += step.Command + "\n"
			for _, f := range c.feeds {
				if step.Client == f.client && (step.Zone == "" || step.Zone == f.zone) {
					f.settings = append(f.settings, step.Settings...)
				}
			}
		}
	}
	for _, f := range c.feeds {
		fmt.Fprintln(f.stdin, strings.Join(f.settings, " "))
	}
	require.NoError(t, c.Zones[0].Host().Do(func() error {
		shell := exec.CommandContext(fixture.Deadline(t, 3*time.Minute), "bash", "-c", script)
		shell.Dir = t.TempDir()
		out, err := shell.CombinedOutput()
		t.Logf("%s\n%s", script, out)
		return err
	}))
}
