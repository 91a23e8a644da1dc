package recovery

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/internal/sim"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/format/frame"
)

// TestRecoveryVerdicts runs list, verify, replay and export on random histories, and compares them with a ledger of the
// acknowledged records:
//
//   - A command that reports success has returned every record up to the time that it states.
//   - Undamaged buckets give no command a loss, even while the cluster changes.
//   - On a cluster at rest, the commands agree.
func TestRecoveryVerdicts(t *testing.T) {
	seen := map[string]int{}
	ranAll := sim.Run(t, sim.Size(damageKinds, 300), func(t *testing.T, seed uint64) {
		v := newVerdicts(t, seed, seen)
		for i := range 60 { // About four hours.
			v.step(time.Duration(1+v.random.IntN(480)) * time.Second)
			if i%5 == 4 {
				v.collect()
			}
		}
		v.pass(time.Minute)
		v.collect()
		v.checkWhileLive()

		v.pass(time.Duration(v.random.IntN(90)) * time.Second)
		v.pass(modelPinDelay)
		v.produce(pick(v.random, v.chooseTopic().partitions), 1) // No pin counts this record.
		v.damage(seed % damageKinds)
		v.checkAtRest()
	})
	t.Log(seen)
	if ranAll && !testing.Short() {
		for _, outcome := range []string{"complete", "incomplete", "complete despite damage", "deleted"} {
			require.NotZero(t, seen[outcome], outcome)
		}
	}
}

// verdicts runs the commands on a model's buckets.
type verdicts struct {
	*model
	scene *replayScene
	// hasLoss reports whether the damage may have cost data, and hasCorruptRecords whether only a read of records can notice it.
	hasLoss, hasCorruptRecords bool
	replays                    int
	seen                       map[string]int
}

func newVerdicts(t *testing.T, seed uint64, seen map[string]int) *verdicts {
	v := &verdicts{model: newModel(t, seed), scene: newReplayScene(t, ""), seen: seen}
	latency := faulty.NewPlan(seed)
	latency.Set(faulty.Faults{Latency: faulty.Exponential(60 * time.Millisecond)}, faulty.Read, faulty.List)
	v.scene.job.Config.Archive = "archive"
	v.scene.job.Config.Retention = config.Duration(modelRetention)
	v.scene.job.Open = func([]config.Zone) (zones []backends.Zone) {
		for i, bucket := range v.allBuckets() {
			zones = append(zones, backends.Zone{Name: fmt.Sprint(i), Bucket: faulty.Wrap(unclosable{bucket}, latency)})
		}
		return zones
	}
	return v
}

// chooseTopic returns a topic that has not been deleted.
func (v *verdicts) chooseTopic() *modelTopic {
	for {
		if topic := pick(v.random, v.topics); topic.deleted.IsZero() {
			return topic
		}
	}
}

const damageKinds = 10

func (v *verdicts) damage(kind uint64) {
	const indexPosition = 40
	all := v.names(catalogtest.Cluster)
	broker := v.random.Int32N(modelBrokers)
	brokerPins := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return !strings.Contains(name, fmt.Sprintf("/pins/%d-", broker)) })
	objects := slices.DeleteFunc(slices.Clone(all), func(name string) bool {
		_, _, err := frame.ParseName(name)
		return err != nil
	})
	v.random.Shuffle(len(objects), func(i, j int) { objects[i], objects[j] = objects[j], objects[i] })
	some := objects[:1+v.random.IntN(1+len(objects)/8)]
	zones := v.Buckets[:]

	v.hasLoss = true
	switch kind {
	case 0:
		v.deleteFrom(zones, all) // The archive remains.
	case 1:
		v.deleteFrom([]backends.Bucket{v.archive}, all)
	case 2:
		v.deleteObjects(brokerPins...)
	case 3:
		v.deleteObjects(brokerPins...)
		v.deleteObjects(v.names(frame.Dir(catalogtest.Cluster, broker))...)
	case 4:
		for _, name := range some {
			v.flipBit(v.allBuckets(), name, -1)
		}
		v.hasCorruptRecords = true
	case 5:
		for _, name := range some {
			v.flipBit(v.allBuckets(), name, indexPosition)
		}
		v.hasCorruptRecords = true // A window's summary still lists the sections.
	case 6: // The other replicas suffice.
		v.deleteFrom(zones[:1], some)
		for _, name := range objects {
			v.flipBit(zones[1:2], name, -1)
		}
		v.hasLoss = false
	case 7:
		v.deleteObjects(some...)
	case 8:
		v.loseNewLeader()
	default:
		v.hasLoss = false
	}
}

// loseNewLeader loses the only upload of a new leader, which has reused the offset of the old leader's last upload.
func (v *verdicts) loseNewLeader() {
	topic := v.chooseTopic()
	p := topic.partitions[0]
	v.upload(p, int64(len(p.ledger)), 1)
	v.pass(modelObjectAge)
	earlierObjects := v.names(catalogtest.Cluster)
	v.startEpoch(p)
	v.produce(p, 1)
	v.deleteObjects(slices.DeleteFunc(v.names(catalogtest.Cluster), func(name string) bool { return slices.Contains(earlierObjects, name) })...)
	v.pass(time.Minute)
	report, values := v.replay(topic)
	v.checkReport(topic, report, values)
}

