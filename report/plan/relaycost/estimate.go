// Package relaycost predicts what the relay saves on a cluster, and the latency that it adds, with the daemon's own cost model.
// [Setups] returns the ways to run the relay, and each [Setup] makes an [Estimate] for a cluster. Amounts of money are US dollars
// per month, and rates are bytes per second.
package relaycost

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/server/cost"
	"github.com/walbridge/walbridge/server/cost/costmodel"
)

const (
	// goodEnoughShare is the fraction of the largest saving that a setup must achieve to be recommended.
	goodEnoughShare = 0.75
	// defaultTarget makes the daemon's policy use the default relay.latency_target of its storage class.
	defaultTarget time.Duration = 0
)

// storageClass describes a kind of bucket that the report evaluates.
type storageClass struct {
	name cost.Class
	// s3Latency is the latency of such a bucket on AWS.
	s3Latency latency.Profile
	// targets has the values of relay.latency_target to compare, in rising order.
	targets []time.Duration
	// buckets tells an operator which buckets to create.
	buckets string
}

// storageClasses is ordered by rising latency.
var storageClasses = []storageClass{
	{
		name:      cost.Zonal,
		s3Latency: latency.Express,
		targets:   []time.Duration{defaultTarget, 100 * time.Millisecond},
		buckets:   "one zonal bucket per AZ (S3 Express One Zone, or GCS Rapid)",
	},
	{
		name:      cost.Regional,
		s3Latency: latency.Standard,
		targets:   []time.Duration{defaultTarget, 500 * time.Millisecond},
		buckets:   "one regional bucket (S3 Standard, or GCS with mode=regional)",
	},
}

// latencyOn returns the latency to assume for the class on a cloud, given the name of the cloud's price list.
func (c storageClass) latencyOn(cloud string) latency.Profile {
	if cloud == "gcp" && c.name == cost.Zonal {
		return latency.Rapid
	}
	return c.s3Latency
}

// Setup is one way to run the relay: a storage class and a latency target.
type Setup struct {
	class storageClass
	// policy has the latency target and the prices. The daemon makes its decisions with the same code.
	policy         costmodel.Policy
	assumedLatency latency.Profile
	// measuredLatency replaces assumedLatency, unless it is nil.
	measuredLatency *Latencies
}

// Setups returns the setups for a cloud, ordered by rising latency. It leaves out a storage class whose prices are incomplete.
// If measured is not nil, it replaces the assumed latencies of its storage class.
func Setups(cloud cost.Cloud, measured *Latencies) []Setup {
	var setups []Setup
	for _, class := range storageClasses {
		prices := cloud.Prices[class.name]
		if len(prices.Unknown()) > 0 {
			continue
		}
		for _, target := range class.targets {
			setup := Setup{
				class:          class,
				policy:         costmodel.New(cost.Storage{Class: class.name, Prices: prices}, target, costmodel.DefaultRetention),
				assumedLatency: class.latencyOn(cloud.Name),
			}
			if measured != nil && measured.Class == class.name {
				setup.measuredLatency = measured
			}
			setups = append(setups, setup)
		}
	}
	return setups
}

// medianLatencies returns the median time that a bucket takes to write, and to read, an object of the given size.
func (s Setup) medianLatencies(bytes int) (write, read time.Duration) {
	if s.measuredLatency != nil {
		return s.measuredLatency.medians(bytes)
	}
	return s.assumedLatency.Medians(bytes)
}

// TopicLeader identifies those partitions of a topic that one broker leads.
type TopicLeader struct {
	Topic  string
	Leader int32
}

// Estimate is the predicted effect of the relay on some topics, with one [Setup].
type Estimate struct {
	Class cost.Class `json:"storage_class"`
	// Buckets describes the buckets to create.
	Buckets string `json:"buckets"`
	// TargetMS is the daemon's relay.latency_target.
	TargetMS int64 `json:"latency_target_ms"`
	// BucketLatency tells where the latencies of bucket requests come from: "assumed" or "measured".
	BucketLatency string `json:"bucket_latency"`
	// AddedMS is the median latency that the relay adds on the slowest leader, for consumers and for acks=all producers.
	AddedMS float64 `json:"added_latency_ms"`
	// Saved is the saving after the cost of the buckets. It assumes that the remedies in Warnings are applied.
	Saved float64 `json:"month_usd_saved"`
	// Direct is the cost of replicating the same topics directly.
	Direct float64 `json:"-"`
	// SavedShare has the saving as a fraction of the cost of direct replication. It has no entry for partitions whose records
	// would not go through a bucket.
	SavedShare map[TopicLeader]float64 `json:"-"`
	// NoSavingReason is set by [Setup.Recommended] if it finds no topic that saves money.
	NoSavingReason string `json:"-"`

	// ObjectBytes is the mean size of the objects in the buckets. It is 0 if no leader would use the buckets.
	ObjectBytes int64 `json:"mean_object_bytes"`
	// Reads is the number of read requests per second that count against ReadLimit. The limit of a zonal bucket applies to the
	// whole bucket, so this is the rate of the busiest bucket. The limit of a regional bucket applies to each prefix, and each
	// leader has its own prefix, so this is the rate of the busiest leader.
	Reads float64 `json:"reads_per_second"`
	// Writes is the number of write requests per second that count against WriteLimit. It is derived like Reads.
	Writes float64 `json:"writes_per_second"`
	// ReadLimit and WriteLimit are S3's default limits, in requests per second.
	ReadLimit  float64 `json:"read_limit"`
	WriteLimit float64 `json:"write_limit"`
	// FetcherFactor is the factor by which the assumed num.replica.fetchers must be multiplied for the followers to keep up.
	FetcherFactor int `json:"replica_fetchers_factor"`
	// BufferSize is the relay.buffer_size that the busiest daemon needs, in bytes.
	BufferSize int64 `json:"buffer_size"`
	// Cores is the CPU use of the busiest daemon.
	Cores float64 `json:"daemon_cores"`
	// Warnings lists the limits that the load would exceed, each with its remedy.
	Warnings []string `json:"warnings,omitempty"`
}

