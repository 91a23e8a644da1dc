package plan_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/internal/sim"
	"github.com/walbridge/walbridge/server/cost"
)

// TestPlans follows the plans of random clusters, and compares each prediction with an independent computation. The
// seeds are fixed, so a failure is replayed with the name of its subtest.
func TestPlans(t *testing.T) {
	t.Run("rack-aware partitioning, then the relay", func(t *testing.T) {
		require.Equal(t, []string{"rack_aware", "relay"}, unkeyedWorld().checkPlan(t))
	})

	taken := map[string]int{}
	seeds := uint64(sim.Size(25, 300))
	ran := uint64(0)
	for seed := range seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			ran++
			for _, kind := range randomWorld(rand.New(rand.NewPCG(seed, 76))).checkPlan(t) {
				taken[kind]++
			}
		})
	}
	t.Logf("actions: %v", taken)
	if ran == seeds {
		require.Len(t, taken, 6, "every kind of action must be covered")
	}
}

// unkeyedWorld has a default Java producer in each of three zones. Each sends 370 records of 4 KB per second, without a key, to
// three partitions. In a field trial, the printed plan took 46 % of their throughput.
func unkeyedWorld() *world {
	w := &world{settings: map[string]string{}, zones: []string{"us-east-1a", "us-east-1b", "us-east-1c"}}
	for i, zone := range w.zones {
		id := int32(i)
		w.partitions = append(w.partitions, &worldPartition{topic: "t", number: id, replicas: []int32{id, (id + 1) % 3, (id + 2) % 3}, weight: 1. / 3})
		w.producers = append(w.producers, &worldProducer{
			worldClient: worldClient{"web", java, zone, "t"}, batches: 370, batchBytes: 4000, unkeyed: 1, isAcksAll: true, instances: 1,
		})
	}
	return w
}

// checkPlan takes the actions of the world's report, and undoes them. It returns their kinds.
func (w *world) checkPlan(t *testing.T) (kinds []string) {
	// tolerance is relative to the bill. The plan rounds the mean batch size to bytes after each action.
	const tolerance = 0.001
	var err error
	w.cloud, err = cost.ListPrices().Cloud("aws-us-east-1")
	require.NoError(t, err)
	b := w.report().Bill
	original := w.dollars()
	delta := tolerance*original + 1e-6
	require.InDelta(t, original, b.Total.Now, delta, "the bill")

	current := original
	var restoreClients []func()
	for _, a := range b.Actions {
		kinds = append(kinds, a.Kind)
		restoreClients = append(restoreClients, w.saveClients())
		for _, step := range a.Steps {
			w.follow(t, step)
		}
		next := w.dollars()
		require.Less(t, next, current, "%s must lower the bill", a.Kind)
		require.InDelta(t, current-next, a.Saved, delta, "the saving of %s", a.Kind)
		current = next
	}
	require.InDelta(t, current, b.Total.After, delta, "the bill after all actions")
	w.checkCodecs(t)
	w.checkThroughput(t)

	for i, a := range slices.Backward(b.Actions) {
		for _, step := range a.Undo {
			if step.Text == "Restore the previous settings of the clients." {
				restoreClients[i]()
			}
			w.follow(t, step)
		}
	}
	require.InDelta(t, original, w.dollars(), 1e-6, "the bill after the undo")
	return kinds
}

// checkCodecs fails if a kafka-python consumer would receive zstd.
func (w *world) checkCodecs(t *testing.T) {
	for _, p := range w.producers {
		for _, c := range w.consumers {
			if c.topic == p.topic && c.library == python {
				require.NotContains(t, p.settings, "compression.type=zstd")
			}
		}
	}
}

// checkThroughput fails if an acks=all producer of a relayed topic has no setting, or if one of its instances could not sustain
// its rate at twice the relay's latency. An instance has five requests in flight per broker. Each has at most 1 MiB, with one batch
// of each partition. In the worst case, batches and requests are half full.
func (w *world) checkThroughput(t *testing.T) {
	var latency float64
	for id := range int32(len(w.zones)) {
		latency = max(latency, 2*w.relayOf(id).AddedMS/1000)
	}
	isWaiting := map[string]bool{}
	for _, p := range w.producers {
		if p.isAcksAll && w.isRelayed(p.topic) {
			isWaiting[p.application] = true
		}
	}

	type connection struct {
		application, zone string
		broker            int32
	}
	connectionRates := map[connection]float64{}
	for _, partition := range w.partitions {
		all, _ := w.transfers(partition)
		for _, x := range all {
			if x.producer == nil || !isWaiting[x.application] {
				continue
			}
			rate := x.bytes / x.producer.instances
			require.LessOrEqual(t, rate*latency, 5*x.producer.batchSize(t)/2, "the bytes of %v in flight to one partition", x.worldClient)
			key := connection{x.application, x.zone, x.broker}
			connectionRates[key] += rate
			require.LessOrEqual(t, connectionRates[key]*latency, 5.0*(1<<20)/2, "the bytes of %v in flight to one broker", x.worldClient)
		}
	}
}

// batchSize returns the producer's batch.size. It fails if the producer was not tuned for the relay.
func (p *worldProducer) batchSize(t *testing.T) float64 {
	if p.library == librdkafka {
		require.Contains(t, p.settings, "enable.idempotence=true")
		return 1e6
	}
	for _, setting := range p.settings {
		if value, ok := strings.CutPrefix(setting, "batch.size="); ok {
			size, err := strconv.ParseFloat(value, 64)
			require.NoError(t, err)
			return size
		}
	}
	require.Fail(t, "no batch.size", "%v has the settings %v", p.worldClient, p.settings)
	return 0
}