// checkWhileLive runs commands while producers write, leaders move, and topics are created and deleted.
func (v *verdicts) checkWhileLive() {
	whileLive := func(command func()) {
		for range 5 {
			v.step(300 * time.Millisecond)
		}
		var isDone atomic.Bool
		var cluster sync.WaitGroup
		cluster.Go(func() {
			for !isDone.Load() {
				v.step(time.Duration(1+v.random.IntN(400)) * time.Millisecond)
			}
		})
		defer cluster.Wait()
		defer isDone.Store(true)
		command()
	}
	var listing *Listing
	whileLive(func() { listing = v.list(false) })
	require.False(v.t, listing.HasLoss(), "%+v", listing)

	command := pick(v.random, []func(*modelTopic) (*Report, map[int32][]string){v.replay, v.export})
	topic := v.chooseTopic()
	v.produce(topic.partitions[0], 1)
	var report *Report
	var values map[int32][]string
	whileLive(func() { report, values = command(topic) })
	v.checkReport(topic, report, values)
}

func (v *verdicts) checkAtRest() {
	listing, verified := v.list(false), v.list(true)
	if !v.hasLoss {
		require.False(v.t, verified.HasLoss(), "%+v", verified)
	}
	const maxReplays = 3 // Each command indexes all windows, which takes most of the test's time.
	for _, n := range v.random.Perm(len(v.topics)) {
		topic := v.topics[n]
		i := slices.IndexFunc(listing.Topics, func(listed ListedTopic) bool { return listed.Topic == topic.name })
		isRetained := topic.deleted.IsZero() || time.Since(topic.deleted) < modelRetention/2
		if i < 0 || listing.Topics[i].Expired {
			require.True(v.t, v.hasLoss || !isRetained, "%s is not listed, or has expired", topic.name)
			continue
		}
		if v.replays >= maxReplays {
			continue
		}
		listed := listing.Topics[i]
		replayed, replayedValues := v.replay(topic)
		exported, exportedValues := v.export(topic)
		v.checkReport(topic, replayed, replayedValues)
		require.Equal(v.t, replayedValues, exportedValues)
		require.Equal(v.t, replayed.OK, exported.OK)
		require.Equal(v.t, replayed.OK, verified.Topics[i].Complete)
		if replayed.OK || !v.hasCorruptRecords {
			require.Equal(v.t, replayed.OK, listed.Complete)
		}
		require.Equal(v.t, replayed.EvidenceTime, exported.EvidenceTime)
		require.Equal(v.t, replayed.EvidenceTime, listed.EvidenceTime)
		v.count(listed, replayed.OK)

		if !v.hasLoss && isRetained {
			v.checkDeletedRecords(topic)
		}
	}
}

func (v *verdicts) count(listed ListedTopic, isComplete bool) {
	switch {
	case !isComplete:
		v.seen["incomplete"]++
	case v.hasLoss:
		v.seen["complete despite damage"]++
	case listed.Deleted:
		v.seen["deleted"]++
	default:
		v.seen["complete"]++
	}
}

// checkReport compares the result of a replay or an export with the ledger.
func (v *verdicts) checkReport(topic *modelTopic, report *Report, values map[int32][]string) {
	var text strings.Builder
	require.NoError(v.t, report.WriteText(&text))
	require.True(v.t, report.OK || v.hasLoss, "a false alarm for %s:\n%s", topic.name, &text)
	if !report.OK {
		return
	}
	require.False(v.t, report.EvidenceTime.IsZero(), "no time is stated for %s:\n%s", topic.name, &text)
	v.requireRecords(topic, values, text.String(), func(r ledgerRecord) bool {
		return r.deleted.IsZero() && r.acked.Before(report.EvidenceTime)
	})
	if !v.hasLoss && topic.deleted.IsZero() {
		require.Less(v.t, v.lastPass.Sub(report.EvidenceTime), 5*time.Minute, "the stated time is needlessly old")
	}
}

// checkDeletedRecords replays the records that Kafka has deleted within the retention period.
func (v *verdicts) checkDeletedRecords(topic *modelTopic) {
	v.scene.IncludeDeleted = true
	defer func() { v.scene.IncludeDeleted = false }()
	report, values := v.replay(topic)
	require.True(v.t, report.OK, "%+v", report)
	v.requireRecords(topic, values, "", func(r ledgerRecord) bool { return r.deleted.IsZero() || time.Since(r.deleted) < modelRetention })
}

// requireRecords checks that each partition's required records were returned once, and in order.
func (v *verdicts) requireRecords(topic *modelTopic, values map[int32][]string, output string, isRequired func(ledgerRecord) bool) {
	for _, p := range topic.partitions {
		var required []string
		for _, r := range p.ledger {
			if isRequired(r) {
				required = append(required, r.value)
			}
		}
		returned := slices.DeleteFunc(slices.Clone(values[p.id]), func(value string) bool { return !slices.Contains(required, value) })
		require.Equal(v.t, fmt.Sprint(required), fmt.Sprint(returned), "%s-%d is reported as complete:\n%s", topic.name, p.id, output)
	}
}

func (v *verdicts) list(readData bool) *Listing {
	listing, err := v.scene.job.List(v.t.Context(), readData)
	require.NoError(v.t, err)
	return listing
}

func (v *verdicts) replay(topic *modelTopic) (*Report, map[int32][]string) {
	v.replays++
	v.scene.Topic = topic.name
	v.scene.ToTopic = fmt.Sprint("replay", v.replays)
	report, err := v.scene.job.Replay(v.t.Context(), v.scene.ReplayOptions)
	require.NoError(v.t, err)
	return report, v.scene.consumeTarget()
}

func (v *verdicts) export(topic *modelTopic) (*Report, map[int32][]string) {
	v.scene.Topic = topic.name
	return v.scene.export(-1)
}
