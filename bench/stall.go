package main

import (
	"context"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/integration/harness/disruption"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// undisturbed is the baseline of the stall rows: the highest latency without an event.
var undisturbed = disruption.Disruption{
	Name:  "undisturbed",
	Apply: func(context.Context, *disruption.Probe) (disruption.Repair, error) { return nil, nil },
}

// stallGroup measures the highest acks=all latency during each disruption. The relay suite checks their safety.
func stallGroup(t *trial) (rows []Row) {
	bed, err := testbed.Start(t.ctx, testbed.Config{
		Dir: t.tempDir(testbed.TmpfsDir()), Latency: latency.Express, NoProxies: true, RelayAll: true, FreeRequests: true,
		Kafka: kafka.Config{Properties: map[string]string{"num.replica.fetchers": "2"}},
	})
	require.NoError(t, err)
	t.stopWith(bed.Close)
	t.cleanup(bed.ExitErr)
	require.NoError(t, disruption.CreateMeshTopic(t.ctx, bed))
	require.NoError(t, bed.Relay(t.ctx, true))
	probe, err := disruption.StartProbe(t.ctx, bed, probeTopic)
	require.NoError(t, err)
	t.stopWith(probe.Close)

	disruptions := append(disruption.DaemonsAndBuckets(), disruption.LeaderElections, disruption.MaxSizeBatches)
	if !quick {
		for range 5 { // Warm up the JVMs, on both the direct and the relayed path.
			measureStall(t, probe, disruption.RelayToggled)
		}
	}
	rows = append(rows, measureStall(t, probe, undisturbed))
	for _, d := range disruptions {
		row := measureStall(t, probe, d)
		logf("%s: %.0f ms", d.Name, row.Value)
		rows = append(rows, row)
	}
	return rows
}

// measureStall applies a disruption, and measures until a second's worth of records has been acknowledged after it. It
// then repairs the fault, and returns once the probe is relayed again.
func measureStall(t *trial, probe *disruption.Probe, d disruption.Disruption) Row {
	busy := new(machine).measureBusy(t)
	start := time.Now()
	repair, err := d.Apply(t.ctx, probe)
	require.NoError(t, err, d.Name)
	require.NoError(t, probe.AwaitProgress(t.ctx, disruption.ProbeRate), d.Name)
	row := Row{Name: "stall." + d.Name, Unit: "ms", Value: millis(probe.MaxLatency(start)), Busy: busy()}
	if repair != nil {
		require.NoError(t, repair(t.ctx), d.Name)
	}
	require.NoError(t, probe.AwaitRecovery(t.ctx), d.Name)
	require.NoError(t, probe.AwaitProgress(t.ctx, disruption.ProbeRate), d.Name)
	return row
}
