package savings

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/walbridge/walbridge/server/relay/cost"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
)

const (
	month = 730 * time.Hour
	// retention is the daemon's default.
	retention = time.Hour
	// residualFraction is the fraction of relayed bytes that still crosses AZs: pointers and Fetch response metadata
	// (ADR 11).
	residualFraction = 0.04
	// StoreTime is the assumed latency of one write plus one read on S3 Express.
	StoreTime = 9 * time.Millisecond
	// minFetchRound is the measured duration of a relayed fetch with default settings: StoreTime, plus the time spent
	// in brokers, daemons and the network. A longer interval between objects lengthens the round to that interval.
	minFetchRound = StoreTime + 13*time.Millisecond
	// addedRounds is the added latency in fetch rounds: a record waits for the rest of the slowest follower's round,
	// and then for its own. It is fitted to 40 ms measured at 100 objects/s and 181 ms at 10 objects/s.
	addedRounds = 1.8
	// requestRounds is the cost of each of a connection's back-to-back acks=all requests. The broker reads the next
	// request after it has completed the previous one, so that request just misses a fetch.
	requestRounds = 2
)

// scope qualifies every estimate, because the admin protocol does not expose the producers' acks.
const scope = "Only relayed topics save money: those whose producers all use acks=0 or acks=1, and those with\n" +
	routingConfig + "=true. Other topics with acks=all producers (Kafka's default) stay direct and save nothing.\n" +
	"This report cannot see acks, so it assumes that every topic not marked as direct is relayed."

// Settings are the relay configurations that a report compares, by increasing latency. The first is the default.
var Settings = []inlinepolicy.Policy{
	{Requests: 100, MinObjectSize: 128 << 10, Linger: 20 * time.Millisecond},
	{Requests: 50, MinObjectSize: 128 << 10, Linger: 40 * time.Millisecond},
	{Requests: 20, MinObjectSize: 128 << 10, Linger: 100 * time.Millisecond},
	{Requests: 10, MinObjectSize: 128 << 10, Linger: 200 * time.Millisecond},
}

// Report is a cluster's replication cost, extrapolated to a month. JSON fields may be added, but not changed.
type Report struct {
	Cluster string  `json:"cluster_id"`
	Seconds float64 `json:"measured_seconds"`
	// Recommended reports whether any option saves money. If none does, Reason explains why.
	Recommended bool   `json:"recommended"`
	Reason      string `json:"reason,omitempty"`
	// Scope states which topics the estimate applies to.
	Scope string `json:"scope,omitempty"`
	// Notes list the limitations of this measurement.
	Notes  []string `json:"notes,omitempty"`
	Topics []Topic  `json:"topics"`
	Total  Topic    `json:"total"`
	// Options correspond to Settings. Best is the index of the first that achieves 80% of the maximum savings.
	Options []Option `json:"options"`
	Best    int      `json:"best"`
	// BreakEven is the object size in bytes at which request costs equal the savings, or 0 if there is none.
	BreakEven int64       `json:"break_even_object_bytes"`
	Cloud     string      `json:"cloud"`
	Prices    cost.Prices `json:"prices"`
}

