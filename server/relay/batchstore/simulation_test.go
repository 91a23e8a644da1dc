package batchstore_test

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/integration/harness/sim"
	"github.com/walbridge/walbridge/server/relay/batchstore"
	"github.com/walbridge/walbridge/server/relay/cost"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
	"github.com/walbridge/walbridge/server/relay/pointer"
	"github.com/walbridge/walbridge/server/segment/segmenttest"
)

// followersOf returns the followers of broker 0's partitions with RF=3 in three racks. Like Kafka's
// StripedReplicaPlacer, it shuffles each rack's brokers for every topic and assigns them round-robin.
func followersOf(random *rand.Rand, brokers, topics, partitions int) (followers [][2]int) {
	const racks = 3
	for range topics {
		var order [racks][]int
		for r := range order {
			for b := r; b < brokers; b += racks {
				order[r] = append(order[r], b)
			}
			random.Shuffle(len(order[r]), func(i, j int) { order[r][i], order[r][j] = order[r][j], order[r][i] })
		}
		for p := range partitions {
			var replicas [racks]int
			for i := range replicas {
				rack := order[(p+i)%racks]
				replicas[i] = rack[p%len(rack)]
			}
			if replicas[0] == 0 {
				followers = append(followers, [2]int{replicas[1], replicas[2]})
			}
		}
	}
	return followers
}

// scenario is the load of one leader.
type scenario struct {
	profile     latency.Profile
	rate        float64 // bytes per second
	shape       string  // steady; bursty: a fifth of each second at five times the rate; falling: to a tenth, after a third
	rf, brokers int
}

// TestCostSimulation runs a Store in virtual time, between a model of the agent and models of the followers. It must
// never cost more than stock Kafka over a minute. High rates run for less time, and are checked over their whole run.
func TestCostSimulation(t *testing.T) {
	scenarios := []scenario{
		{latency.Express, 30e6, "steady", 3, 3}, {latency.Standard, 30e6, "steady", 3, 12},
		{latency.Express, 4e6, "falling", 2, 3},
	}
	budget := 40e6 // bytes per scenario
	if !testing.Short() {
		scenarios, budget = nil, 200e6
		for _, profile := range []latency.Profile{latency.Express, latency.ExpressSlow, latency.Standard} {
			for _, rate := range []float64{0.1e6, 1.5e6, 4e6, 10e6, 30e6, 200e6} {
				for _, shape := range []string{"steady", "bursty", "falling"} {
					for _, brokers := range []int{3, 12, 90} {
						scenarios = append(scenarios, scenario{profile, rate, shape, 2, brokers},
							scenario{profile, rate, shape, 3, brokers})
					}
				}
			}
		}
	}
	seed := sim.Seed(t)
	for _, s := range scenarios {
		name := fmt.Sprintf("%s,%gMBps,%s,RF=%d,%d_brokers", s.profile.Name, s.rate/1e6, s.shape, s.rf, s.brokers)
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				size := workload{
					topics: s.brokers, batchBytes: int(min(max(s.rate/500, 2000), 64_000)),
					seconds: int(min(max(budget/s.rate, 2), 90)),
				}
				_, ratio := simulate(t, s, size, seed)
				if s.rate == 30e6 && s.shape == "steady" && s.rf == 3 {
					assert.LessOrEqual(t, ratio, 0.4, "cost relative to stock Kafka")
				}
			})
		})
	}
}

// In a large cluster with many small batches, read amplification and cost stay low.
func TestManyBrokers(t *testing.T) {
	for _, brokers := range []int{12, 30} {
		t.Run(fmt.Sprint(brokers), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sc := scenario{latency.Express, 30e6, "steady", 3, brokers}
				s, ratio := simulate(t, sc, workload{topics: 100, batchBytes: 2000, seconds: 2}, 1)
				reads, read := s.relayed[cost.Reads]/hedgedReads, s.relayed[cost.Read]/hedgedReads
				assert.LessOrEqual(t, read/s.pointed, 1.25, "read amplification")
				z, needed := s.store.Status()[0], s.stock[cost.CrossZone]
				dollars := float64(z.Frames)*1.13e-6 + reads*0.03e-6 +
					(float64(z.Bytes)*0.0032+read*0.0006+(needed-s.pointed)*0.02)/1e9
				assert.LessOrEqual(t, dollars/(needed*0.02/1e9), 0.3, "relative cost of moving the records")
				assert.LessOrEqual(t, ratio, 0.4, "relative cost with storage, pointers and the most hedged reads")
			})
		})
	}
}

// The agent's lag limit does not depend on the latency target, so the highest target must stay well below it.
func TestLagAtHighestTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sc := scenario{latency.Standard, 30e6, "steady", 3, 3}
		s, _ := simulate(t, sc, workload{topics: 3, batchBytes: 60_000, seconds: 5, target: 500 * ms}, 1)
		assert.Less(t, s.maxLag, 1500*ms)
		assert.Greater(t, s.pointed, 0.9*2*5*sc.rate, "bytes that the two followers read from the store")
	})
}

