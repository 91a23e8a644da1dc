package main

import (
	"fmt"
	"runtime"
	"time"
)

const (
	// minCores leaves room for two clusters and their optimizing compilers. With fewer, the warm-up does not finish.
	minCores = 4
	// lowRate and highRate are in bytes per second. At highRate, the cost per request no longer dominates.
	lowRate, highRate = 10e6, 30e6
	// warmUpDuration is the duration of one round of a warm-up.
	warmUpDuration = 14 * time.Second
)

// cpuGroup compares the CPU time of the relay with that of stock Kafka.
func cpuGroup(t *trial) []Row {
	if cores := runtime.NumCPU(); cores < minCores {
		logf("omitting the group cpu: it needs %d cores, and this machine has %d", minCores, cores)
		return nil
	}
	m := &machine{}
	relay := startWalbridge(t, m, walbridgeOptions{})
	// At a high rate, cold brokers would fall back, and not compile the relay's code.
	relay.runLoad(t, lowRate/2, 20*time.Second)
	relay.warmUp(t, lowRate)
	stock := startStock(t, m)
	stock.warmUp(t, highRate)
	m.deprioritizeCompilers(t)
	return m.labelWarmUp([]Row{cpuPerGB(t, relay, stock, lowRate), cpuPerGB(t, relay, stock, highRate)})
}

func (c *cluster) warmUp(t *trial, rate float64) {
	c.machine.warmUp(t, c.brokerPIDs(), 5*time.Minute, func() { c.runLoad(t, rate, warmUpDuration) })
}

// cpuPerGB compares the CPU time per produced GB. The trial fails if the records did not use the store, because inline
// records take less time.
func cpuPerGB(t *trial, relay, stock *cluster, rate float64) Row {
	relay.enableRelay(t)                   // A warm-up may have caused a fallback.
	relay.runLoad(t, rate, 10*time.Second) // The daemons open their connections and learn the latencies.
	ours, theirs := interleave(5, relay, stock, func(c *cluster) measurement { return c.runLoad(t, rate, 6*time.Second) })
	name := fmt.Sprintf("cpu.relay/%.0fMBps", rate/1e6)
	assertViaStore(t, name, meanOf(ours, viaStore(bulkTopic)))
	return compareMeasurements(name, "CPU-s/GB", ours, theirs, func(w measurement) float64 { return w.cores() / w.rate() * 1e9 })
}