// Target returns the daemon's relay.latency_target.
func (e Estimate) Target() time.Duration { return time.Duration(e.TargetMS) * time.Millisecond }

// Selected estimates the relay for exactly the topics that are selected in the cluster.
func (s Setup) Selected(c cluster.Cluster) Estimate {
	e := Estimate{
		Class:         s.class.name,
		Buckets:       s.class.buckets,
		TargetMS:      s.policy.Target.Milliseconds(),
		BucketLatency: "assumed",
		SavedShare:    map[TopicLeader]float64{},
	}
	if s.measuredLatency != nil {
		e.BucketLatency = "measured"
	}

	isSelected := func(p crossAZPartition) bool { return p.routing.IsSelected() }
	plansByZone := map[string][]costmodel.Plan{}
	var writtenBytesPerSecond, writesPerSecond float64
	for _, leader := range groupByLeader(c, isSelected) {
		// Both results are zero if the leader would send its records inline, because the buckets would save nothing.
		plan, addedLatency := s.policy.Forecast(leader.load, s.medianLatencies)
		plansByZone[leader.zone] = append(plansByZone[leader.zone], plan)
		e.AddedMS = max(e.AddedMS, addedLatency.Seconds()*1000)

		saved := s.policy.Saved(plan.Second) * cost.Month.Seconds()
		direct := s.policy.Prices.Dollars(cost.Usage{cost.CrossZone: leader.load.Rate * leader.load.Followers}) * cost.Month.Seconds()
		e.Saved += saved
		e.Direct += direct
		if saved > 0 { // All relayed partitions of one leader save the same fraction.
			for topic := range leader.topics {
				e.SavedShare[TopicLeader{Topic: topic, Leader: leader.id}] = saved / direct
			}
		}

		// The writes include the hedged requests, so the bytes must include their repeated attempts too.
		writtenBytesPerSecond += plan.Second.Bytes * plan.Second.Attempts
		writesPerSecond += plan.Second.Writes
	}
	if writesPerSecond > 0 {
		e.ObjectBytes = int64(math.Round(writtenBytesPerSecond / writesPerSecond))
	}

	sizing := s.policy.Sizing(slices.Collect(maps.Values(plansByZone)), costmodel.DefaultBufferSize)
	e.Reads = sizing.Reads
	e.Writes = sizing.Writes
	e.ReadLimit = sizing.ReadLimit
	e.WriteLimit = sizing.WriteLimit
	e.Cores = sizing.Cores
	e.FetcherFactor = sizing.FetcherFactor
	e.BufferSize = sizing.BufferSize
	e.Warnings = sizing.Warnings
	return e
}

// Recommended estimates the relay for the topics that are selected or worth selecting. A topic is worth selecting if it is
// eligible on a leader whose eligible topics together reach the minimum rate. Selecting it then affects its other leaders too.
func (s Setup) Recommended(c cluster.Cluster) Estimate {
	leaders := groupByLeader(c, func(p crossAZPartition) bool { return p.isEligible })
	routing := map[string]cluster.Routing{} // The cluster's own map belongs to the caller.
	maps.Copy(routing, c.Routing)
	for _, leader := range leaders {
		if leader.load.Rate >= s.policy.MinRate(leader.load) {
			for topic := range leader.topics {
				routing[topic] = cluster.RoutingListed
			}
		}
	}
	c.Routing = routing
	e := s.Selected(c)
	if e.Saved <= 0 {
		e.NoSavingReason = s.explainNoSaving(leaders)
	}
	return e
}

// explainNoSaving returns the reason why the eligible load of some leaders saves no money.
func (s Setup) explainNoSaving(leaders []leaderLoad) string {
	if len(leaders) == 0 {
		return fmt.Sprintf("no topic that can be relayed receives %s/s on a leader with a follower in another zone",
			human.Bytes(minTopicRate))
	}
	busiest := slices.MaxFunc(leaders, func(a, b leaderLoad) int { return cmp.Compare(a.load.Rate, b.load.Rate) }).load
	minRate := s.policy.MinRate(busiest)
	if math.IsInf(minRate, 1) {
		return "at these prices, object storage saves too little at any throughput"
	}
	return fmt.Sprintf("the busiest leader receives %s/s, but at least %s/s is needed", human.Bytes(busiest.Rate), human.Bytes(minRate))
}

// Best returns the index of the estimate to recommend: the first that achieves goodEnoughShare of the largest saving. The
// estimates must be ordered by rising latency, and there must be at least one.
func Best(estimates []Estimate) int {
	largest := slices.MaxFunc(estimates, func(a, b Estimate) int { return cmp.Compare(a.Saved, b.Saved) }).Saved
	goodEnough := min(largest, goodEnoughShare*largest) // The largest saving may be negative.
	return slices.IndexFunc(estimates, func(e Estimate) bool { return e.Saved >= goodEnough })
}
