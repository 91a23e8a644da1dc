package daemonconfig

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/cost"
)

func TestPrices(t *testing.T) {
	const virginia, oregon = "s3://logs--use1-az4--x-s3", "s3://logs--usw2-az1--x-s3"
	const standard, azure = "s3://logs?region=us-east-1", "azblob://account/container"
	for _, tc := range []struct {
		name, urls, overrides string
		class                 cost.Class
		crossAZ, writes       float64 // -1 if unknown
		wantErr               bool
	}{
		{"S3 Express in us-east-1", virginia + " s3://logs--use1-az6--x-s3", "", cost.Zonal, 0.02, 0.00113, false},
		{"another region", oregon, "", cost.Zonal, 0.02, 0.00113, false},
		{"two regions", virginia + " " + oregon, "", cost.Zonal, -1, -1, false},
		{"S3 Standard", standard, "", cost.Regional, 0.02, 0.005, false},
		{"S3 Standard in another region", "s3://logs?region=eu-west-3", "", cost.Regional, 0.02, 0.005, false},
		{"S3 Standard without a region", "s3://logs", "", cost.Regional, -1, -1, false},
		{"an S3-compatible store", standard + "&endpoint=http://minio:9000", "", cost.Regional, -1, -1, false},
		{"such a store with a zonal name", virginia + "?endpoint=http://minio:9000", "", cost.Zonal, -1, -1, false},
		{"an endpoint of AWS", standard + "&endpoint=https://s3.us-east-1.amazonaws.com", "", cost.Regional, 0.02, 0.005, false},
		{"mixed classes", standard + " " + virginia, "", cost.Regional, 0.02, 0.005, false},
		{"regional GCS", "gs://logs?mode=regional", "", cost.Regional, 0.01, 0.005, false},
		{"a mode in capitals", "gs://logs?mode=REGIONAL", "", cost.Regional, 0.01, 0.005, false},
		{"GCS without a mode", "gs://logs", "", cost.Zonal, 0.01, 0.000643, false},
		{"Azure", azure, "", cost.Regional, 0, -1, false},
		{"directories", "file:///srv/a", "", cost.Zonal, -1, -1, false},
		{"two clouds", virginia + " " + azure, "", cost.Regional, -1, -1, false},
		{"overrides", virginia, "write_1000: 0.002", cost.Zonal, 0.02, 0.002, false},
		{"invalid overrides", standard, "write_1000: 0.002\nbeer: 1", cost.Regional, 0.02, 0.005, true},
		{"invalid URL", "ftp://logs " + standard, "", cost.Regional, 0.02, 0.005, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := &config.Config{}
			if tc.overrides != "" {
				c.Relay.Prices = filepath.Join(t.TempDir(), "prices.yaml")
				require.NoError(t, os.WriteFile(c.Relay.Prices, []byte(tc.overrides), 0o600))
			}
			for _, u := range strings.Fields(tc.urls) {
				c.Zones = append(c.Zones, config.Zone{URL: u})
			}
			storage, err := Prices(c)
			require.Equal(t, tc.wantErr, err != nil, "error: %v", err)
			require.Equal(t, tc.class, storage.Class)
			for item, want := range map[cost.Item]float64{cost.CrossZone: tc.crossAZ, cost.Writes: tc.writes} {
				got, ok := storage.Prices[item]
				if !ok {
					got.USD = -1
				}
				require.Equal(t, want, got.USD, item.String())
			}
		})
	}
}

func TestPricesFollowTheEndpointOfTheEnvironment(t *testing.T) {
	sharedConfig := filepath.Join(t.TempDir(), "config")
	require.NoError(t, os.WriteFile(sharedConfig, []byte("[default]\nendpoint_url = http://minio:9000\n"), 0o600))
	for _, tc := range []struct {
		variable, value, parameters string
		hasPrices                   bool
	}{
		{"AWS_ENDPOINT_URL", "http://minio:9000", "", false},
		{"AWS_ENDPOINT_URL_S3", "http://minio:9000", "", false},
		{"AWS_CONFIG_FILE", sharedConfig, "", false},
		{"AWS_ENDPOINT_URL", "https://s3.us-east-1.amazonaws.com", "", true},
		{"AWS_ENDPOINT_URL", "http://minio:9000", "&endpoint=https://s3.us-east-1.amazonaws.com", true},
		{"AWS_ENDPOINT_URL_STS", "http://minio:9000", "", true},
		{"AWS_PROFILE", "missing", "", true},
	} {
		t.Run(tc.variable, func(t *testing.T) {
			t.Setenv(tc.variable, tc.value)
			storage, err := Prices(&config.Config{Zones: []config.Zone{{URL: "s3://logs?region=us-east-1" + tc.parameters}}})
			require.NoError(t, err)
			require.Equal(t, tc.hasPrices, len(storage.Prices) > 0)
		})
	}
}
