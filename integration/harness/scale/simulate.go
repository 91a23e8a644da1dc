package scale

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/latency"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/cost"
	"github.com/walbridge/walbridge/server/cost/costmodel"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
	"github.com/walbridge/walbridge/server/relay"
	"github.com/walbridge/walbridge/server/relay/batchstore"
	"github.com/walbridge/walbridge/server/relay/pointer"
)

// Scenario is the input of a simulation.
type Scenario struct {
	Workload
	// Profile is the buckets' latency, by default that of S3 Express. With [latency.Standard], there is one regional bucket.
	// With [latency.Rapid], the prices are those of Google Cloud.
	Profile latency.Profile
	// Target is relay.latency_target. Zero selects the default.
	Target time.Duration
	// BufferSize is relay.buffer_size in bytes. Zero selects the default.
	BufferSize int64
	// Script, if set, is called at the start of every second.
	Script func(second int, s *Simulation)
}

// Cloud returns the price list.
func (s Scenario) Cloud() cost.Cloud {
	name := "aws-us-east-1"
	if s.Profile == latency.Rapid {
		name = "gcp"
	}
	cloud, _ := cost.ListPrices().Cloud(name) // Both lists are built in.
	return cloud
}

// Policy returns the daemon's policy.
func (s Scenario) Policy() costmodel.Policy {
	storage := cost.Storage{Class: cost.Zonal}
	if s.Profile == latency.Standard {
		storage.Class = cost.Regional
	}
	storage.Prices = s.Cloud().Prices[storage.Class]
	return costmodel.New(storage, s.Target, 5*time.Minute)
}

// Simulation runs the real package relay, with encryption, as the daemon of the leader and of all its followers. CPU time
// is not limited. Runs differ only in the order of simultaneous events.
type Simulation struct {
	*Leader
	policy  costmodel.Policy
	relay   *relay.Relay
	buckets []*bucket
	batches []byte // enough for any section
	// totals holds the cumulative counters at the start of each second.
	totals []Period
}

// SetFaults replaces the faults of the buckets with the given numbers. The leader's own is number 0.
func (s *Simulation) SetFaults(faults Faults, buckets ...int) {
	for _, i := range buckets {
		s.buckets[i].mu.Lock()
		s.buckets[i].faults = faults
		s.buckets[i].mu.Unlock()
	}
}

// Simulate runs the scenario, and then two more seconds in which the followers catch up.
func Simulate(t *testing.T, scenario Scenario) *Simulation {
	s := &Simulation{policy: scenario.Policy()}
	synctest.Test(t, func(t *testing.T) {
		s.Leader = NewLeader(scenario.Workload)
		batch := segmenttest.BatchOf(make([]byte, s.BatchSize-segmenttest.Overhead), 0, 1, 0, 0)
		s.batches = bytes.Repeat(batch, responseBytes/s.BatchSize)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		s.startRelay(t, ctx, &running, scenario)
		time.Sleep(time.Nanosecond) // The daemon gets ready, and reports never coincide with the script.
		running.Go(func() { assert.NoError(t, s.Run(ctx, s)) })
		for second := 0; second <= int(s.Duration.Seconds())+2; second++ {
			s.totals = append(s.totals, s.total(second))
			if scenario.Script != nil {
				scenario.Script(second, s)
			}
			time.Sleep(time.Second)
		}
		traffic := s.Traffic()
		assert.EqualValues(t, len(s.arrivals)*s.BatchSize*(s.RF-1), traffic.Records, "the followers have all records")
	})
	return s
}

func (s *Simulation) startRelay(t *testing.T, ctx context.Context, running *sync.WaitGroup, scenario Scenario) {
	profile := cmp.Or(scenario.Profile, latency.Express)
	options := relay.Options{
		ClusterID: ClusterID, BrokerID: LeaderID, Policy: s.policy, Prices: s.policy.Prices,
		BufferSize: cmp.Or(scenario.BufferSize, costmodel.DefaultBufferSize),
		Logger:     slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry(),
	}
	for zone := 0; zone == 0 || zone < zones && profile != latency.Standard; zone++ {
		s.buckets = append(s.buckets, newBucket(profile))
		options.Zones = append(options.Zones, backends.Zone{Name: zoneName(zone), Bucket: s.buckets[zone]})
	}
	s.relay = relay.New(options)
	running.Go(func() { s.relay.Run(ctx) })
	running.Go(func() {
		assert.NoError(t, s.relay.RunStore(ctx))
	})
	running.Go(func() { _ = s.relay.Session(ctx, session{leader: s.Leader, ctx: ctx}) }) // It ends with ctx.
}

