package savings

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/bill"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/model"
	"github.com/walbridge/walbridge/server/relay/cost"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
)

const (
	month = cost.Month
	// retention is how long the relay's objects exist with the daemon's defaults.
	retention = 5 * time.Minute
	// goodEnough is the fraction of the largest saving that the recommended option must achieve.
	goodEnough = 0.75
	// minTopicRate is the lowest rate on one leader, in bytes per second, at which a topic is recommended. A slower topic
	// saves too little to justify delaying its clients: less than $10 a month with RF=3 on AWS.
	minTopicRate = 0.1e6
)

// storageClass holds the assumptions about a storage class.
type storageClass struct {
	name    cost.Class
	latency latency.Profile
	// targets are the valid values of relay.latency_target to compare. Zero is the default.
	targets []time.Duration
	buckets string
}

// classes is ordered by latency.
var classes = []storageClass{
	{
		cost.Zonal, latency.Express, []time.Duration{0, 100 * time.Millisecond},
		"one zonal bucket per AZ (S3 Express One Zone, or GCS Rapid)",
	},
	{
		cost.Regional, latency.Standard, []time.Duration{0, 500 * time.Millisecond},
		"one regional bucket (S3 Standard, or GCS with mode=regional)",
	},
}

// Report is a cluster's replication cost, extrapolated to a month. JSON fields may be added, but not changed.
type Report struct {
	Cluster string  `json:"cluster_id"`
	Seconds float64 `json:"measured_seconds"`
	Coverage
	// Bill covers all three directions, if the brokers run the agent. Baseline compares it with an earlier report.
	Bill     *bill.Bill       `json:"bill,omitempty"`
	Baseline *bill.Comparison `json:"baseline,omitempty"`

	// The remaining fields cover only replication at the measured load, without the bill's other actions.

	// Recommended reports whether any option saves money. If none does, Reason explains why.
	Recommended bool   `json:"recommended"`
	Reason      string `json:"reason,omitempty"`
	// TopicsToSelect lists the topics that save money with the best option, and are not selected yet.
	TopicsToSelect []string `json:"topics_to_select,omitempty"`
	// Notes list the limitations of this measurement.
	Notes  []string `json:"notes,omitempty"`
	Topics []Topic  `json:"topics"`
	Total  Topic    `json:"total"`
	// Options are ordered by latency target. Best is the index of the first that achieves 75% of the largest saving.
	Options     []Option          `json:"options"`
	Best        int               `json:"best"`
	Cloud       string            `json:"cloud"`
	Assumptions model.Assumptions `json:"assumptions,omitzero"`
	// Prices holds the prices of the storage classes in Options.
	Prices map[cost.Class]cost.Prices `json:"prices,omitempty"`

	cluster model.Cluster
	// storages has the storage of each option.
	storages []storage
}

// Topic is the replication cost of a topic.
type Topic struct {
	Name string `json:"topic"`
	// Routing is empty for a sum of topics.
	Routing model.Routing `json:"routing,omitempty"`
	// CrossZone is the number of bytes replicated across AZs during the measurement.
	CrossZone int64 `json:"cross_az_bytes"`
	// MonthGB is the monthly cross-AZ traffic in billed GB (2^30 bytes). Stock is its cost in USD without Walbridge.
	MonthGB float64 `json:"month_gb"`
	Stock   float64 `json:"month_usd"`
	// Walbridge is the monthly cost in USD for each option.
	Walbridge []float64 `json:"month_usd_with_walbridge"`
}

func (t *Topic) add(more Topic) {
	t.CrossZone, t.MonthGB, t.Stock = t.CrossZone+more.CrossZone, t.MonthGB+more.MonthGB, t.Stock+more.Stock
	for i, dollars := range more.Walbridge {
		t.Walbridge[i] += dollars
	}
}

// Option is the estimate for one storage class and latency target.
type Option struct {
	Class cost.Class `json:"storage_class"`
	// Buckets describes the buckets to create.
	Buckets     string `json:"buckets"`
	TargetMS    int64  `json:"latency_target_ms"`
	ObjectBytes int64  `json:"mean_object_bytes"` // 0 if no leader uses the bucket
	// BucketLatency is the origin of the request latencies that the estimate uses: "assumed" or "measured".
	BucketLatency string `json:"bucket_latency"`
	// AddedMS is the estimated median latency that the slowest leader adds on a relayed topic, for consumers and for
	// acks=all producers.
	AddedMS float64 `json:"added_latency_ms"`
	// Saved is the monthly saving in USD if the recommended topics are selected too.
	Saved float64 `json:"month_usd_saved"`
	// Reads and Writes are the requests per second to the busiest zonal bucket, or to the busiest leader's prefix in a
	// regional one. The limits are the defaults of S3.
	Reads      float64 `json:"reads_per_second"`
	Writes     float64 `json:"writes_per_second"`
	ReadLimit  float64 `json:"read_limit"`
	WriteLimit float64 `json:"write_limit"`
	// FetcherFactor is how many times the assumed num.replica.fetchers the brokers need, and BufferSize the
	// relay.buffer_size, in bytes.
	FetcherFactor int   `json:"replica_fetchers_factor"`
	BufferSize    int64 `json:"buffer_size"`
	// Warnings lists the limits that would be exceeded, each with its remedy. The saving assumes that they are applied.
	Warnings []string `json:"warnings,omitempty"`
	// Cores is the estimated CPU use of the busiest daemon.
	Cores float64 `json:"daemon_cores"`
}

