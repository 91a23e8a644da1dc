//go:build integration

package daemon_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fakekafka"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/process"
)

// TestExporterWithHostileGroups runs the exporter against groups whose members have written their own assignments. Kafka checks
// neither the topics nor the partitions in such an assignment. Only the group with the long id may read the topic.
func TestExporterWithHostileGroups(t *testing.T) {
	for name, tc := range map[string]struct{ groups, inventedPartitions int }{
		"a foreign topic":     {groups: 10},
		"invented partitions": {groups: 20, inventedPartitions: 240_000},
		"ten times as many":   {groups: 200, inventedPartitions: 240_000},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := fakekafka.Config{Racks: []string{"us-east-1a", "us-east-1b", "us-east-1c"}, Topics: map[string]float64{"orders": 3e6}}
			cfg.Groups = []fakekafka.Group{{ID: strings.Repeat("g", 30_000), Topic: "orders"}}
			for i := range tc.groups {
				cfg.Groups = append(cfg.Groups, fakekafka.Group{
					ID: fmt.Sprint("intruder", i), Topic: "orders", LacksCommits: true, InventedPartitions: tc.inventedPartitions,
				})
			}
			kafka, err := fakekafka.Start(cfg)
			require.NoError(t, err)
			defer kafka.Close()
			exporter, address := startExporterProcess(t, kafka.ListenAddrs()[0])

			var metrics string
			fixture.Eventually(t, "the reader has a series", func(context.Context) error {
				metrics = scrape(t, address)
				return checkContains(metrics, `application="ggg`)
			})
			assert.True(t, strings.Contains(metrics, `application="`+strings.Repeat("g", 128)+`"`), "the id is truncated")
			assert.InEpsilon(t, sumBytes(t, metrics, "produce"), sumBytes(t, metrics, "consume"), 0.01, "only one group counts")
			peak, err := process.PeakMemory(exporter.PID())
			require.NoError(t, err)
			t.Logf("peak memory: %d MiB", peak>>20)
			assert.Less(t, peak, int64(256<<20))
		})
	}
}

// The ids of these groups exceed the limit of one response, so the exporter cannot list the groups of their coordinator.
func TestExporterReportsUnlistedGroups(t *testing.T) {
	cfg := fakekafka.Config{Racks: []string{"us-east-1a"}, Topics: map[string]float64{"orders": 3e6}}
	for i := range 300 {
		cfg.Groups = append(cfg.Groups, fakekafka.Group{ID: fmt.Sprint(i, strings.Repeat("g", 32_000)), Topic: "orders"})
	}
	kafka, err := fakekafka.Start(cfg)
	require.NoError(t, err)
	defer kafka.Close()
	_, address := startExporterProcess(t, kafka.ListenAddrs()[0])
	require.Regexp(t, `walbridge_exporter_brokers\{.*state="missing".*\} 1\n`, scrape(t, address))
}

func scrape(t *testing.T, address string) string {
	response, err := http.Get("http://" + address + "/metrics")
	require.NoError(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return string(body)
}

// sumBytes returns the sum of the exporter's byte counters for one direction.
func sumBytes(t *testing.T, metrics, direction string) (sum float64) {
	series := regexp.MustCompile(`(?m)^walbridge_traffic_bytes_total\{.*direction="` + direction + `".*\} (\S+)$`)
	for _, match := range series.FindAllStringSubmatch(metrics, -1) {
		bytes, err := strconv.ParseFloat(match[1], 64)
		require.NoError(t, err)
		sum += bytes
	}
	return sum
}
