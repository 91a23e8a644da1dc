package main

import (
	"fmt"
	"os"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/walbridge/walbridge/bench/clients"
	"github.com/walbridge/walbridge/server/cost"
)

const (
	// probeInterval is no multiple of an upload interval, so that records arrive in every phase.
	probeInterval = time.Second / 23
	// minViaStore is the share of a topic's bytes that must use the store for a measurement to count as relayed.
	minViaStore = 0.95
)

// relayGroup reports only results that hardly depend on the host: times from the simulator, and counts from real brokers.
func relayGroup(t *trial) []Row {
	rows := simulatedRows(t)
	t.scope(func(t *trial) { rows = append(rows, countedRows(t)...) })
	return rows
}

// countedRows returns the cost and the work of uploads on real brokers. The high latency target gives fewer than 30 uploads per
// second and long timeouts, so that two slow cores do not fall back.
func countedRows(t *trial) []Row {
	const rate = 5e6
	c := startWalbridge(t, &machine{jvmOptions: []string{clients.OnlyC1}}, walbridgeOptions{countsCrossAZ: true, latencyTarget: "100ms"})
	c.runLoad(t, rate/2, 15*time.Second)
	c.enableRelay(t) // Cold brokers may have fallen back.
	c.runLoad(t, rate, 10*time.Second)
	measurements := alternate(3, []*cluster{c}, func(c *cluster) measurement { return c.runLoad(t, rate, 8*time.Second) })[0]

	share := compareMeasurements("relay.via_store", "share", measurements, nil, viaStore(bulkTopic))
	share.Value = meanOf(measurements, viaStore(bulkTopic))
	share.Note = fmt.Sprintf("%.1f MB/s, %.0f PUT/s", meanOf(measurements, measurement.rate)/1e6, meanOf(measurements, measurement.putRate))
	assertViaStore(t, share.Name, share.Value)
	return append([]Row{share, dollarsPerGB(measurements)}, perUploadRows(measurements)...)
}

// perUploadRows returns the work for one upload and its two reads.
func perUploadRows(measurements []measurement) []Row {
	row := func(name, unit, note string, count func(measurement) float64) Row {
		r := compareMeasurements(name, unit, measurements, nil, func(w measurement) float64 { return count(w) / w.usage[cost.Writes] })
		r.Note = note
		return r
	}
	rows := []Row{
		row("relay.context_switches_per_upload", "switches", "the daemons and the agents' threads",
			func(w measurement) float64 { return w.contextSwitches }),
		row("relay.allocations_per_upload", "allocations", "the daemons", func(w measurement) float64 { return w.allocations }),
	}
	if os.Geteuid() != 0 {
		logf("omitting relay.system_calls_per_upload: only root can count a daemon's system calls")
		return rows
	}
	return append(rows, row("relay.system_calls_per_upload", "reads and writes", "the daemons and the agents' threads",
		func(w measurement) float64 { return w.systemCalls }))
}

// runLoad runs bulk traffic and the probe, and measures for the duration d.
func (c *cluster) runLoad(t *trial, rate float64, d time.Duration) (w measurement) {
	t.scope(func(t *trial) {
		producers := []*producer{c.startBulk(t, rate), c.startProbe(t, probeInterval)}
		t.sleep(2 * time.Second) // The daemon's moving average of the rate has this time constant.
		w = c.observe(t, producers, func() { t.sleep(d) })
	})
	logf("%-9v %5.1f MB/s, probe p50 %5.1f ms; via store: bulk %.3f, probe %.3f; %3.0f PUT/s, %3.0f GET/s; "+
		"cores: brokers %.2f, daemons %.2f; %.0f%% busy", c, w.rate()/1e6, median(w.acks[probeTopic].latencies),
		viaStore(bulkTopic)(w), viaStore(probeTopic)(w), w.putRate(), w.usage[cost.Reads]/w.seconds,
		w.brokerCPU.Seconds()/w.seconds, w.daemonCPU.Seconds()/w.seconds, 100*w.busy)
	return w
}

func (w measurement) putRate() float64 { return w.usage[cost.Writes] / w.seconds }

// assertViaStore fails the trial if too small a share of a row's bytes used the store. The cold brokers of a quick run may
// fall back, and its rows are not stored.
func assertViaStore(t *trial, name string, share float64) {
	if !quick {
		assert.GreaterOrEqual(t, share, minViaStore, "%s: the share of the bytes that used the store", name)
	}
}

// dollarsPerGB prices the counted requests and bytes. The baseline is the price of only the followers' record bytes.
func dollarsPerGB(ours []measurement) Row {
	const gb = 1 << 30 // As on the price lists.
	prices := cost.Storage{Class: cost.Zonal}.AssumedPrices()
	dollars := func(w measurement) float64 { return prices.Dollars(w.usage) / (w.rate() * w.seconds) * gb }
	row := compareMeasurements("relay.dollars_per_gb", "$/GB", ours, nil, dollars)
	row.Value = meanOf(ours, dollars)
	row.Baseline = prices.Dollars(cost.Usage{cost.CrossZone: crossAZFollowers * gb})
	return row
}
