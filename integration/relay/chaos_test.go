//go:build integration && release

package relay_test

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/disruption"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/internal/sim"
	"github.com/walbridge/walbridge/internal/sleep"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

var chaosLoads = []load.SteadyConfig{
	{Topic: "small", Partitions: 6, Producers: 2, Rate: 280, Bytes: 1000, Pipelined: true},
	{Topic: "large", Partitions: 3, Producers: 2, Rate: 50, Bytes: 10_000, Burst: 10, Sticky: true, Pipelined: true},
	{Topic: "transactions", Partitions: 3, Producers: 2, Rate: 90, Bytes: 1000, Burst: 3, Transactional: true},
	{Topic: "java", Partitions: 3, Rate: 200, Bytes: 1000, Pipelined: true},
	// Each record is a batch, and a relayed topic takes fewer batches than this rate.
	{Topic: "backlog", Partitions: 6, Rate: 1200, Bytes: 200, Pipelined: true, Backlog: 60},
	{Topic: "acks-1", Partitions: 3, Rate: 50, Bytes: 1000, Pipelined: true, Acks: kgo.LeaderAck(), MayReorder: true},
	// librdkafka sends one request per partition and burst. Without bursts, it needs pipelining to sustain this rate.
	{
		Topic: "librdkafka", Partitions: 6, Rate: 200, Bytes: 1000, Burst: 24, Pipelined: true,
		NonIdempotent: true, MayReorder: true,
	},
}

// chaosPrograms are the producers, by topic, that do not use franz-go. Each has a file, and then its settings.
var chaosPrograms = map[string][]string{
	"java":       {"Produce.java"},
	"backlog":    {"Produce.java", "batch.size=256"},
	"librdkafka": {"produce.py"},
}

// kafkaFaults are injected one at a time and with a full ISR, so that min.insync.replicas=2 can always be met.
var kafkaFaults = map[string]disruption.Fault{
	"broker killed":      disruption.KillBroker,
	"broker paused":      disruption.PauseBroker,
	"broker stopped":     disruption.StopBroker,
	zoneLost:             disruption.LoseZone,
	"outbound partition": disruption.PartitionNetwork(true, false),
	"inbound partition":  disruption.PartitionNetwork(false, true),
	"full partition":     disruption.PartitionNetwork(true, true),
	"leaders moved":      moveLeaders,
	"replicas removed":   removeReplicas,
}

const zoneLost = "zone lost"

// relayFaults overlap with the Kafka faults.
var relayFaults = map[string]disruption.Fault{
	"daemon killed":       disruption.KillDaemon,
	"daemon paused":       disruption.PauseDaemon,
	"daemon stopped":      disruption.StopDaemon,
	"bucket down":         disruption.FailBucket("", s3test.Reset),
	"bucket hung":         disruption.FailBucket("", s3test.Hang),
	"bucket slow":         disruption.FailBucket("", s3test.Slow),
	"bucket read-only":    disruption.FailBucket(s3test.PutObject, s3test.Internal),
	"bucket corrupt":      disruption.FailBucket(s3test.GetObject, s3test.Flipped),
	"all buckets hung":    disruption.FailAllBuckets("", s3test.Hang),
	"all buckets slow":    disruption.FailAllBuckets("", s3test.Slow),
	"all buckets corrupt": disruption.FailAllBuckets(s3test.GetObject, s3test.Flipped),
}

// TestChaos injects random pairs of faults during route changes, under load from franz-go, Java and librdkafka. Every
// record acknowledged with acks=all must be at its offset, idempotent producers' records must not be duplicated or
// reordered, and transactions must be atomic. See [schedule.verify] for the other producers.
//
// A round has four steps, so three rounds use every fault. The relay and all producers must resume after each round.
// Produce pipelining is disabled in the second step of each round.
func TestChaos(t *testing.T) {
	plan := schedule{Rand: rand.New(rand.NewPCG(sim.Seed(t), 0))}
	c := startCluster(t, testbed.Config{
		RelayAll: true, FreeRequests: true,
		Kafka: kafka.Config{Properties: withShortCooldown(map[string]string{
			"min.insync.replicas": "2", "transaction.state.log.min.isr": "2", "replica.lag.time.max.ms": "5000",
		})},
	})
	var workloads []workload
	for _, cfg := range chaosLoads {
		require.NoError(t, c.CreateTopic(t.Context(), cfg.Topic, cfg.Partitions, nil))
		cfg.Client = append(c.Client(), kgo.StopProducerOnDataLossDetected())
		if program, ok := chaosPrograms[cfg.Topic]; ok {
			cfg.Program = c.clientProgram(t, cfg.Topic, program[0], cfg.Topic, program[1:]...)
		}
		workloads = append(workloads, c.produce(t, cfg))
	}
	awaitProducers := func() {
		for _, w := range workloads {
			w.awaitAcks(t, 1)
		}
	}
	awaitProducers()
	require.NoError(t, c.Relay(t.Context(), true))
	defer func() { // Data loss is also the first thing to check after a failed round.
		for _, w := range workloads {
			t.Logf("%s: %d records acknowledged; produce error: %v", w.topic, w.Acked(), w.Err())
			plan.verify(t, w)
		}
	}()

	const stepsPerRound = 4
	for range fixture.Rounds() {
		for i := range stepsPerRound {
			c.configureBrokers(t, setting(pipeliningKey, strconv.FormatBool(i != 1)))
			start := time.Now()
			restoreRoutes := plan.toggleRoutes(t, c)
			plan.runStep(t, c)
			require.NoError(t, c.AwaitInSync(t.Context(), "__transaction_state"))
			for _, w := range workloads {
				require.NoError(t, c.AwaitInSync(t.Context(), w.topic))
				t.Logf("highest latency of %s: %v", w.topic, w.MaxLatency(start).Round(time.Millisecond))
			}
			plan.steps[len(plan.steps)-1].inSync = time.Now()
			restoreRoutes()
			require.NoError(t, c.ExitErr())
		}
		awaitProducers()
		c.awaitRelayRecovery(t, workloads)
		plan.steps[len(plan.steps)-1].inSync = time.Now()
	}
}

