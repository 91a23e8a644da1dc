package costmodel

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/server/cost"
)

// The following functions return a service's dollars for the S3 requests of one month. The guide cites their prices.

func kmsDollars(requests float64) float64 { return requests / 10_000 * 0.03 }

func cloudTrailDollars(requests float64) float64 { return requests / 100_000 * 0.10 }

func guardDutyDollars(requests float64) float64 {
	millions := requests / 1e6
	firstTier := min(millions, 500)
	secondTier := min(millions-firstTier, 4500)
	thirdTier := millions - firstTier - secondTier
	return firstTier*0.80 + secondTier*0.40 + thirdTier*0.20
}

// TestChargesOfOtherServices checks a table in the AWS guide. WALBRIDGE_WRITE=1 regenerates it.
func TestChargesOfOtherServices(t *testing.T) {
	const (
		guide      = "../../../docs/guides/aws.md"
		start      = "-run TestChargesOfOtherServices -->\n"
		end        = "<!-- End of the generated table -->"
		stockPerGB = 0.04
		rate       = 30e6
	)
	table := "\n| bucket | service | 3 brokers | 12 brokers | 90 brokers |\n|---|---|---|---|---|\n"
	for _, row := range []struct {
		label   string
		policy  Policy
		profile latency.Profile
		dollars func(requests float64) float64
	}{
		{"S3 Standard | KMS without a Bucket Key", standard, latency.Standard, kmsDollars},
		{"S3 Standard | CloudTrail data events", standard, latency.Standard, cloudTrailDollars},
		{"S3 Standard | GuardDuty S3 Protection", standard, latency.Standard, guardDutyDollars},
		{"S3 Express | CloudTrail data events", express, latency.Express, cloudTrailDollars},
		{"S3 Express | GuardDuty S3 Protection", express, latency.Express, guardDutyDollars},
	} {
		table += "| " + row.label + " |"
		for _, brokers := range []int{3, 12, 90} {
			plan, _ := row.policy.Forecast(loadOf(rate, 2, brokers/3), row.profile.Medians)
			brokerSeconds := float64(brokers) * cost.Month.Seconds()
			requests := (plan.Second.Writes + plan.Second.Reads) * brokerSeconds
			gigabytes := rate * brokerSeconds / (1 << 30)
			perGB := row.dollars(requests) / gigabytes
			if perGB > stockPerGB {
				table += fmt.Sprintf(" **%.3f** |", perGB)
			} else {
				table += fmt.Sprintf(" %.3f |", perGB)
			}
		}
		table += "\n"
	}
	table += "\n"

	page, err := os.ReadFile(guide)
	require.NoError(t, err)
	before, rest, _ := strings.Cut(string(page), start)
	documented, after, isFound := strings.Cut(rest, end)
	require.True(t, isFound, "the guide lacks the table's markers")
	if os.Getenv("WALBRIDGE_WRITE") != "" {
		require.NoError(t, os.WriteFile(guide, []byte(before+start+table+end+after), 0o644))
		return
	}
	require.Equal(t, table, documented, "the guide is stale; rerun this test with WALBRIDGE_WRITE=1")
}
