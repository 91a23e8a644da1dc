package cost_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/server/cost"
)

func TestEveryPriceHasASource(t *testing.T) {
	known := cost.ListPrices()
	for _, c := range known.Clouds {
		for class, prices := range c.Prices {
			for item, p := range prices {
				require.Regexp(t, `^20\d\d-\d\d(-\d\d)? https://`, p.Date+" "+p.Source, "%s %s %v", c.Name, class, item)
			}
		}
	}
	for _, s := range known.Services {
		require.Regexp(t, "^https://", s.Source, s.Name)
	}
}

// The example from the S3 FAQ: 1,000,000 writes and 9,000,000 reads of 10 KB, and 10 GB stored for a month.
func TestDollars(t *testing.T) {
	aws, err := cost.ListPrices().Cloud("aws-us-east-1")
	require.NoError(t, err)
	got := aws.Prices[cost.Zonal].Dollars(cost.Usage{
		cost.Writes: 1e6, cost.Reads: 9e6, cost.Written: 1e6 * 10 << 10,
		cost.Read: 9e6 * 10 << 10, cost.StoredMonth: 10 << 30,
	})
	require.InDelta(t, 2.58, got, 0.005)
	require.Empty(t, aws.Prices[cost.Zonal].Unknown())
}

func TestAssumedPrices(t *testing.T) {
	for class, write := range map[cost.Class]float64{"": 0.00113, cost.Zonal: 0.00113, cost.Regional: 0.005} {
		known := cost.Prices{cost.CrossZone: {USD: 0}}
		got := cost.Storage{Class: class, Prices: known}.AssumedPrices()
		require.Empty(t, got.Unknown(), class)
		require.Equal(t, write, got[cost.Writes].USD, class)
		require.Zero(t, got[cost.CrossZone].USD, "a known price of zero was replaced")
		require.Len(t, known, 1, "the known prices were modified")
	}
	require.Equal(t, 0.02, cost.Storage{}.AssumedPrices()[cost.CrossZone].USD)
}

// The daemon and the report show dollars only if no price is unknown.
func TestCloudsThatChargeForCrossAZTrafficHaveAllPrices(t *testing.T) {
	for _, cloud := range cost.ListPrices().Clouds {
		for class, prices := range cloud.Prices {
			if prices[cost.CrossZone].USD > 0 {
				require.Empty(t, prices.Unknown(), "%s %s", cloud.Name, class)
			}
			require.Equal(t, cloud.Name == "aws", len(prices.Assumed()) > 0, "%s %s", cloud.Name, class)
		}
	}
}

func TestDetect(t *testing.T) {
	known := cost.ListPrices()
	for _, tc := range []struct{ racks, want string }{
		{"us-east-1a us-east-1b us-east-1f", "aws-us-east-1"},
		{"use1-az4 use1-az6", "aws-us-east-1"},
		{"eu-west-1a eu-west-1b", "aws"},
		{"ap-northeast-1a ap-northeast-1c", "aws"},
		{"us-gov-west-1a us-gov-west-1b", ""}, // GovCloud has different prices.
		{"apne1-az1 euw1-az2", "aws"},
		{"us-central1-a us-central1-f", "gcp"},
		{"europe-west4-a", "gcp"},
		{"eastus2-1 eastus2-3", "azure"},
		{"westeurope-1 westeurope-2", "azure"},
		{"us-east-1a rack-7", ""},
		{"zone-a zone-b", ""},
		{"zone-1 rack-2 az-3", ""},
		{"1 2 3", ""},
		{"", ""},
	} {
		got, found := known.Detect(strings.Fields(tc.racks))
		require.Equal(t, tc.want, got.Name, tc.racks)
		require.Equal(t, tc.want != "", found, tc.racks)
	}
	for host, want := range map[string]string{
		"b-1.orders.x1y2z3.c4.kafka.eu-west-1.amazonaws.com":    "Amazon MSK",
		"ec2-198-51-100-1.eu-west-1.compute.amazonaws.com":      "",
		"boot-ab12.c3.kafka-serverless.us-east-1.amazonaws.com": "Amazon MSK",
		"kafka.example.org": "",
	} {
		got, _ := known.Managed(host)
		require.Equal(t, want, got.Name, host)
	}
	_, err := known.Cloud("aws-mars-1")
	require.ErrorContains(t, err, "azure")
}

func TestReplace(t *testing.T) {
	for _, tc := range []struct{ file, want string }{
		{"# with our discount\ncross_az_gb: 0.012\nwrite_1000: 0.0005\n", ""},
		{"cross_zone: 0.012", `"cross_zone": must be one of cross_az_gb, write_1000`},
		{"cross_az_gb: cheap", "cheap"},
		{"cross_az_gb: -1", "0 or more"},
		{"cross_az_gb: .nan", "must be a number"},
		{"cross_az_gb: .inf", "must be a number"},
		{"write_1000:  # not filled in", "write_1000: must be a number"},
	} {
		path := filepath.Join(t.TempDir(), "prices.yaml")
		require.NoError(t, os.WriteFile(path, []byte(tc.file), 0o600))
		aws, err := cost.ListPrices().Cloud("aws")
		require.NoError(t, err)
		prices := aws.Prices[cost.Zonal]
		require.Contains(t, prices.Assumed(), cost.Writes)
		err = prices.Replace(path)
		if tc.want != "" {
			require.ErrorContains(t, err, tc.want)
			require.ErrorContains(t, err, path)
			continue
		}
		require.NoError(t, err)
		require.Equal(t, 0.012, prices[cost.CrossZone].USD)
		require.NotContains(t, prices.Assumed(), cost.Writes)
	}
}

func FuzzReplace(f *testing.F) {
	f.Add("cross_az_gb: 0.012\nwrite_1000: 5e-4\n")
	f.Add("!include prices.yaml\n")
	f.Add("cross_az_gb: &a !!float 1\n<<: {write_1000: *a}\n")
	path := filepath.Join(f.TempDir(), "prices.yaml")
	f.Fuzz(func(t *testing.T, text string) {
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		prices := cost.Prices{}
		if err := prices.Replace(path); err != nil {
			require.ErrorContains(t, err, path)
		}
		for _, price := range prices {
			require.GreaterOrEqual(t, price.USD, 0.0)
		}
	})
}