// Topic is the replication cost of a topic.
type Topic struct {
	Name string `json:"topic"`
	// Routing is empty for a sum of topics.
	Routing Routing `json:"routing,omitempty"`
	// CrossZone is the number of bytes replicated across AZs during the measurement.
	CrossZone int64 `json:"cross_zone_bytes"`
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

// Option is the estimate for one of the Settings.
type Option struct {
	EveryMS     float64 `json:"object_every_ms"`
	Requests    float64 `json:"relay_requests_per_second"`
	LingerMS    int64   `json:"relay_linger_ms"`
	ObjectBytes int64   `json:"mean_object_bytes"` // 0 if all records are sent inline
	// AddedMS is the median latency added on a relayed topic, for consumers and for acks=all with one request in
	// flight.
	AddedMS float64 `json:"acks_all_added_ms"`
	// MaxRequests is the limit of one connection's acks=all requests per second on a relayed topic; 0 if nothing is
	// relayed.
	MaxRequests float64 `json:"acks_all_max_requests_per_second"`
	Saved       float64 `json:"month_usd_saved"`
}

// flow is the cross-AZ replication traffic of one partition.
type flow struct {
	topic  string
	leader *leader // nil if the topic is always direct
	// produced is the number of bytes appended. crossAZ is that number times the followers in other AZs.
	produced, crossAZ float64
}

// leader aggregates the relayed partitions that one broker leads.
type leader struct {
	produced  float64
	followers map[int32]bool
	// objects is the number of objects written during the measurement for each of the Settings; 0 means inline.
	objects []float64
}

// NoSavingsReason returns why the cluster cannot save money at any load, or "" if it might.
func NoSavingsReason(c Cluster, known cost.List, prices cost.Prices) string {
	for _, b := range c.Brokers {
		if s, ok := known.Managed(b.Host); ok {
			return s.Name + " does not bill replication and does not support Java agents"
		}
	}
	racks := c.Racks()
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

// New computes the report. All prices must be known.
func New(c Cluster, l Load, cloud cost.Cloud) Report {
	r := Report{Cluster: c.ID, Seconds: l.Duration.Seconds(), Cloud: cloud.Name, Prices: cloud.Prices}
	r.Scope = strings.ReplaceAll(scope, "\n", " ")
	flows, leaders := crossAZFlows(c, l)
	for _, s := range Settings {
		r.Options = append(r.Options, estimate(s, leaders, l.Duration))
	}
	r.Total = Topic{Name: "all topics", Walbridge: make([]float64, len(Settings))}
	topics := map[string]*Topic{}
	monthly := month.Seconds() / l.Duration.Seconds()
	for _, f := range flows {
		t := topics[f.topic]
		if t == nil {
			t = &Topic{
				Name: f.topic, Routing: cmp.Or(c.Routing[f.topic], RoutingAutomatic), Walbridge: make([]float64, len(Settings)),
			}
			topics[f.topic] = t
		}
		t.CrossZone += int64(f.crossAZ)
		t.MonthGB += monthly * f.crossAZ / (1 << 30)
		t.Stock += monthly * cloud.Prices.Dollars(cost.Usage{cost.CrossZone: f.crossAZ})
		for i := range Settings {
			t.Walbridge[i] += monthly * cloud.Prices.Dollars(f.usage(i))
		}
	}
	for _, t := range topics {
		r.Topics = append(r.Topics, *t)
		r.Total.add(*t)
	}
	slices.SortFunc(r.Topics, func(a, b Topic) int {
		return cmp.Or(cmp.Compare(b.CrossZone, a.CrossZone), cmp.Compare(a.Name, b.Name))
	})
	r.BreakEven = breakEven(flows, cloud.Prices)
	r.recommend(leaders)
	r.addNotes(c, l)
	return r
}

// crossAZFlows returns the cross-AZ flows and their leaders.
func crossAZFlows(c Cluster, l Load) (flows []flow, leaders map[int32]*leader) {
	leaders = map[int32]*leader{}
	for _, f := range l.Flows {
		leaderRack := c.Brokers[f.Leader].Rack
		var followers []int32
		for _, id := range f.Replicas {
			if rack := c.Brokers[id].Rack; leaderRack != "" && rack != "" && leaderRack != rack {
				followers = append(followers, id)
			}
		}
		if len(followers) == 0 || f.Bytes == 0 {
			continue
		}
		crossAZ := f.Bytes * float64(len(followers))
		if c.Routing[f.Topic].isDirect() {
			flows = append(flows, flow{topic: f.Topic, produced: f.Bytes, crossAZ: crossAZ})
			continue
		}
		b := leaders[f.Leader]
		if b == nil {
			b = &leader{followers: map[int32]bool{}}
			leaders[f.Leader] = b
		}
		b.produced += f.Bytes
		for _, id := range followers {
			b.followers[id] = true
		}
		flows = append(flows, flow{topic: f.Topic, leader: b, produced: f.Bytes, crossAZ: crossAZ})
	}
	return flows, leaders
}

// estimate estimates a setting with the daemon's batching policy, and appends to each leader's objects.
func estimate(s inlinepolicy.Policy, leaders map[int32]*leader, duration time.Duration) Option {
	o := Option{EveryMS: 1000 / s.Requests, Requests: s.Requests, LingerMS: s.Linger.Milliseconds()}
	var bytes, written float64
	var wait time.Duration
	for _, b := range leaders {
		cadence, stores := s.Cadence(inlinepolicy.Load{Rate: b.produced / duration.Seconds(), Reads: float64(len(b.followers))})
		objects := 0.0
		if stores {
			objects = duration.Seconds() / cadence.Min.Seconds()
			bytes, written, wait = bytes+b.produced, written+objects, max(wait, cadence.Max)
		}
		b.objects = append(b.objects, objects)
	}
	if written > 0 {
		o.ObjectBytes = int64(bytes / written)
		round := max(wait, minFetchRound).Seconds()
		o.AddedMS, o.MaxRequests = addedRounds*round*1000, 1/(requestRounds*round)
	}
	return o
}

// usage returns the flow's billable usage with Settings[setting].
func (f flow) usage(setting int) cost.Usage {
	if f.leader == nil || f.leader.objects[setting] == 0 {
		return cost.Usage{cost.CrossZone: f.crossAZ}
	}
	u := byteUsage(f.produced, f.crossAZ)
	u[cost.Writes] = f.leader.objects[setting] * f.produced / f.leader.produced
	u[cost.Reads] = u[cost.Writes] * float64(len(f.leader.followers))
	return u
}

// byteUsage returns the per-byte usage of relayed records, excluding requests.
func byteUsage(produced, crossAZ float64) cost.Usage {
	return cost.Usage{
		cost.Written: produced, cost.StoredMonth: produced * retention.Hours() / month.Hours(),
		cost.Read: crossAZ, cost.BucketCrossZone: crossAZ, cost.CrossZone: residualFraction * crossAZ,
	}
}

// breakEven computes Report.BreakEven.
func breakEven(flows []flow, prices cost.Prices) int64 {
	var produced, crossAZ, reads float64
	for _, f := range flows {
		if f.leader == nil {
			continue
		}
		produced, crossAZ, reads = produced+f.produced, crossAZ+f.crossAZ, reads+f.produced*float64(len(f.leader.followers))
	}
	saved := prices.Dollars(cost.Usage{cost.CrossZone: crossAZ}) - prices.Dollars(byteUsage(produced, crossAZ))
	if saved <= 0 {
		return 0
	}
	return int64(prices.Dollars(cost.Usage{cost.Writes: produced, cost.Reads: reads}) / saved)
}

// recommend computes the savings of each option and selects the best one.
func (r *Report) recommend(leaders map[int32]*leader) {
	maxSaved := 0.0
	for i := range r.Options {
		r.Options[i].Saved = r.Total.Stock - r.Total.Walbridge[i]
		maxSaved = max(maxSaved, r.Options[i].Saved)
	}
	r.Best = slices.IndexFunc(r.Options, func(o Option) bool { return o.Saved >= 0.8*maxSaved })
	busiest := 0.0
	for _, b := range leaders {
		busiest = max(busiest, b.produced/r.Seconds)
	}
	last := Settings[len(Settings)-1]
	switch minRate := float64(last.MinObjectSize) / last.Linger.Seconds(); {
	case maxSaved > 0:
		r.Recommended = true
	case len(leaders) == 0 && len(r.Topics) > 0:
		r.Reason = "all topics with cross-AZ traffic are internal or have " + routingConfig + "=false"
	case busiest < minRate:
		r.Reason = fmt.Sprintf("throughput is too low: the busiest leader receives %s/s, but at least %s/s is needed",
			size(busiest), size(minRate))
	default:
		r.Reason = "at these prices, object storage costs more than it saves"
	}
}

func (r *Report) addNotes(c Cluster, l Load) {
	if len(l.Unknown) > 0 {
		r.Notes = append(r.Notes, fmt.Sprintf("topics counted as idle because their logs shrank: %s; measure longer",
			strings.Join(l.Unknown, ", ")))
	}
	unknown := 0
	for _, t := range r.Topics {
		if t.Routing == RoutingUnknown {
			unknown++
		}
	}
	if unknown > 0 {
		r.Notes = append(r.Notes, fmt.Sprintf("cannot read %s of %d of the topics, so they count as relayed; "+
			"check the DescribeConfigs permission", routingConfig, unknown))
	}
	var noRack []string
	for _, id := range slices.Sorted(maps.Keys(c.Brokers)) {
		if c.Brokers[id].Rack == "" {
			noRack = append(noRack, fmt.Sprint(id))
		}
	}
	if len(noRack) > 0 {
		r.Notes = append(r.Notes, "excluded brokers without broker.rack: "+strings.Join(noRack, ", "))
	}
}
