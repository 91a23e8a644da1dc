package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/bench/clients"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/process"
)

// steadyDuration is the duration of one measurement of a steady producer.
const steadyDuration = 4 * time.Second

// steadyResult is one measurement of a steady producer.
type steadyResult struct {
	measurement
	// corePercent is the CPU use of the producer's process, without JIT compilation.
	corePercent float64
}

// producersGroup measures the CPU time of each library's producer with the recommended settings, on one relayed partition.
// The baseline is the application before that: the same library with its defaults, on stock Kafka.
func producersGroup(t *trial) (rows []Row) {
	m := &machine{jvmOptions: []string{clients.OnlyC1}}
	relay, stock := startWalbridge(t, m, walbridgeOptions{}), startStock(t, m)
	relay.runLoad(t, neighborRate, warmUpDuration) // Cold brokers would fall back.
	for _, library := range clients.SteadyLibraries {
		ours, theirs := interleave(3, relay, stock, func(c *cluster) steadyResult { return c.measureSteady(t, library) })
		corePercent := func(r steadyResult) float64 { return r.corePercent }
		row := medianRow("producers.cpu/"+library, "% of a core", valuesOf(ours, corePercent), valuesOf(theirs, corePercent))
		row.Busy = meanOf(ours, steadyResult.busyShare)
		share := meanOf(ours, func(r steadyResult) float64 { return viaStore(probeTopic)(r.measurement) })
		assertViaStore(t, row.Name, share)
		row.Note = fmt.Sprintf("%d records/s on one partition; %.3f via store", clients.SteadyRate, share)
		rows = append(rows, row)
		logf("measured %s", library)
	}
	return rows
}

// measureSteady runs a producer next to bulk traffic, which makes the use of the buckets worth their price.
func (c *cluster) measureSteady(t *trial, library string) (r steadyResult) {
	if !c.isStock {
		c.enableRelay(t) // An earlier round may have caused a fallback.
	}
	t.scope(func(t *trial) {
		bulk := c.startBulk(t, neighborRate)
		warm := c.probeRecords(t) + 3*clients.SteadyRate
		steady := clients.Steady{Library: library, IsTuned: !c.isStock, Brokers: c.Cluster.Addresses(), Topic: probeTopic}
		p, err := clients.StartSteady(t.tempDir(""), steady)
		require.NoError(t, err)
		t.stopWith(p.Kill)
		require.NoError(t, await.Until(t.ctx, time.Minute, library+" has warmed up", func(context.Context) error {
			require.NoError(t, p.ExitErr())
			if c.probeRecords(t) < warm {
				return errors.New("it has sent too few records")
			}
			return nil
		}))

		cpuTime := func() time.Duration {
			used, cpuErr := process.CPUTime(p.PID())
			require.NoError(t, cpuErr)
			return used - compilerTime(t, p.PID())
		}
		var records int64
		var used time.Duration
		r.measurement = c.observe(t, []*producer{bulk}, func() {
			recordsBefore, usedBefore := c.probeRecords(t), cpuTime()
			t.sleep(steadyDuration)
			records, used = c.probeRecords(t)-recordsBefore, cpuTime()-usedBefore
		})
		require.NoError(t, p.ExitErr())
		r.corePercent = 100 * used.Seconds() / r.seconds
		r.acks[probeTopic] = acks{bytes: float64(records * clients.RecordBytes)}
		assert.InEpsilon(t, clients.SteadyRate, float64(records)/r.seconds, 0.2, "the records/s of %s on the %v cluster", library, c)
	})
	return r
}

// probeRecords returns the number of records that the probe topic has committed.
func (c *cluster) probeRecords(t *trial) int64 {
	ends, err := c.Admin().ListEndOffsets(t.ctx, probeTopic)
	require.NoError(t, errors.Join(err, ends.Error()))
	return ends[probeTopic][0].Offset
}
