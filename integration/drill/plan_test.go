//go:build integration

package drill_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
)

// smallSeed has fewer topics and rounds, and always loses objects in every bucket. CI runs it.
const smallSeed = 0

// plan has the choices that a seed makes before its history begins.
type plan struct {
	seed  uint64
	kafka string

	topics, buckets int
	// isWide adds over 1,000 partitions.
	isWide bool
	// upgrades begins the history with the build that defines storage format 1.
	upgrades bool
	// upheavals has one event of the whole cluster for each round after the first.
	upheavals []upheaval
	damage    damage
	// sourceDefaults and targetDefaults are properties of the brokers that their controllers lack.
	sourceDefaults, targetDefaults map[string]string
}

type upheaval string

const (
	brokerCrash  upheaval = "a broker is killed"
	daemonOutage upheaval = "a daemon is down"
	bucketDamage upheaval = "the buckets are damaged"
)

type damage string

const (
	lostObjects damage = "every bucket loses some objects"
	lostBucket  damage = "the first bucket is emptied"
)

// topicDefaults has broker properties that topics inherit, each with values of which the first is Kafka's default.
var topicDefaults = map[string][]string{
	"log.retention.hours":             {"168", "720", "-1"},
	"message.max.bytes":               {"1048588", "2000000", "500000"},
	"log.cleaner.delete.retention.ms": {"86400000", "1000", "3600000"},
	"log.index.interval.bytes":        {"4096", "1024"},
}

// hostileDefaults are defaults of a target that would delete, change or reject replayed records.
var hostileDefaults = map[string]string{
	"log.retention.hours":                 "24",
	"log.message.timestamp.type":          "LogAppendTime",
	"log.message.timestamp.before.max.ms": "3600000",
}

func newPlan(seed uint64) plan {
	random := newRandom(seed, 0)
	p := plan{
		seed: seed, kafka: fixture.KafkaVersion(),
		topics: 24, buckets: pick(random, 1, 3), isWide: seed%4 == 1, damage: pick(random, lostObjects, lostBucket),
		upheavals:      []upheaval{brokerCrash, daemonOutage},
		sourceDefaults: map[string]string{}, targetDefaults: map[string]string{},
	}
	random.Shuffle(len(p.upheavals), func(i, j int) { p.upheavals[i], p.upheavals[j] = p.upheavals[j], p.upheavals[i] })
	for _, key := range slices.Sorted(maps.Keys(topicDefaults)) {
		p.sourceDefaults[key], p.targetDefaults[key] = pick(random, topicDefaults[key]...), pick(random, topicDefaults[key]...)
	}
	for _, key := range slices.Sorted(maps.Keys(hostileDefaults)) {
		if chance(random, 50) {
			p.targetDefaults[key] = hostileDefaults[key]
		}
	}
	if seed%5 == 0 && seed != smallSeed && os.Getenv("WALBRIDGE_KAFKA") == "" {
		p.kafka = kafka.Versions()[0]
	}
	p.upgrades = seed > 10 && seed%6 == 1
	if seed == smallSeed {
		p.topics, p.damage, p.upheavals = 12, lostObjects, []upheaval{brokerCrash}
	}
	// The damage comes last, because each recovery after it exits with 3 for the deleted topics that it has hit.
	p.upheavals = append(p.upheavals, bucketDamage)
	return p
}

// losesRecords reports whether the damage removes some records from all buckets.
func (p plan) losesRecords() bool { return p.damage == lostObjects || p.buckets == 1 }

// command returns the command that repeats the seed.
func (p plan) command() string {
	return fmt.Sprintf("make drill SEEDS=%d KAFKA=%s", p.seed, p.kafka)
}

// selectedPlans returns the plans for make's SEEDS.
func selectedPlans(t *testing.T) (plans []plan) {
	seeds := cmp.Or(os.Getenv("WALBRIDGE_SEEDS"), fixture.Size(strconv.Itoa(smallSeed), "1-10"))
	for part := range strings.SplitSeq(seeds, ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, firstErr := strconv.ParseUint(from, 10, 16)
		last, lastErr := strconv.ParseUint(to, 10, 16)
		if firstErr != nil || lastErr != nil || last < first {
			require.FailNow(t, "SEEDS="+seeds+": must be numbers up to 65535 and ascending ranges, such as 3,7-9")
		}
		for seed := first; seed <= last; seed++ {
			plans = append(plans, newPlan(seed))
		}
	}
	return plans
}

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func chance(random *rand.Rand, percent int) bool { return random.IntN(100) < percent }
