package exporter

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/internal/sim"
	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/report/ledger"
	"github.com/walbridge/walbridge/server/cost"
)

const maxSeries = 100

// newExporter returns one without overhead, at a price of one dollar per byte.
func newExporter() *Exporter {
	return New(Options{MaxSeries: maxSeries, Network: ledger.Network{MTU: 1e18}, Prices: cost.Prices{cost.CrossZone: {USD: 1 << 30}}})
}

// scrape returns the series of a metric. Their names are the label values, in the order of the labels' names.
func scrape(t *testing.T, e *Exporter, metric string) map[string]float64 {
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(e)
	families, err := registry.Gather()
	require.NoError(t, err)
	values := map[string]float64{}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			var names []string
			for _, label := range m.GetLabel() {
				names = append(names, label.GetValue())
			}
			if family.GetName() == metric {
				values[strings.Join(names, ",")] = m.GetCounter().GetValue()
			}
		}
	}
	return values
}

func poll(traffic ledger.Traffic) Poll {
	return Poll{
		Interval: ledger.Interval{Brokers: map[int32]ledger.Usage{1: {Traffic: traffic}}},
		Cluster:  cluster.Cluster{Brokers: map[int32]cluster.Broker{1: {Zone: "a"}, 2: {Zone: "b"}}},
	}
}

func produced(application, zone string) ledger.Key {
	key := ledger.Key{Direction: ledger.Produce, BrokerZone: "a", PeerZone: zone, Topic: "t"}
	key.Client.Name = application
	return key
}

func bytes(n float64) ledger.Counters { return ledger.Counters{ledger.RecordBytes: n} }

func TestDollars(t *testing.T) {
	e := newExporter()
	traffic := ledger.Traffic{
		produced("remote", "b"): bytes(30), produced("local", "a"): bytes(10), produced("hidden", ""): bytes(40),
		{Direction: ledger.Replicate, BrokerZone: "a", PeerZone: "b", Topic: "t"}: bytes(80),
	}
	e.Add(poll(traffic))
	before := scrape(t, e, "walbridge_traffic_dollars_total")
	e.Add(poll(traffic))
	increases := map[string]string{}
	for name, value := range scrape(t, e, "walbridge_traffic_dollars_total") {
		if value != before[name] {
			increases[name] = fmt.Sprintf("%.0f", value-before[name])
		}
	}
	require.Equal(t, map[string]string{
		"remote,produce,b,,a,t": "30", "remote,replicate,a,,b,t": "30", "local,replicate,a,,b,t": "10", "hidden,replicate,a,,b,t": "40",
		"hidden,produce,unknown,,a,t": "20",
	}, increases)
}

// Applications come and go, and scrapes are irregular. The differences between consecutive samples, which is what
// increase() adds up, must equal the traffic.
func TestCountersUnderChurn(t *testing.T) {
	r := rand.New(rand.NewPCG(sim.Seed(t), 0))
	e := newExporter()
	e.Add(poll(nil))
	previous := scrape(t, e, "walbridge_traffic_bytes_total")
	var sent, counted float64
	for round := range 300 {
		traffic := ledger.Traffic{produced("steady", "b"): bytes(1e6)}
		for range 50 {
			traffic.Add(produced(fmt.Sprint("job", round+r.IntN(100)), "b"), bytes(float64(r.IntN(10_000))))
		}
		for _, c := range traffic {
			sent += c[ledger.RecordBytes]
		}
		e.Add(poll(traffic))
		if r.IntN(3) == 0 {
			continue
		}
		current := scrape(t, e, "walbridge_traffic_bytes_total")
		require.LessOrEqual(t, len(current), maxSeries)
		require.Contains(t, current, "steady,produce,b,,a,t")
		for name, value := range current {
			earlier, existed := previous[name]
			if !existed || value < earlier {
				require.Zero(t, value, "%s must start at zero", name)
				require.NotContains(t, name, other)
				continue
			}
			counted += value - earlier
		}
		require.InEpsilon(t, sent, counted, 1e-9)
		previous = current
	}
	require.Len(t, previous, maxSeries)
}