// workload is the size of a simulation. Each topic has 60 partitions.
type workload struct {
	topics, batchBytes, seconds int
	// target is the latency target with the standard profile. Zero is the default.
	target time.Duration
}

const (
	// hedgedReads is the highest number of requests per read that the hedge budget allows.
	hedgedReads = 1.1
	agent       = -1
)

type simulation struct {
	scenario
	t        *testing.T
	store    *batchstore.Store
	policy   inlinepolicy.Policy
	template []byte
	// readers holds the followers of each partition, and wakeups signals an append to the agent and an upload
	// to a follower.
	readers [][]int32
	wakeups map[int32]chan struct{}
	start   time.Time

	mu sync.Mutex
	// appended holds the append time of each batch, by partition.
	appended [][]time.Time
	// runs holds the upload results, by partition and first batch.
	runs []map[int]run
	// stock and relayed hold the cumulative usage.
	stock, relayed cost.Usage
	pointed        float64 // bytes that pointers covered
	latencies      []time.Duration
	maxLag         time.Duration
}

// run is the upload result of a partition's batches up to end. Its pointer has no object if they are sent inline.
type run struct {
	pointer.Pointer
	end int
}

// simulate returns the finished simulation, and its cost relative to stock Kafka.
func simulate(t *testing.T, sc scenario, size workload, seed uint64) (*simulation, float64) {
	seconds := size.seconds
	s := &simulation{scenario: sc, t: t, policy: express, start: time.Now()}
	if sc.profile == latency.Standard {
		s.policy = inlinepolicy.New(cost.Storage{Class: cost.Regional}, size.target, time.Hour)
	}
	s.template = sectionOf(size.batchBytes).Chunks[0]
	plan := faulty.NewPlan(seed)
	plan.Set(faulty.Faults{Latency: faulty.Modeled(sc.profile.Put)}, faulty.Append)
	discard := probeOnlyBucket{mem.New(mem.Options{Appends: 1}), func(context.Context) error { return nil }}
	s.store = startStore(t, s.policy, 128<<20, backends.Zone{Name: "a", Bucket: faulty.Wrap(discard, plan)})

	random := rand.New(rand.NewPCG(seed, 0))
	assigned, byFollower := followersOf(random, sc.brokers, size.topics, 60), map[int32][]int{}
	slices.SortFunc(assigned, func(a, b [2]int) int { return slices.Compare(a[:], b[:]) }) // As the agent does.
	s.appended, s.readers = make([][]time.Time, len(assigned)), make([][]int32, len(assigned))
	s.wakeups = map[int32]chan struct{}{agent: make(chan struct{}, 1)}
	for p, followers := range assigned {
		s.runs = append(s.runs, map[int]run{})
		for _, f := range followers[:sc.rf-1] {
			id := int32(f)
			byFollower[id], s.readers[p], s.wakeups[id] = append(byFollower[id], p), append(s.readers[p], id), make(chan struct{}, 1)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.produce(ctx, random, time.Duration(seconds)*time.Second) })
	running.Go(func() { s.upload(ctx) })
	for f, partitions := range byFollower {
		running.Go(func() { s.follow(ctx, f, partitions, rand.New(rand.NewPCG(seed, uint64(f)))) })
	}
	stock, relayed := []float64{0}, []float64{0} // cumulative dollars, by second
	for range seconds + 1 {                      // In the last second, the followers catch up.
		time.Sleep(time.Second)
		a, b := s.dollars()
		stock, relayed = append(stock, a), append(relayed, b)
	}
	cancel()
	running.Wait()

	last := len(stock) - 1
	ratio := relayed[last] / stock[last]
	t.Logf("cost ratio %.2f, %d writes/s, %.0f reads/s, p50 %v, lag %v", ratio, s.store.Status()[0].Frames/uint64(seconds),
		s.relayed[cost.Reads]/float64(seconds), slices.Sorted(slices.Values(s.latencies))[len(s.latencies)/2], s.maxLag)
	for from := range max(1, last-59) {
		to := min(from+60, last)
		assert.LessOrEqual(t, relayed[to]-relayed[from], (stock[to]-stock[from])*(1+1e-9), "seconds %d to %d", from, to)
	}
	if sc.rate <= 30e6 {
		assert.Less(t, s.maxLag, 2500*ms, "a follower with this lag falls back")
	}
	return s, ratio
}

func (s *simulation) dollars() (stock, relayed float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	z := s.store.Status()[0]
	writes := s.policy.Usage(inlinepolicy.Upload{Bytes: float64(z.Bytes), Writes: float64(z.Frames)})
	return s.policy.Prices.Dollars(s.stock), s.policy.Prices.Dollars(s.relayed) + s.policy.Prices.Dollars(writes)
}

