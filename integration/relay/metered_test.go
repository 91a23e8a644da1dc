//go:build integration

package relay_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// savingsTolerance is the relative error allowed between a reported figure and the link counters.
const savingsTolerance = 0.05

// unitPrices charge one dollar per cross-AZ GB and nothing else, so every upload is worth storing at any load.
const unitPrices = `{cross_az_gb: 1, write_1000: 0, read_1000: 0, written_gb: 0, read_gb: 0,
  bucket_cross_az_gb: 0, stored_gb_month: 0}`

// TestWholeBill compares what Walbridge reports with the packets between the zones, on one cluster in network
// namespaces. Each subtest can run alone, and starts with the relay and the selector disabled.
func TestWholeBill(t *testing.T) {
	prices := fixture.TempFile(t, unitPrices) // The load is below the break-even volume at list prices.
	c := startCluster(t, testbed.Config{
		Namespaces: true,
		MTU:        9001, // As in an AWS VPC.
		Relay:      map[string]string{"prices": prices},
		Kafka:      kafka.Config{Properties: withShortCooldown(map[string]string{})},
	})
	c.configureBrokers(t, setting(subnetsKey, c.Subnets()))
	step := func(name string, test func(*testing.T)) {
		c.configureBrokers(t, setting(relayKey, ""), setting(selectorKey, ""))
		runStep(t, name, test)
	}
	step("fetch_from_follower", c.testFetchFromFollower)
	step("report_and_actions", func(t *testing.T) { testReportAndActions(t, c, prices) })
	step("status_matches_traffic", c.testStatusMatchesTraffic) // It leaves broker 3 without a rack.
}

func assertNear(t *testing.T, name string, expected, reported float64) {
	t.Helper()
	t.Logf("%s: reported %.0f, expected %.0f", name, reported, expected)
	assert.InEpsilon(t, expected, reported, savingsTolerance, name)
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