func (o Option) target() time.Duration { return time.Duration(o.TargetMS) * time.Millisecond }

// flow is the cross-AZ replication traffic of one partition.
type flow struct {
	topic   string
	routing model.Routing
	leader  int32
	// rate is the produce rate in bytes per second. Each of the followers is in another AZ than the leader.
	rate      float64
	followers []int32
	// isEligible reports whether the topic is selected, or has enough traffic on this leader to be recommended.
	isEligible bool
}

func (f flow) crossAZRate() float64 { return f.rate * float64(len(f.followers)) }

// NoSavingsReason returns why the cluster cannot save money at any load, or "" if it might.
func NoSavingsReason(c model.Cluster, known cost.List, prices cost.Prices) string {
	for _, b := range c.Brokers {
		if s, ok := known.Managed(b.Host); ok {
			return s.Name + " does not bill replication and does not support Java agents"
		}
	}
	racks := c.Zones()
	crossAZPrice, priced := prices[cost.CrossZone]
	switch {
	case len(racks) == 0:
		return "the brokers have no broker.rack. If they run in several AZs, set it to the AZ name"
	case len(racks) == 1:
		return "all brokers are in zone " + racks[0]
	case priced && crossAZPrice.USD == 0:
		return "cross-AZ traffic costs nothing. Walbridge can still back up and restore RF=1 topics"
	}
	return ""
}

// New computes the report. It leaves out the storage classes with unknown prices; at least one must be complete.
// measured, which may be nil, replaces the assumed latencies of its class.
func New(c model.Cluster, l Load, cloud cost.Cloud, measured *Latencies) Report {
	c.Partitions = l.partitions()
	r := Report{
		cluster: c,
		Cluster: c.ID, Seconds: l.Duration.Seconds(),
		Cloud: cloud.Name, Prices: map[cost.Class]cost.Prices{}, Coverage: newCoverage(c, l),
		Assumptions: c.Assumptions.WithDefaults(),
	}
	flows := crossAZFlows(c)
	leaders := groupByLeader(c, flows)
	var estimates []estimate
	for _, class := range classes {
		prices := cloud.Prices[class.name]
		if unknown := prices.Unknown(); len(unknown) > 0 {
			r.Notes = append(r.Notes, fmt.Sprintf("%s buckets are left out because the prices %v are unknown; "+
				"pass them with --prices and --prices-class %[1]s", class.name, unknown))
			continue
		}
		r.Prices[class.name] = prices
		assumed := prices.Assumed()
		if len(assumed) > 0 {
			r.Notes = append(r.Notes, fmt.Sprintf("for %s buckets, the prices %v are assumed to be those of AWS us-east-1; "+
				"pass your own with --prices and --prices-class %[1]s", class.name, assumed))
		}
		if cloud.Name == "gcp" && class.name == cost.Zonal {
			class.latency = latency.Rapid
		}
		for _, target := range class.targets {
			policy := inlinepolicy.New(cost.Storage{Class: class.name, Prices: prices}, target, retention)
			m := storage{class: class, policy: policy, burstFactor: r.Assumptions.BurstFactor}
			if measured != nil && measured.Class == class.name {
				m.measured = measured
			}
			r.storages = append(r.storages, m)
			e := m.estimate(leaders)
			estimates, r.Options = append(estimates, e), append(r.Options, e.Option)
		}
	}
	r.addTopics(flows, estimates)
	r.recommend(leaders, estimates)
	r.addNotes(c, l)
	return r
}