// produce appends batches to random partitions, as a Poisson process.
func (s *simulation) produce(ctx context.Context, random *rand.Rand, d time.Duration) {
	for elapsed := time.Duration(0); elapsed < d && ctx.Err() == nil; elapsed = time.Since(s.start) {
		rate := s.rate
		switch {
		case s.shape == "bursty" && elapsed%time.Second >= 200*ms:
			time.Sleep(time.Second - elapsed%time.Second)
			continue
		case s.shape == "bursty":
			rate *= 5
		case s.shape == "falling" && elapsed > d/3:
			rate /= 10
		}
		s.mu.Lock()
		p := random.IntN(len(s.appended))
		s.appended[p] = append(s.appended[p], time.Now())
		s.wake(agent)
		s.mu.Unlock()
		time.Sleep(time.Duration(random.ExpFloat64() * float64(len(s.template)) / rate * float64(time.Second)))
	}
}

func (s *simulation) wake(id int32) {
	select {
	case s.wakeups[id] <- struct{}{}:
	default:
	}
}

func (s *simulation) await(ctx context.Context, id int32) bool {
	select {
	case <-s.wakeups[id]:
		return true
	case <-ctx.Done():
		return false
	}
}

// upload models the leader's agent, which divides the new batches into objects of similar size.
func (s *simulation) upload(ctx context.Context) {
	var writes sync.WaitGroup
	defer writes.Wait()
	for next := make([]int, len(s.appended)); s.await(ctx, agent); {
		var sections []batchstore.Section
		queued := 0
		s.mu.Lock()
		for p, appended := range s.appended {
			if count := len(appended) - next[p]; count > 0 {
				section := sectionOf(segmenttest.Overhead, s.readers[p]...)
				section.Chunks[0] = bytes.Repeat(s.template, count)
				e := section.Entry
				e.Partition, e.BaseOffset, e.LastOffset = int32(p), int64(next[p]), int64(len(appended)-1)
				e.Length = uint32(len(section.Chunks[0]))
				sections, queued, next[p] = append(sections, section), queued+int(e.Length), len(appended)
			}
		}
		s.mu.Unlock()
		measured, load := s.store.Measurements()
		for len(sections) > 0 {
			limit, count := queued/max(1, int(math.Round(float64(queued)/float64(s.policy.ObjectSize(load))))), 0
			for taken := 0; count < len(sections) && taken < limit; count++ {
				taken, queued = taken+int(sections[count].Entry.Length), queued-int(sections[count].Entry.Length)
			}
			object := sections[:count]
			writes.Go(func() { s.write(object) })
			sections = sections[count:]
		}
		time.Sleep(s.policy.Interval(measured, load))
	}
}

func (s *simulation) write(sections []batchstore.Section) {
	pointers, reason := s.store.Write(sections)
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, section := range sections {
		r := run{end: int(section.Entry.LastOffset) + 1}
		if reason == "" {
			r.Pointer = pointers[i]
		}
		s.runs[section.Entry.Partition][int(section.Entry.BaseOffset)] = r
		for _, id := range section.Readers {
			s.wake(id)
		}
	}
}

// follow models a replica fetcher and its daemon. Only traffic that stock Kafka does not have counts as overhead: pointers,
// and the requests and headers of additional fetches.
func (s *simulation) follow(ctx context.Context, id int32, partitions []int, random *rand.Rand) {
	const fetchTime, fetchOverhead, objectBytes, pointerBytes = 3 * ms, 300, 110, 32
	for next := make([]int, len(s.appended)); s.await(ctx, id); {
		var used cost.Usage
		pointers, objects, appended := []pointer.Pointer{}, map[*pointer.Object]bool{}, []time.Time{}
		s.mu.Lock()
		for _, p := range partitions {
			for r, ok := s.runs[p][next[p]]; ok; r, ok = s.runs[p][next[p]] {
				size := float64((r.end - next[p]) * len(s.template))
				if s.stock[cost.CrossZone] += size; r.Object == nil {
					s.relayed[cost.CrossZone] += size
				} else {
					pointers, objects[r.Object], s.pointed = append(pointers, r.Pointer), true, s.pointed+size
				}
				appended, next[p] = append(appended, s.appended[p][next[p]:r.end]...), r.end
			}
		}
		var round time.Duration
		for _, read := range s.policy.Coalescing().Reads(pointers) {
			used[cost.Reads] += hedgedReads
			used[cost.Read] += hedgedReads * float64(read.Length)
			used[cost.CrossZone] = float64(fetchOverhead + objectBytes*len(objects) + pointerBytes*len(pointers))
			round = max(round, s.profile.Get.Sample(random, read.Length))
		}
		for item, n := range used {
			s.relayed[item] += n
		}
		for _, at := range appended {
			s.latencies = append(s.latencies, time.Since(at)+round+fetchTime)
			s.maxLag = max(s.maxLag, time.Since(at)+round+fetchTime)
		}
		s.mu.Unlock()
		if time.Sleep(round + fetchTime); round > 0 {
			s.store.ObserveRound(round + fetchTime)
		}
	}
}
