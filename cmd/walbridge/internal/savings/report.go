package savings

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/walbridge/walbridge/server/relay/cost"
)

const (
	month = 730 * time.Hour
	// retention is how long the daemon keeps objects by default.
	retention = time.Hour
	// direct is the part of the bytes that crosses zones all the same: pointers, and what Kafka's responses have besides
	// record batches (ADR 11).
	direct = 0.04
	// StoreTime is what S3 Express takes to write an object and to read it.
	StoreTime = 9 * time.Millisecond
	// minFetchRound is the measured duration of a relayed fetch with default settings: StoreTime, plus the time spent in
	// brokers, daemons and the network. A longer interval between objects lengthens the round to that interval.
	minFetchRound = StoreTime + 13*time.Millisecond
	// addedRounds is the added latency in fetch rounds: a record waits for the rest of the slowest follower's round, and
	// then for its own. It is fitted to 40 ms measured at 100 objects/s and 181 ms at 10 objects/s.
	addedRounds = 1.8
	// requestRounds is the cost of each of a connection's back-to-back acks=all requests. The broker reads the next request
	// after it has completed the previous one, so that request just misses a fetch.
	requestRounds = 2
)

// scope qualifies every estimate, because the admin protocol does not expose the producers' acks.
const scope = "Only relayed topics save money: those whose producers all use acks=0 or acks=1, and those with\n" +
	routingConfig + "=true. Other topics with acks=all producers (Kafka's default) stay direct and save nothing.\n" +
	"This report cannot see acks, so it assumes that every topic not marked as direct is relayed."

// Settings are the cadences that a report compares, with what the daemon's configuration needs for them. The first one is
// the default.
var Settings = []cost.Policy{
	{Requests: 100, MinObjectSize: 128 << 10, Linger: 20 * time.Millisecond},
	{Requests: 50, MinObjectSize: 128 << 10, Linger: 40 * time.Millisecond},
	{Requests: 20, MinObjectSize: 128 << 10, Linger: 100 * time.Millisecond},
	{Requests: 10, MinObjectSize: 128 << 10, Linger: 200 * time.Millisecond},
}

// Report is what a cluster's replication costs in a month like the time in which it was measured. Its fields in JSON are only
// ever added to.
type Report struct {
	Cluster string  `json:"cluster_id"`
	Seconds float64 `json:"measured_seconds"`
	// Use says whether Walbridge saves money, and Why not.
	Use bool   `json:"use"`
	Why string `json:"why_not,omitempty"`
	// Scope states which topics the estimate applies to.
	Scope string `json:"scope,omitempty"`
	// Notes are about what the report could not take into account.
	Notes  []string `json:"notes,omitempty"`
	Topics []Topic  `json:"topics"`
	Total  Topic    `json:"total"`
	// Options are the Settings. Best is the index of the quickest one that saves four fifths of what any saves.
	Options []Option `json:"options"`
	Best    int      `json:"best"`
	// BreakEven is the size of an object that costs as much as it saves; 0 if there is none.
	BreakEven int64       `json:"break_even_object_bytes"`
	Cloud     string      `json:"cloud"`
	Prices    cost.Prices `json:"prices"`
}

// Topic is what replicating a topic costs.
type Topic struct {
	Name string `json:"topic"`
	// Routing is empty for a sum of topics.
	Routing Routing `json:"routing,omitempty"`
	// CrossZone is how many bytes followers in other zones got while it was measured.
	CrossZone int64 `json:"cross_zone_bytes"`
	// MonthGB are those of a month, in 2^30 bytes as on the bill, and Stock is what they cost in dollars.
	MonthGB float64 `json:"month_gb"`
	Stock   float64 `json:"month_usd"`
	// Walbridge is what it costs with each of the options.
	Walbridge []float64 `json:"month_usd_with_walbridge"`
}

func (t *Topic) add(more Topic) {
	t.CrossZone, t.MonthGB, t.Stock = t.CrossZone+more.CrossZone, t.MonthGB+more.MonthGB, t.Stock+more.Stock
	for i, dollars := range more.Walbridge {
		t.Walbridge[i] += dollars
	}
}