// crossAZFlows returns the flows that have traffic and a follower in another AZ.
func crossAZFlows(c model.Cluster) (flows []flow) {
	for _, f := range c.Partitions {
		leaderRack := c.Brokers[f.Leader].Zone
		var followers []int32
		for _, id := range f.Replicas {
			if rack := c.Brokers[id].Zone; leaderRack != "" && rack != "" && leaderRack != rack {
				followers = append(followers, id)
			}
		}
		if len(followers) > 0 && f.Rate > 0 {
			flows = append(flows, flow{
				topic: f.Topic, routing: cmp.Or(c.Routing[f.Topic], model.RoutingUnselected), leader: f.Leader,
				rate: f.Rate, followers: followers,
			})
		}
	}
	type key struct {
		topic  string
		leader int32
	}
	rates := map[key]float64{}
	for _, f := range flows {
		rates[key{f.topic, f.leader}] += f.rate
	}
	for i, f := range flows {
		flows[i].isEligible = f.routing.IsSelected() || !f.routing.IsAlwaysDirect() && rates[key{f.topic, f.leader}] >= minTopicRate
	}
	return flows
}

// addTopics sets Topics and Total.
func (r *Report) addTopics(flows []flow, estimates []estimate) {
	prices := r.Prices[r.Options[0].Class] // Cross-AZ traffic costs the same with every class.
	topics := map[string]*Topic{}
	for _, f := range flows {
		if topics[f.topic] == nil {
			topics[f.topic] = &Topic{Name: f.topic, Routing: f.routing, Walbridge: make([]float64, len(estimates))}
		}
		monthBytes := f.crossAZRate() * month.Seconds()
		t := Topic{
			CrossZone: int64(math.Round(f.crossAZRate() * r.Seconds)), MonthGB: monthBytes / (1 << 30),
			Stock: prices.Dollars(cost.Usage{cost.CrossZone: monthBytes}),
		}
		for _, e := range estimates {
			t.Walbridge = append(t.Walbridge, t.Stock-e.saved(f))
		}
		topics[f.topic].add(t)
	}
	r.Total = Topic{Name: "all topics", Walbridge: make([]float64, len(estimates))}
	for _, t := range topics {
		r.Topics = append(r.Topics, *t)
		r.Total.add(*t)
	}
	slices.SortFunc(r.Topics, func(a, b Topic) int {
		return cmp.Or(cmp.Compare(b.CrossZone, a.CrossZone), cmp.Compare(a.Name, b.Name))
	})
}

// recommend selects the best option, or explains why none saves money.
func (r *Report) recommend(leaders map[int32]leader, estimates []estimate) {
	var busiest inlinepolicy.Load
	for _, l := range leaders {
		if l.eligible.Rate > busiest.Rate {
			busiest = l.eligible
		}
	}
	maxSaved, minRate := 0.0, math.Inf(1)
	for _, e := range estimates {
		maxSaved, minRate = max(maxSaved, e.Saved), min(minRate, e.policy.MinRate(busiest))
	}
	r.Best = bestOption(estimates)
	switch {
	case maxSaved > 0:
		r.Recommended = true
		r.TopicsToSelect = r.topicsToSelect()
	case len(r.Topics) == 0:
		r.Reason = "no cross-AZ replication was measured"
	case len(leaders) == 0:
		r.Reason = fmt.Sprintf("all topics with cross-AZ traffic are internal, have %s=false, or have less than %s/s per leader",
			routingConfig, size(minTopicRate))
	case math.IsInf(minRate, 1):
		r.Reason = "at these prices, object storage saves too little at any throughput"
	default:
		r.Reason = fmt.Sprintf("throughput is too low: the busiest leader receives %s/s, but at least %s/s is needed",
			size(busiest.Rate), size(minRate))
	}
}

func (r *Report) topicsToSelect() (names []string) {
	for _, t := range r.Topics {
		if t.Walbridge[r.Best] < t.Stock && !t.Routing.IsSelected() {
			names = append(names, t.Name)
		}
	}
	return names
}

func (r *Report) addNotes(c model.Cluster, l Load) {
	for _, o := range r.Options {
		for _, warning := range o.Warnings {
			r.Notes = append(r.Notes, fmt.Sprintf("with %s %v, %s", o.Class, o.target(), warning))
		}
	}
	if len(l.Unknown) > 0 {
		r.Notes = append(r.Notes, fmt.Sprintf("topics counted as idle because their logs shrank: %s; measure longer",
			strings.Join(l.Unknown, ", ")))
	}
	unknown := 0
	for _, t := range r.Topics {
		if t.Routing == model.RoutingUnknown {
			unknown++
		}
	}
	if unknown > 0 {
		r.Notes = append(r.Notes, fmt.Sprintf("cannot read %s of %d of the topics, so they count as not selected; "+
			"check the DescribeConfigs permission", routingConfig, unknown))
	}
	var noRack []string
	for _, id := range slices.Sorted(maps.Keys(c.Brokers)) {
		if c.Brokers[id].Zone == "" {
			noRack = append(noRack, fmt.Sprint(id))
		}
	}
	if len(noRack) > 0 {
		r.Notes = append(r.Notes, "excluded brokers without broker.rack: "+strings.Join(noRack, ", "))
	}
}
