package main

import (
	"fmt"
	"os"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/server/relay/cost"
)

const (
	// relayRate, in bytes per second, leaves two cores some headroom.
	relayRate = 10e6
	// highRate, in bytes per second, is a load at which the cost per request no longer dominates.
	highRate = 30e6
	// probeInterval is no multiple of an upload interval, so that records arrive in every phase.
	probeInterval = time.Second / 23
	// warmUpWindow is the duration of one round of a warm-up.
	warmUpWindow = 14 * time.Second
	// timeScale is the factor by which a time-scaled run is slower. The Makefile builds the daemon for it.
	timeScale = 5
	// minViaStore is the share of a topic's bytes that must use the store for a window to count as relayed.
	minViaStore = 0.95
	// maxPutRate, in requests per second, keeps more frequent uploads from improving the latency rows.
	maxPutRate = 100
)

// relayGroup measures the latency, CPU use, cost and capacity of the relay.
func relayGroup(t *trial) (rows []Row) {
	m := &machine{}
	relay := startWalbridge(t, m, true)
	relay.warmUpRelay(t)

	relay.compareWith(t, startStock, func(t *trial, stock *cluster) {
		rows = append(rows, lowRateRows(t, relay, stock)...)
		rows = append(rows, highRateCPU(t, "relay.cpu/30MBps", relay, stock))
		rows = append(rows, scaledLatency(t, relay, stock))
	})

	relay.replaceStorage(t, latency.Standard, "")
	relay.runLoad(t, relayRate, 1, 3*time.Second)
	standard := relay.runLoad(t, relayRate, 1, 25*time.Second)
	rows = append(rows, dollarsPerGB("relay.dollars_per_gb_standard", cost.Regional, []window{standard}))

	relay.replaceStorage(t, latency.Express, "")
	// The relay's records are always encrypted.
	relay.compareWith(t, startStockWithTLS, func(t *trial, withTLS *cluster) {
		rows = append(rows, highRateCPU(t, "relay.cpu/30MBps-tls", relay, withTLS))
	})
	return m.labelWarmUp(append(rows, maxViaStore(t, relay)))
}

// compareWith starts a baseline cluster, warms it up, calls measure, and stops it. Only one baseline runs at a time, because
// two cores have no room for a second idle cluster at highRate.
func (c *cluster) compareWith(t *trial, start func(*trial, *machine) *cluster, measure func(t *trial, baseline *cluster)) {
	t.scope(func(t *trial) {
		baseline := start(t, c.machine)
		baseline.warmUp(t, highRate)
		c.machine.deprioritizeCompilers(t)
		c.enableRelay(t) // A warm-up may have caused a fallback.
		measure(t, baseline)
	})
	c.machine.jvms = c.brokerPIDs()
}

// lowRateRows returns the results at relayRate, and without traffic.
func lowRateRows(t *trial, relay, stock *cluster) []Row {
	ours, theirs := interleave(3, relay, stock, func(c *cluster) window { return c.runLoad(t, relayRate, 1, 10*time.Second) })
	rows := []Row{
		addedLatency(t, "relay.acks_all_added_p50", ours, theirs, 1),
		cpuPerGB(t, "relay.cpu", ours, theirs),
		dollarsPerGB("relay.dollars_per_gb", cost.Zonal, ours),
		idleCPU(t, relay, stock),
	}
	return append(rows, perUploadRows(ours)...)
}

// highRateCPU compares the CPU time at highRate.
func highRateCPU(t *trial, name string, relay, baseline *cluster) Row {
	// The daemons open their connections and learn the latencies.
	relay.runLoad(t, relayRate, 1, 3*time.Second)
	relay.runLoad(t, 2*relayRate, 1, 10*time.Second)
	ours, theirs := interleave(5, relay, baseline, func(c *cluster) window { return c.runLoad(t, highRate, 1, 6*time.Second) })
	return cpuPerGB(t, name, ours, theirs)
}