// Option is one of the Settings for this cluster.
type Option struct {
	EveryMS     float64 `json:"object_every_ms"`
	Requests    float64 `json:"relay_requests_per_second"`
	MaxWaitMS   int64   `json:"relay_linger_ms"`
	ObjectBytes int64   `json:"mean_object_bytes"` // 0 if no broker has enough for the store
	// AddedMS is the median latency added on a relayed topic, for consumers and for acks=all with one request in flight.
	AddedMS float64 `json:"acks_all_added_ms"`
	// MaxRequests is the limit of one connection's acks=all requests per second on a relayed topic; 0 if nothing is relayed.
	MaxRequests float64 `json:"acks_all_max_requests_per_second"`
	Saved       float64 `json:"month_usd_saved"`
}

// flow is what followers in other zones get of a partition.
type flow struct {
	topic  string
	leader *leader // nil if the topic is always direct
	// fresh are the new bytes, and crossing the same for each follower.
	fresh, crossing float64
}

// leader is a broker whose daemon puts batches into the store.
type leader struct {
	fresh     float64
	followers map[int32]bool
	// objects are how many the daemon writes with each of the Settings while the cluster is measured; none if it sends the
	// batches as they are.
	objects []float64
}

// WhyNot returns why Walbridge cannot save anything in this cluster, whatever its load is. It is empty if it may.
func WhyNot(c Cluster, known cost.List, prices cost.Prices) string {
	for _, b := range c.Brokers {
		if s, ok := known.Managed(b.Host); ok {
			return s.Name + " does not bill replication, and nothing can be installed in its brokers"
		}
	}
	racks := c.Racks()
	free, priced := prices[cost.CrossZone]
	switch {
	case len(racks) == 0:
		return "the brokers have no broker.rack, so that replicas are not spread over zones. If they run in several, set it to the zone's name"
	case len(racks) == 1:
		return "all brokers are in the zone " + racks[0]
	case priced && free.USD == 0:
		return "traffic between zones costs nothing. The store can still back up topics with one replica, and restore them"
	}
	return ""
}

