//go:build integration

package relay_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
)

// savingsTolerance is the relative error allowed between a reported figure and the link counters.
const savingsTolerance = 0.05

// unitPrices charge one dollar per cross-AZ GB and nothing else, so every upload is worth storing at any load.
const unitPrices = `{cross_az_gb: 1, write_1000: 0, read_1000: 0, written_gb: 0, read_gb: 0,
  bucket_cross_az_gb: 0, stored_gb_month: 0}`

// TestSavingsEstimate compares the output of `walbridge savings` and `walbridge status` with the link counters.
func TestSavingsEstimate(t *testing.T) {
	prices := fixture.TempFile(t, unitPrices)
	c := startCluster(t, testbed.Config{RelayAll: true, Relay: map[string]string{"prices": prices},
		// Retention deletes segments during the measurement.
		Kafka: kafka.Config{Properties: withShortCooldown(map[string]string{
			"log.segment.bytes": "8388608", "log.retention.bytes": "8388608", "log.retention.check.interval.ms": "10000",
		})},
	})
	require.NoError(t, c.CreateTopic(t.Context(), "orders", 6, nil))
	w := c.produce(t, load.SteadyConfig{Topic: "orders", Partitions: 6, Producers: 12, Rate: 250, Bytes: 16_000})
	w.awaitAcks(t, 1000)

	t.Run("aws", func(t *testing.T) {
		var report struct {
			Seconds float64 `json:"measured_seconds"`
			Total   struct {
				CrossAZBytes float64 `json:"cross_az_bytes"`
				Dollars      float64 `json:"month_usd"`
			}
			Options []struct {
				Class       string  `json:"storage_class"`
				Certain     float64 `json:"month_usd_saved_certain"`
				Conditional float64 `json:"month_usd_saved_conditional"`
			}
		}
		start, before := time.Now(), c.CrossAZBytes()
		c.runCLI(t, &report, "savings", "--cloud", "aws-us-east-1", "--prices", prices, "--for", "30s")
		counted := float64(c.CrossAZBytes()-before) / time.Since(start).Seconds()
		assertNear(t, "cross-AZ bytes per second", counted, report.Total.CrossAZBytes/report.Seconds)
		require.Len(t, report.Options, 4)
		zonal := report.Options[0]
		assert.Equal(t, "zonal", zonal.Class)
		assert.Zero(t, zonal.Conditional, "saving that depends on acks, although walbridge.topics.include selects every topic")
		// The estimate assumes that 2% of the bytes still cross AZs.
		assertNear(t, "dollars saved per month", 0.98*report.Total.Dollars, zonal.Certain)
	})
	t.Run("azure", func(t *testing.T) {
		var report struct {
			Reason string `json:"reason"`
		}
		c.runCLI(t, &report, "savings", "--cloud", "azure")
		assert.Contains(t, report.Reason, "costs nothing")
	})
	t.Run("status", func(t *testing.T) {
		direct := sampleSavings(t, w)
		require.NoError(t, c.Relay(t.Context(), true))
		// A daemon averages its dollars per hour over a window that starts 50 to 60 seconds in the past.
		var starts []savingsSample
		for start := time.Now(); time.Since(start) < 10*time.Second; time.Sleep(2 * time.Second) {
			starts = append(starts, sampleSavings(t, w))
		}
		first := starts[0]
		time.Sleep(time.Until(first.at.Add(time.Minute)))
		last := sampleSavings(t, w)

		saved := last.saved - first.saved
		require.Positive(t, saved, "saved bytes")
		assertNear(t, "cross-AZ bytes without the relay",
			(last.records-first.records)*direct.allLinks/direct.records, saved+last.allLinks-first.allLinks)
		assertNear(t, "bytes of the topic replicated through a bucket", saved, last.stored-first.stored)
		var rates []float64
		for _, s := range starts {
			rates = append(rates, (last.saved-s.saved)/(1<<30)/last.at.Sub(s.at).Hours())
		}
		t.Logf("dollars per hour: reported %.2f, expected by window start %.2f", last.dollarsPerHour, rates)
		assert.GreaterOrEqual(t, last.dollarsPerHour, slices.Min(rates)*(1-savingsTolerance))
		assert.LessOrEqual(t, last.dollarsPerHour, slices.Max(rates)*(1+savingsTolerance))
	})
	c.checkReplication(t)
}

func assertNear(t *testing.T, name string, expected, reported float64) {
	t.Helper()
	t.Logf("%s: reported %.0f, expected %.0f", name, reported, expected)
	assert.InEpsilon(t, expected, reported, savingsTolerance, name)
}

type savingsSample struct {
	at time.Time
	// Counted by the test.
	records, allLinks float64
	// Reported by `walbridge status`, summed over all daemons.
	saved, stored, dollarsPerHour float64
}

// sampleSavings pauses the workload, so that all counters cover the same records.
func sampleSavings(t *testing.T, w workload) (s savingsSample) {
	defer w.Pause()()
	c := w.cluster
	for _, z := range c.Zones {
		status := runStatus(t, z)
		c.requireHealthy(t, status)
		savings := status.GetRelay().GetSavings()
		s.saved += float64(savings.GetAvoidedBytes())
		s.dollarsPerHour += savings.GetDollarsPerHour()
		for _, topic := range status.GetRelay().GetTopics() {
			if topic.GetName() == w.topic {
				s.stored += float64(topic.GetStoredBytes())
			}
		}
	}
	s.at, s.records = time.Now(), float64(w.Acked())
	s.allLinks = float64(c.CrossAZBytes())
	return s
}

// requireHealthy requires a healthy status without a cooldown. Outside the soak tier, it tolerates one effect of a
// busy host: a failing verdict due only to timeouts.
func (c cluster) requireHealthy(t *testing.T, status *walbridgev1.GetStatusResponse) {
	t.Helper()
	hasCooldown := slices.ContainsFunc(status.GetRelay().GetPeers(), func(p *walbridgev1.RelayPeer) bool {
		return strings.Contains(p.GetFallbackReason(), "cooldown")
	})
	if status.GetHealthy() && !hasCooldown {
		return
	}
	require.False(t, fixture.Soak(), "%v", status)
	require.False(t, hasCooldown, "a follower has fallen back: %v", status)
	problems := status.GetRelay().GetHealth().GetProblems()
	require.NotEmpty(t, problems, "%v", status)
	delays := []health.Reason{health.UploadTimeout, health.ReadFailed, health.StoreUnavailable}
	for _, p := range problems {
		require.Contains(t, delays, health.Reason(p.GetCause().GetReason()), "%v", status)
	}
	for _, z := range status.GetZones() {
		require.NotEqual(t, walbridgev1.ZoneState_ZONE_STATE_DOWN, z.GetState(), "%v", status)
	}
	require.Empty(t, status.GetWaitingFor()+status.GetGc().GetHaltReason()+status.GetAgent().GetIdentityMismatch())
}

// runCLI runs a walbridge command against the cluster and decodes its JSON output.
func (c cluster) runCLI(t *testing.T, output any, args ...string) {
	t.Helper()
	args = append(args, "--output", "json", "--bootstrap-server", c.Zones[0].Broker.Address())
	var stderr strings.Builder
	cmd := fixture.Walbridge(t, args...)
	cmd.Stderr = &stderr
	stdout, err := cmd.Output()
	require.NoError(t, err, "walbridge %v: %s%s", args, stdout, &stderr)
	require.NoError(t, json.Unmarshal(stdout, output))
}
