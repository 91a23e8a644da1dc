package batchstore_test

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/server/relay/batchstore"
	"github.com/walbridge/walbridge/server/relay/kafkaproto"
	"github.com/walbridge/walbridge/server/relay/relaytest"
	"github.com/walbridge/walbridge/server/relay/wire"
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

// In a large cluster, read amplification stays low and the cost stays below 30 % of stock Kafka's cross-AZ traffic.
func TestManyBrokers(t *testing.T) {
	const (
		rate    = 30e6 // bytes per second that the broker's producers write
		warm    = time.Second
		measure = time.Second
	)
	for _, brokers := range []int{12, 30} {
		t.Run(fmt.Sprint(brokers), func(t *testing.T) {
			plan := faulty.NewPlan(1)
			plan.Set(faulty.Faults{Latency: faulty.LogNormal(5*time.Millisecond, 15*time.Millisecond)}, faulty.Append)
			bucket := faulty.Wrap(mem.New(mem.Options{Appends: 1, CreateOnAppend: true}), plan)
			withStore(t, 128<<10, []backends.Bucket{bucket}, func(t *testing.T, s *batchstore.Store) {
				random := rand.New(rand.NewPCG(1, uint64(brokers)))
				assigned := followersOf(random, brokers, 100, 60)
				fetches := map[int][]int{} // the partitions by follower
				for p, followers := range assigned {
					for _, f := range followers {
						fetches[f] = append(fetches[f], p)
					}
				}
				perPartition := rate / float64(len(assigned))
				var mu sync.Mutex
				var needed, read, reads, inline, responses float64
				var waited time.Duration
				start := time.Now()
				var framesBefore, bytesBefore uint64
				count := func() (frames, bytes uint64) {
					z := s.Status()[0]
					return z.Frames, z.Bytes
				}
				var wg sync.WaitGroup
				wg.Go(func() {
					time.Sleep(warm)
					framesBefore, bytesBefore = count()
				})
				for f, partitions := range fetches {
					wg.Go(func() {
						next := make([]int, len(assigned)) // the next batch, of 2,000 bytes
						for time.Since(start) < warm+measure {
							response := make([][]byte, len(assigned))
							n := 0
							for _, p := range partitions {
								// Producers of different partitions send at different moments.
								phase := float64(p%97) / 97
								for end := int(time.Since(start).Seconds()*perPartition/2000 + phase); next[p] < end; next[p]++ {
									response[p] = append(response[p], relaytest.Batch(int64(next[p]*5), 2000)...)
									n += 2000
								}
							}
							if n == 0 {
								time.Sleep(time.Millisecond)
								continue
							}
							r := batchstore.Response{Follower: int32(f), Bytes: relaytest.Response(0, response...)}
							r.Partitions, _ = kafkaproto.ParseResponse(r.Bytes)
							began := time.Now()
							pointers, err := s.Put(t.Context(), r, batchstore.Followers{
								Brokers: len(fetches), Fetchers: len(fetches),
							})
							took := time.Since(began)
							time.Sleep(4 * time.Millisecond) // The follower's read latency.
							if began.Sub(start) < warm {
								continue
							}
							mu.Lock()
							needed, responses, waited = needed+float64(n), responses+1, waited+took
							if err != nil {
								inline += float64(n)
							}
							for _, r := range wire.CoalesceReads(pointers) {
								reads, read = reads+1, read+float64(r.Length)
							}
							mu.Unlock()
						}
					})
				}
				wg.Wait()
				frames, bytes := count()
				seconds := measure.Seconds()
				writes, written := float64(frames-framesBefore), float64(bytes-bytesBefore)
				dollars := writes*1.13e-6 + reads*0.03e-6 + (written*0.0032+read*0.0006+inline*0.02)/1e9
				produced := rate * seconds / 1e9
				amplification := read / (needed - inline)
				t.Logf("%d followers: read amplification %.2f, %.0f writes and %.0f reads a second, $%.4f per GB; "+
					"the store adds %v to a response, %.1f %% sent inline",
					len(fetches), amplification, writes/seconds, reads/seconds,
					dollars/produced, (waited / time.Duration(responses)).Round(100*time.Microsecond),
					100*inline/needed)
				if amplification > 1.25 {
					t.Errorf("read amplification = %.2f, want 1.25 at most", amplification)
				}
				if ratio := dollars / produced / 0.04; ratio > 0.3 {
					t.Errorf("cost relative to stock Kafka = %.2f, want 0.3 at most", ratio)
				}
			})
		})
	}
}