// schedule generates the same steps for the same seed. It uses every fault once before it repeats any.
type schedule struct {
	*rand.Rand
	kafkaDeck, relayDeck []string
	steps                []step
}

// step holds the time of the return to full ISRs and preferred leaders after a pair of faults. It is zero until then.
type step struct{ inSync time.Time }

// verify checks a topic's records and replicas. Only the leader changes of a step may duplicate records, or lose those
// with acks=1.
func (s *schedule) verify(t *testing.T, w workload) {
	// A step has two leader changes per partition. Each can duplicate a full pipeline of librdkafka's requests.
	const maxDuplicates = 2 * 64 * 4
	anomalies := w.audit(t)
	t.Logf("%s: %d records lost and %d duplicated in %d steps", w.topic, len(anomalies.Lost), anomalies.Duplicates, len(s.steps))
	assert.LessOrEqual(t, anomalies.Duplicates, maxDuplicates*len(s.steps), "duplicates of %s", w.topic)
	if w.topic != "acks-1" {
		w.verify(t)
		return
	}
	for _, lost := range anomalies.Lost {
		hasLaterStep := slices.ContainsFunc(s.steps, func(s step) bool { return s.inSync.IsZero() || s.inSync.After(lost.Acked) })
		require.True(t, hasLaterStep, "a record was lost after the last step: %v", anomalies)
	}
}

func (s *schedule) draw(deck *[]string, faults map[string]disruption.Fault) string {
	if len(*deck) == 0 {
		*deck = slices.Sorted(maps.Keys(faults))
	}
	i := s.IntN(len(*deck))
	name := (*deck)[i]
	*deck = slices.Delete(*deck, i, i+1)
	return name
}

// runStep injects a Kafka fault and a relay fault in random order, and then repairs both.
func (s *schedule) runStep(t *testing.T, c cluster) {
	names := []string{s.draw(&s.kafkaDeck, kafkaFaults), s.draw(&s.relayDeck, relayFaults)}
	faults, zones := []disruption.Fault{kafkaFaults[names[0]], relayFaults[names[1]]}, []int{s.IntN(3), s.IntN(3)}
	if names[0] == zoneLost && zones[0] == zones[1] {
		zones[1] = (zones[0] + 1) % 3
	}
	var repairs []disruption.Repair
	maxDelays := []time.Duration{2 * time.Second, 12 * time.Second}
	for position, i := range s.Perm(2) {
		// Squaring favours short faults, which only some of the components detect.
		x := s.Float64()
		delay := 50*time.Millisecond + time.Duration(x*x*float64(maxDelays[position]))
		z := c.Zones[zones[i]]
		t.Logf("%s: %s in %s, waiting %v", time.Now().Format(time.TimeOnly), names[i], z.Name, delay)
		if i == 0 {
			s.steps = append(s.steps, step{})
		}
		repairs = append(repairs, c.inject(t, faults[i], z))
		time.Sleep(delay)
	}
	require.NoError(t, disruption.RepairAll(t.Context(), repairs...))
}

