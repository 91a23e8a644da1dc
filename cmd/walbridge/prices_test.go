package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/relay/cost"
)

// Prices are those of the zones in the buckets' names. None is guessed for other stores.
func TestPricesOfTheZones(t *testing.T) {
	const virginia, oregon = "s3://logs--use1-az4--x-s3", "s3://logs--usw2-az1--x-s3"
	own := filepath.Join(t.TempDir(), "prices.yaml")
	if err := os.WriteFile(own, []byte("write_1000: 0.002\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		name   string
		urls   []string
		own    string
		known  bool
		writes float64
	}{
		{"S3 Express in us-east-1", []string{virginia, "s3://logs--use1-az6--x-s3"}, "", true, 0.00113},
		{"another region", []string{oregon}, "", false, 0},
		{"two regions", []string{virginia, oregon}, "", false, 0},
		{"plain S3", []string{"s3://logs?region=us-east-1"}, "", false, 0},
		{"directories", []string{"file:///srv/a"}, "", false, 0},
		{"two clouds", []string{virginia, "azblob://account/container"}, "", false, 0},
		{"own", []string{virginia}, own, true, 0.002},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := &config.Config{Relay: config.Relay{Prices: tc.own}}
			for _, u := range tc.urls {
				c.Zones = append(c.Zones, config.Zone{URL: u})
			}
			prices, err := pricesOf(c)
			if err != nil {
				t.Fatal(err)
			}
			if known := len(prices.Unknown()) == 0; known != tc.known || prices[cost.Writes].USD != tc.writes {
				t.Errorf("known %v, %v", known, prices)
			}
		})
	}
	azure, err := pricesOf(&config.Config{Zones: []config.Zone{{URL: "azblob://account/container"}}})
	if crossing, ok := azure[cost.CrossZone]; err != nil || !ok || crossing.USD != 0 {
		t.Errorf("on Azure, traffic between zones costs nothing: %v, %v", azure, err)
	}
	if _, err := pricesOf(&config.Config{Relay: config.Relay{Prices: "/nonexistent"}}); err == nil {
		t.Error("a missing file was accepted")
	}
}