// New computes the report. All prices must be known.
func New(c Cluster, l Load, cloud cost.Cloud) Report {
	r := Report{Cluster: c.ID, Seconds: l.Took.Seconds(), Cloud: cloud.Name, Prices: cloud.Prices}
	r.Scope = strings.ReplaceAll(scope, "\n", " ")
	flows, leaders := flowsOf(c, l)
	for _, s := range Settings {
		r.Options = append(r.Options, option(s, leaders, l.Took))
	}
	r.Total = Topic{Name: "all topics", Walbridge: make([]float64, len(Settings))}
	topics := map[string]*Topic{}
	monthly := month.Seconds() / l.Took.Seconds()
	for _, f := range flows {
		t := topics[f.topic]
		if t == nil {
			t = &Topic{Name: f.topic, Routing: cmp.Or(c.Routing[f.topic], RoutingAutomatic), Walbridge: make([]float64, len(Settings))}
			topics[f.topic] = t
		}
		t.CrossZone += int64(f.crossing)
		t.MonthGB += monthly * f.crossing / (1 << 30)
		t.Stock += monthly * cloud.Prices.Dollars(cost.Usage{cost.CrossZone: f.crossing})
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
	r.judge(leaders)
	r.note(c, l)
	return r
}

// flowsOf returns what crosses zones, and the brokers that it comes from.
func flowsOf(c Cluster, l Load) (flows []flow, leaders map[int32]*leader) {
	leaders = map[int32]*leader{}
	for _, f := range l.Flows {
		here := c.Brokers[f.Leader].Rack
		var followers []int32
		for _, id := range f.Replicas {
			if there := c.Brokers[id].Rack; here != "" && there != "" && here != there {
				followers = append(followers, id)
			}
		}
		if len(followers) == 0 || f.Bytes == 0 {
			continue
		}
		crossing := f.Bytes * float64(len(followers))
		if c.Routing[f.Topic].isDirect() {
			flows = append(flows, flow{topic: f.Topic, fresh: f.Bytes, crossing: crossing})
			continue
		}
		b := leaders[f.Leader]
		if b == nil {
			b = &leader{followers: map[int32]bool{}}
			leaders[f.Leader] = b
		}
		b.fresh += f.Bytes
		for _, id := range followers {
			b.followers[id] = true
		}
		flows = append(flows, flow{topic: f.Topic, leader: b, fresh: f.Bytes, crossing: crossing})
	}
	return flows, leaders
}

// option paces the leaders' daemons as the daemon itself does.
func option(s cost.Policy, leaders map[int32]*leader, took time.Duration) Option {
	o := Option{EveryMS: 1000 / s.Requests, Requests: s.Requests, MaxWaitMS: s.Linger.Milliseconds()}
	var bytes, written float64
	var wait time.Duration
	for _, b := range leaders {
		cadence, stores := s.Cadence(cost.Load{Rate: b.fresh / took.Seconds(), Reads: float64(len(b.followers))})
		objects := 0.0
		if stores {
			objects = took.Seconds() / cadence.Min.Seconds()
			bytes, written, wait = bytes+b.fresh, written+objects, max(wait, cadence.Max)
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

// usage is what replicating the flow causes with one of the Settings.
func (f flow) usage(setting int) cost.Usage {
	if f.leader == nil || f.leader.objects[setting] == 0 {
		return cost.Usage{cost.CrossZone: f.crossing}
	}
	u := stored(f.fresh, f.crossing)
	u[cost.Writes] = f.leader.objects[setting] * f.fresh / f.leader.fresh
	u[cost.Reads] = u[cost.Writes] * float64(len(f.leader.followers))
	return u
}

// stored is what bytes cause in the store, besides requests, if followers get as many as cross zones.
func stored(fresh, crossing float64) cost.Usage {
	return cost.Usage{
		cost.Written: fresh, cost.StoredMonth: fresh * retention.Hours() / month.Hours(),
		cost.Read: crossing, cost.BucketCrossZone: crossing, cost.CrossZone: direct * crossing,
	}
}

// breakEven is the size of an object whose requests cost what its bytes save; 0 if they save nothing.
func breakEven(flows []flow, prices cost.Prices) int64 {
	var fresh, crossing, reads float64
	for _, f := range flows {
		if f.leader == nil {
			continue
		}
		fresh, crossing, reads = fresh+f.fresh, crossing+f.crossing, reads+f.fresh*float64(len(f.leader.followers))
	}
	saved := prices.Dollars(cost.Usage{cost.CrossZone: crossing}) - prices.Dollars(stored(fresh, crossing))
	if saved <= 0 {
		return 0
	}
	return int64(prices.Dollars(cost.Usage{cost.Writes: fresh, cost.Reads: reads}) / saved)
}

// judge says which option is best, if any is good.
func (r *Report) judge(leaders map[int32]*leader) {
	most := 0.0
	for i := range r.Options {
		r.Options[i].Saved = r.Total.Stock - r.Total.Walbridge[i]
		most = max(most, r.Options[i].Saved)
	}
	r.Best = slices.IndexFunc(r.Options, func(o Option) bool { return o.Saved >= 0.8*most })
	busiest := 0.0
	for _, b := range leaders {
		busiest = max(busiest, b.fresh/r.Seconds)
	}
	last := Settings[len(Settings)-1]
	switch least := float64(last.MinObjectSize) / last.Linger.Seconds(); {
	case most > 0:
		r.Use = true
	case len(leaders) == 0 && len(r.Topics) > 0:
		r.Why = "all topics with cross-AZ traffic are internal or have " + routingConfig + "=false"
	case busiest < least:
		r.Why = fmt.Sprintf("the cluster is too quiet: no broker gets more than %s/s that other zones need, and it takes %s/s "+
			"to fill objects that save money", size(busiest), size(least))
	default:
		r.Why = "at these prices the store costs more than it saves"
	}
}

// note says what the report leaves out.
func (r *Report) note(c Cluster, l Load) {
	if len(l.Unknown) > 0 {
		r.Notes = append(r.Notes, fmt.Sprintf("topics that count as empty, because their logs only became shorter: %s; measure for longer",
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
	var without []string
	for _, id := range slices.Sorted(maps.Keys(c.Brokers)) {
		if c.Brokers[id].Rack == "" {
			without = append(without, fmt.Sprint(id))
		}
	}
	if len(without) > 0 {
		r.Notes = append(r.Notes, "brokers without broker.rack, whose traffic is left out: "+strings.Join(without, ", "))
	}
}