// toggleRoutes switches some or all topics between direct and relayed in the background. Call restore only once all
// brokers are in sync: a paused broker applies a request when it resumes, even if the request has timed out.
func (s *schedule) toggleRoutes(t *testing.T, c cluster) (restore func()) {
	topic := chaosLoads[s.IntN(len(chaosLoads))].Topic
	choices := [][2]string{{topicKey, "false"}, {topicKey, "false"}, {topicsKey, topic}, {topicsKey, "none"}}
	choice := choices[s.IntN(len(choices))]
	key, direct, interval := choice[0], choice[1], time.Duration(500+s.IntN(2000))*time.Millisecond
	set := func(value string) error { // Admin requests fail or stall while a broker or the controller is down.
		return await.Until(t.Context(), 3*time.Minute, key+" is changed", func(ctx context.Context) error {
			if key == topicKey {
				return kafka.ConfigureTopic(ctx, c.Admin(), topic, setting(key, value))
			}
			return kafka.Configure(ctx, c.Admin(), []kadm.AlterConfig{setting(key, value)})
		})
	}
	toggling, cancel := context.WithCancel(t.Context())
	changes := 0
	stop := repeat(t, func(round int) error {
		err := set([]string{direct, ""}[round%2])
		changes++
		_ = sleep.For(toggling, interval) // Only restore interrupts it.
		return err
	})
	return func() {
		cancel()
		stop()
		require.NoError(t, set(""))
		t.Logf("toggled %s=%s (topic %s) %d times, every %v", key, direct, topic, changes, interval)
	}
}

// moveLeaders makes the zone's broker the leader of every partition.
func moveLeaders(ctx context.Context, bed *testbed.Testbed, z *testbed.Zone) (disruption.Repair, error) {
	rebalance, err := reassignChaosTopics(ctx, bed, rotatedReplicas(int32(z.Broker.ID-1)))
	if err != nil {
		return nil, err
	}
	_, err = bed.Admin().ElectLeaders(ctx, kadm.ElectPreferredReplica, nil)
	return rebalance, err
}

// removeReplicas deletes the zone's replicas, so that the repair rebuilds them from scratch.
func removeReplicas(ctx context.Context, bed *testbed.Testbed, z *testbed.Zone) (disruption.Repair, error) {
	return reassignChaosTopics(ctx, bed, rotatedReplicas(int32(z.Broker.ID))[:2])
}

func reassignChaosTopics(ctx context.Context, bed *testbed.Testbed, replicas []int32) (disruption.Repair, error) {
	reassign := func(ctx context.Context, assignment func(partition int32) []int32) (err error) {
		for _, cfg := range chaosLoads {
			err = errors.Join(err, bed.StartReassignment(ctx, cfg.Topic, assignment))
		}
		return err
	}
	rebalance := func(ctx context.Context) error { return reassign(ctx, rotatedReplicas) }
	return rebalance, reassign(ctx, func(int32) []int32 { return replicas })
}

// awaitRelayRecovery waits until the relay carries each topic again. The producers take turns, because the relay needs spare
// CPU, and together they can take all of it.
func (c cluster) awaitRelayRecovery(t *testing.T, workloads []workload) {
	takeTurn := func(topic string) {
		for _, w := range workloads {
			if w.topic != topic {
				defer w.Pause()()
			}
		}
		c.awaitTopicRecovery(t, topic)
	}
	for _, w := range workloads {
		takeTurn(w.topic)
	}
}

// awaitTopicRecovery waits until a topic is relayed, and 80% of its bytes replicated in five seconds pass through a bucket.
func (c cluster) awaitTopicRecovery(t *testing.T, topic string) {
	sample := func() (replicated, stored float64, statuses []*walbridgev1.RelayStatus) {
		dirs, err := c.Admin().DescribeAllLogDirs(t.Context(), nil)
		require.NoError(t, err)
		for _, z := range c.Zones {
			dirs[int32(z.Broker.ID)].EachPartition(func(p kadm.DescribedLogDirPartition) {
				if p.Topic == topic {
					replicated += float64(p.Size) * 2 / 3 // Two of three replicas are followers.
				}
			})
			bytes, err := z.StoredBytes(t.Context(), topic)
			require.NoError(t, err)
			stored += float64(bytes)
			statuses = append(statuses, relayStatus(t, z))
		}
		return replicated, stored, statuses
	}
	start := time.Now()
	fixture.Eventually(t, "the relay recovers for "+topic, func(ctx context.Context) error {
		// An election may still be pending, which keeps its partition direct.
		if err := c.AwaitInSync(ctx, topic); err != nil {
			return err
		}
		replicatedBefore, storedBefore, _ := sample()
		time.Sleep(5 * time.Second)
		replicated, stored, statuses := sample()
		share := (stored - storedBefore) / max(1, replicated-replicatedBefore)
		t.Logf("%s: %.0f%% replicated through a bucket after %v", topic, 100*share, time.Since(start).Round(time.Second))
		isDirect := slices.ContainsFunc(statuses, func(status *walbridgev1.RelayStatus) bool {
			route := findRoute(status, topic)
			return route != nil && !route.GetRelayed()
		})
		return fixture.ErrorUnless(share >= 0.8 && !isDirect, "statuses: %v", statuses)
	})
}
