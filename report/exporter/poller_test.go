package exporter

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/client/subnets"
	"github.com/walbridge/walbridge/integration/harness/fakekafka"
)

func TestExporterWithoutAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network kfake.VirtualNetwork
		kafka, err := fakekafka.Start(fakekafka.Config{
			Racks:  []string{"a", "b", "c"},
			Topics: map[string]float64{"t": 9000},
			Groups: []fakekafka.Group{{ID: "billing", Topic: "t", Address: "10.0.0.1"}, {ID: "secret", IsDenied: true}},
		}, kfake.ListenFn(network.Listen), kfake.Ports(9092, 9093, 9094))
		require.NoError(t, err)
		defer kafka.Close()
		client, err := kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()...), kgo.Dialer(network.DialContext))
		require.NoError(t, err)
		defer client.Close()
		zones, err := subnets.Parse("10.0.0.0/8=b")
		require.NoError(t, err)
		var log strings.Builder
		poller := &Poller{Client: client, Subnets: zones, Log: slog.New(slog.NewTextHandler(&log, nil))}

		first, err := poller.Start(t.Context())
		require.NoError(t, err)
		assert.Equal(t, BrokerCounts{Estimated: 3}, first.BrokerCounts)
		e := newExporter()
		var dollars map[string]float64
		for range 3 {
			time.Sleep(10 * time.Second)
			e.Add(poller.Next(t.Context()))
			dollars = scrape(t, e, "walbridge_traffic_dollars_total")
		}

		// The named series have the last two polls, of 30,000 bytes per partition each.
		assert.InDelta(t, 60_000, dollars["billing,consume,a,,b,t"], 1)
		assert.InDelta(t, 60_000, dollars["(producers),replicate,a,,b,t"], 1)
		assert.InDelta(t, 40_000, dollars["(producers),produce,unknown,,a,t"], 1)
		assert.Equal(t, 1, strings.Count(log.String(), "lacks the Describe permission"), log.String())
	})
}