// session connects the leader to Relay.Session.
type session struct {
	grpc.ServerStream
	leader *Leader
	ctx    context.Context
}

func (s session) Recv() (*walbridgev1.SessionRequest, error) { return s.leader.Recv(s.ctx) }
func (s session) Send(r *walbridgev1.SessionResponse) error  { return s.leader.Send(r) }

// Copy implements [Daemons].
func (s *Simulation) Copy(_ context.Context, sections []Section) []pointer.Pointer {
	all := make([]batchstore.Section, len(sections))
	for i, section := range sections {
		id, _ := s.Topic(section.Partition)
		batches := s.batches[:(section.To-section.From)*s.BatchSize]
		all[i] = batchstore.Section{Readers: section.Readers, Section: frame.Section{Chunks: [][]byte{batches}, Entry: &framev1.Entry{
			TopicId: id, Partition: int32(section.Partition), BaseOffset: int64(section.From), LastOffset: int64(section.To - 1),
			Length: uint32(len(batches)),
		}}}
	}
	time.Sleep(time.Duration(sections[0].Partition)) // It orders the objects of one upload.
	pointers, _ := s.relay.Write(all)
	return pointers
}

// Fetch implements [Daemons].
func (s *Simulation) Fetch(ctx context.Context, follower int32, pointers []pointer.Pointer) (int, error) {
	time.Sleep(time.Duration(follower)) // It orders the followers that an upload has woken.
	records, err := s.relay.Read(ctx, pointers)
	if err != nil {
		return 0, err
	}
	defer records.Free()
	return len(records.Bytes), nil
}

// Period is the traffic of some seconds.
type Period struct {
	Seconds float64
	Traffic
	Requests
	// BucketReads is Reads by bucket.
	BucketReads [zones]float64

	policy    costmodel.Policy
	followers float64
}

func (s *Simulation) total(second int) Period {
	p := Period{Seconds: float64(second), Traffic: s.Traffic()}
	for i, b := range s.buckets {
		b.mu.Lock()
		r := b.requests
		b.mu.Unlock()
		p.Requests = Requests{p.Writes + r.Writes, p.Reads + r.Reads, p.Written + r.Written, p.Read + r.Read, p.Canceled + r.Canceled}
		p.BucketReads[i] = r.Reads
	}
	return p
}

// Between returns the traffic from the start of one second to that of another.
func (s *Simulation) Between(from, to int) Period {
	a, b := s.totals[from], s.totals[to]
	p := Period{
		Seconds: b.Seconds - a.Seconds, policy: s.policy, followers: float64(s.RF - 1),
		Traffic: Traffic{b.Records - a.Records, b.Inline - a.Inline, b.Pointers - a.Pointers, b.Headers - a.Headers},
		Requests: Requests{
			b.Writes - a.Writes, b.Reads - a.Reads, b.Written - a.Written, b.Read - a.Read, b.Canceled - a.Canceled,
		},
	}
	for i := range p.BucketReads {
		p.BucketReads[i] = b.BucketReads[i] - a.BucketReads[i]
	}
	return p
}

// Whole returns the traffic of the whole run, over the duration of the workload.
func (s *Simulation) Whole() Period {
	p := s.Between(0, len(s.totals)-1)
	p.Seconds = s.Duration.Seconds()
	return p
}

// InlineShare returns the fraction of the record bytes that crossed AZs.
func (p Period) InlineShare() float64 { return p.Inline / p.Records }

// Saved returns the dollars per second that the relay has saved, assuming that stock Kafka has the same headers.
func (p Period) Saved() float64 {
	const month = 730 * time.Hour
	return -p.policy.Prices.Dollars(cost.Usage{
		cost.CrossZone: p.Inline + p.Pointers - p.Records, cost.Writes: p.Writes, cost.Reads: p.Reads, cost.Written: p.Written,
		cost.Read: p.Read, cost.StoredMonth: p.Written * p.policy.Retention.Hours() / month.Hours(),
	}) / p.Seconds
}

// DollarsPerGB returns the whole cost of replicating 2^30 produced bytes, including the Fetch headers.
func (p Period) DollarsPerGB() float64 {
	stock := p.policy.Prices.Dollars(cost.Usage{cost.CrossZone: p.Records + p.Headers})
	return (stock - p.Saved()*p.Seconds) / (p.Records / p.followers) * (1 << 30)
}

// Stock returns the dollars per second for sending all records inline.
func (p Period) Stock() float64 {
	return p.policy.Prices.Dollars(cost.Usage{cost.CrossZone: p.Records}) / p.Seconds
}