// scaledLatency compares the latency in a time-scaled run. It leaves the relay with time-scaled daemons and buckets.
func scaledLatency(t *trial, relay, stock *cluster) Row {
	binary, err := artifact.ScaledDaemon(timeScale)
	require.NoError(t, err)
	relay.replaceStorage(t, latency.Express.Scaled(timeScale), binary)
	relay.runLoad(t, relayRate, timeScale, 5*time.Second) // The daemons learn the latencies.
	ours, theirs := interleave(3, relay, stock, func(c *cluster) window {
		if c.isStock { // Its latency varies much less.
			return c.runLoad(t, relayRate, timeScale, 5*time.Second)
		}
		return c.runLoad(t, relayRate, timeScale, 20*time.Second)
	})
	return addedLatency(t, "relay.acks_all_added_p50/scaled", ours, theirs, timeScale)
}

// perUploadRows returns the work for one upload and its two reads.
func perUploadRows(windows []window) []Row {
	row := func(name, unit, note string, count func(window) float64) Row {
		r := compareWindows(name, unit, windows, nil, func(w window) float64 { return count(w) / w.usage[cost.Writes] })
		r.Note = note
		return r
	}
	rows := []Row{
		row("relay.context_switches_per_upload", "switches", "the daemons and the agents' threads",
			func(w window) float64 { return w.contextSwitches }),
		row("relay.allocations_per_upload", "allocations", "the daemons", func(w window) float64 { return w.allocations }),
	}
	if os.Geteuid() != 0 {
		logf("omitting relay.system_calls_per_upload: only root can count a daemon's system calls")
		return rows
	}
	return append(rows, row("relay.system_calls_per_upload", "reads and writes", "the daemons and the agents' threads",
		func(w window) float64 { return w.systemCalls }))
}

// warmUpRelay raises the rate in steps. At a high rate, cold brokers would fall back, and not compile the relay's code.
func (c *cluster) warmUpRelay(t *trial) {
	c.runLoad(t, relayRate/2, 1, 20*time.Second)
	if !quick {
		for range 10 {
			c.runLoad(t, relayRate, 1, warmUpWindow)
		}
	}
	c.warmUp(t, 2*relayRate)
}

func (c *cluster) warmUp(t *trial, rate float64) {
	c.machine.warmUp(t, c.brokerPIDs(), 3*time.Minute, func() { c.runLoad(t, rate, 1, warmUpWindow) })
}

// runLoad runs bulk traffic and the probe, both slower by the factor scale, and measures a window of duration d.
func (c *cluster) runLoad(t *trial, rate float64, scale int, d time.Duration) (w window) {
	t.scope(func(t *trial) {
		producers := []*producer{c.startBulk(t, rate/float64(scale)), c.startProbe(t, probeInterval*time.Duration(scale))}
		t.sleep(2 * time.Second) // The daemon's moving average of the rate has this time constant.
		w = c.observe(t, producers, func() { t.sleep(d) })
	})
	logf("%-9v %5.1f MB/s, probe p50 %5.1f ms; via store: bulk %.3f, probe %.3f; %3.0f PUT/s, %3.0f GET/s; "+
		"cores: brokers %.2f, daemons %.2f; %.0f%% busy", c, w.rate()/1e6, median(w.acks[probeTopic].latencies),
		viaStore(bulkTopic)(w), viaStore(probeTopic)(w), w.putRate(), w.usage[cost.Reads]/w.seconds,
		w.brokerCPU.Seconds()/w.seconds, w.daemonCPU.Seconds()/w.seconds, 100*w.busy)
	return w
}

func (w window) putRate() float64 { return w.usage[cost.Writes] / w.seconds }

// describeLoad returns the conditions of the relay's windows.
func describeLoad(ours []window) string {
	return fmt.Sprintf("%.1f MB/s, %.3f via store", meanOf(ours, window.rate)/1e6, meanOf(ours, viaStore(bulkTopic)))
}

