package main

import (
	"context"
	"maps"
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
	t.scope(func(t *trial) {
		bed, probe := startStallCluster(t, nil)
		rows = append(rows, measureStall(t, probe, undisturbed))
		for _, d := range append(disruption.DaemonsAndBuckets(), disruption.MaxSizeBatches) {
			row := measureStall(t, probe, d)
			logf("%s: %.0f ms", d.Name, row.Value)
			rows = append(rows, row)
		}
		rows = append(rows, measureLeaderChanges(t, bed, probe, "")...)
	})
	bed, probe := startStallCluster(t, map[string]string{"replica.fetch.backoff.ms": "100"})
	return append(rows, measureLeaderChanges(t, bed, probe, ".backoff_100ms")...)
}

func startStallCluster(t *trial, extraProperties map[string]string) (*testbed.Testbed, *disruption.Probe) {
	properties := map[string]string{"num.replica.fetchers": "2"}
	maps.Copy(properties, extraProperties)
	bed, err := testbed.Start(t.ctx, testbed.Config{
		Dir: t.tempDir(testbed.TmpfsDir()), Latency: latency.Express, NoProxies: true, RelayAll: true, FreeRequests: true,
		Kafka: kafka.Config{Properties: properties},
	})
	require.NoError(t, err)
	t.stopWith(bed.Close)
	t.cleanup(bed.ExitErr)
	require.NoError(t, disruption.CreateMeshTopic(t.ctx, bed))
	require.NoError(t, bed.Relay(t.ctx, true))
	probe, err := disruption.StartProbe(t.ctx, bed, probeTopic)
	require.NoError(t, err)
	t.stopWith(probe.Close)
	if !quick {
		for range 5 { // Warm up the JVMs, on both the direct and the relayed path.
			measureStall(t, probe, disruption.RelayToggled)
		}
	}
	return bed, probe
}

// measureLeaderChanges returns the median stall of each kind of leader change. It depends on which requests arrive first, so there
// are several rounds. They alternate with the baseline, for which the relay is disabled.
func measureLeaderChanges(t *trial, bed *testbed.Testbed, probe *disruption.Probe, suffix string) (rows []Row) {
	rounds := 5
	if quick {
		rounds = 1
	}
	shutdown := disruption.Disruption{Name: "leader_shutdown", Apply: func(ctx context.Context, _ *disruption.Probe) (disruption.Repair, error) {
		return disruption.StopBroker(ctx, bed, bed.Zones[disruption.LeaderZone])
	}}
	for _, d := range []disruption.Disruption{disruption.LeaderElections, shutdown} {
		busy := new(machine).measureBusy(t)
		var relayed, direct []float64
		for range rounds {
			require.NoError(t, bed.Relay(t.ctx, false))
			direct = append(direct, disrupt(t, probe, d))
			require.NoError(t, bed.Relay(t.ctx, true))
			require.NoError(t, probe.AwaitBucketTraffic(t.ctx))
			relayed = append(relayed, disrupt(t, probe, d))
		}
		logf("%s%s: %.0f ms; with the relay disabled, %.0f ms", d.Name, suffix, relayed, direct)
		row := medianRow("stall."+d.Name+suffix, "ms", relayed, direct)
		row.Busy, row.Note = busy(), "the baseline has the relay disabled"
		rows = append(rows, row)
	}
	return rows
}

// measureStall measures one disruption, and returns once the probe is relayed again.
func measureStall(t *trial, probe *disruption.Probe, d disruption.Disruption) Row {
	busy := new(machine).measureBusy(t)
	stall := disrupt(t, probe, d)
	row := Row{Name: "stall." + d.Name, Unit: "ms", Value: stall, Busy: busy()}
	require.NoError(t, probe.AwaitBucketTraffic(t.ctx), d.Name)
	return row
}

// disrupt applies a disruption, and returns the highest latency in milliseconds until a second's worth of records has been
// acknowledged after it. It then repairs the fault, and waits for full ISRs.
func disrupt(t *trial, probe *disruption.Probe, d disruption.Disruption) float64 {
	require.NoError(t, probe.AwaitProgress(t.ctx, disruption.ProbeRate), d.Name)
	start := time.Now()
	repair, err := d.Apply(t.ctx, probe)
	require.NoError(t, err, d.Name)
	require.NoError(t, probe.AwaitProgress(t.ctx, disruption.ProbeRate), d.Name)
	stall := millis(probe.MaxLatency(start))
	if repair != nil {
		require.NoError(t, repair(t.ctx), d.Name)
	}
	require.NoError(t, probe.AwaitFullISR(t.ctx), d.Name)
	return stall
}
