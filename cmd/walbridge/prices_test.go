package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/relay/cost"
)

func TestLoadPrices(t *testing.T) {
	const virginia, oregon = "s3://logs--use1-az4--x-s3", "s3://logs--usw2-az1--x-s3"
	overrides := writeFile(t, "write_1000: 0.002\n")
	for _, tc := range []struct {
		name      string
		urls      []string
		overrides string
		known     bool
		writes    float64
	}{
		{"S3 Express in us-east-1", []string{virginia, "s3://logs--use1-az6--x-s3"}, "", true, 0.00113},
		{"another region", []string{oregon}, "", false, 0},
		{"two regions", []string{virginia, oregon}, "", false, 0},
		{"plain S3", []string{"s3://logs?region=us-east-1"}, "", false, 0},
		{"directories", []string{"file:///srv/a"}, "", false, 0},
		{"two clouds", []string{virginia, "azblob://account/container"}, "", false, 0},
		{"overrides", []string{virginia}, overrides, true, 0.002},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := &config.Config{Relay: config.Relay{Prices: tc.overrides}}
			for _, u := range tc.urls {
				c.Zones = append(c.Zones, config.Zone{URL: u})
			}
			prices, err := loadPrices(c)
			require.NoError(t, err)
			if known := len(prices.Unknown()) == 0; known != tc.known || prices[cost.Writes].USD != tc.writes {
				t.Errorf("known %v, %v", known, prices)
			}
		})
	}
	azure, err := loadPrices(&config.Config{Zones: []config.Zone{{URL: "azblob://account/container"}}})
	if crossing, ok := azure[cost.CrossZone]; err != nil || !ok || crossing.USD != 0 {
		t.Errorf("Azure: got %v, %v; want free cross-AZ traffic", azure, err)
	}
	if _, err := loadPrices(&config.Config{Relay: config.Relay{Prices: "/nonexistent"}}); err == nil {
		t.Error("a missing file was accepted")
	}
}