// assertViaStore fails the trial if too small a share of a row's bytes used the store. The cold brokers of a quick run may
// fall back, and its rows are not stored.
func assertViaStore(t *trial, name string, share float64) {
	if !quick {
		assert.GreaterOrEqual(t, share, minViaStore, "%s: the share of the bytes that used the store", name)
	}
}

// addedLatency compares the probes' median latencies. The trial fails if the probe's own records did not use the store,
// because inline records are faster.
func addedLatency(t *trial, name string, ours, theirs []window, scale float64) Row {
	p50 := func(w window) float64 { return median(w.acks[probeTopic].latencies) / scale }
	share, puts := meanOf(ours, viaStore(probeTopic)), meanOf(ours, window.putRate)*scale
	assertViaStore(t, name, share)
	assert.LessOrEqual(t, puts, float64(maxPutRate), "%s: PUTs per second", name)
	row := compareWindows(name, "ms", ours, theirs, p50)
	row.Note = fmt.Sprintf("%.1f MB/s, %.0f PUT/s, probe %.3f via store; stock p50 %.1f ms",
		meanOf(ours, window.rate)*scale/1e6, puts, share, row.Baseline)
	return row.minusBaseline()
}

// cpuPerGB compares the CPU time per produced GB. The trial fails if the records did not use the store, because inline
// records take less time.
func cpuPerGB(t *trial, name string, ours, theirs []window) Row {
	assertViaStore(t, name, meanOf(ours, viaStore(bulkTopic)))
	row := compareWindows(name, "CPU-s/GB", ours, theirs, func(w window) float64 { return w.cores() / w.rate() * 1e9 })
	row.Note = describeLoad(ours)
	return row
}

// dollarsPerGB prices the counted requests and bytes. The baseline is the price of only the followers' record bytes,
// because a proxy to count the stock cluster's traffic would add to its latency.
func dollarsPerGB(name string, class cost.Class, ours []window) Row {
	const gb = 1 << 30 // As on the price lists.
	prices := cost.Storage{Class: class}.AssumedPrices()
	dollars := func(w window) float64 { return prices.Dollars(w.usage) / (w.rate() * w.seconds) * gb }
	row := compareWindows(name, "$/GB", ours, nil, dollars)
	row.Value = meanOf(ours, dollars)
	row.Baseline = prices.Dollars(cost.Usage{cost.CrossZone: crossAZFollowers * gb})
	row.Note = describeLoad(ours)
	return row
}

// idleCPU measures both clusters without traffic. They do not compete for the CPUs, so they share the windows.
func idleCPU(t *trial, relay, stock *cluster) Row {
	t.sleep(2 * time.Second)
	ours, theirs := make([]window, 3), make([]window, 3)
	for i := range ours {
		ours[i] = relay.observe(t, nil, func() {
			theirs[i] = stock.observe(t, nil, func() { t.sleep(5 * time.Second) })
		})
	}
	row := compareWindows("relay.idle_cpu", "cores", ours, theirs, window.cores)
	row.Note = fmt.Sprintf("of which daemons %.3f", medianOf(ours, func(w window) float64 { return w.daemonCPU.Seconds() / w.seconds }))
	return row
}

// maxViaStore raises the rate in steps of 10 %, and returns the last at which minViaStore of the offered bytes used the
// store. It is zero if highRate is too high.
func maxViaStore(t *trial, c *cluster) Row {
	row := Row{Name: "relay.max_via_store", Unit: "MB/s"}
	for rate := highRate; ; rate *= 1.1 {
		w := c.runLoad(t, rate, 1, 5*time.Second) // A lagging follower falls back after 3 s.
		share := w.stored[bulkTopic] / (rate * w.seconds * crossAZFollowers)
		if share < minViaStore || quick && row.Value > 0 {
			row.Note = fmt.Sprintf("%.3f via store at %.1f MB/s", share, rate/1e6)
			return row
		}
		row.Value, row.Busy = rate/1e6, w.busy
	}
}
