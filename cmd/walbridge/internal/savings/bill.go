package savings

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/bill"
	"github.com/walbridge/walbridge/server/relay/cost"
)

// AddBill sets Bill, from the recommended option and what the agents have counted.
func (r *Report) AddBill(c Cluster, l Load, agents *bill.Meter, tools bill.ToolOptions) {
	best := r.Options[r.Best]
	cluster := bill.Cluster{
		Racks: map[int32]string{}, Topics: map[string][]bill.Partition{}, PerGB: r.crossAZPrice().USD, ToolOptions: tools,
		Relay: bill.Relay{
			Topics: map[string]bill.Change{}, Selected: map[string]bool{},
			AddedLatency: time.Duration(best.AddedMS * float64(time.Millisecond)),
			Setup:        fmt.Sprintf("Create %s. Run the daemon on every broker host, with relay: {latency_target: %v}.", best.Buckets, best.target()),
		},
	}
	for id, b := range c.Brokers {
		cluster.Racks[id] = b.Rack
	}
	for _, f := range slices.SortedFunc(slices.Values(l.Flows), func(a, b Flow) int { return cmp.Compare(a.Number, b.Number) }) {
		cluster.Topics[f.Topic] = append(cluster.Topics[f.Topic],
			bill.Partition{Number: f.Number, Leader: f.Leader, Replicas: f.Replicas, Rate: f.Bytes / r.Seconds})
	}
	for _, t := range r.Topics {
		cluster.Relay.Topics[t.Name] = bill.Change{Now: t.Stock, After: t.Walbridge[r.Best]}
		cluster.Relay.Selected[t.Name] = t.Routing.isSelected()
	}
	if r.Bill = bill.New(cluster, agents); r.hasAgents() {
		for _, id := range r.Bill.MissingAgents {
			if l.FailedBrokers[id] == nil { // Otherwise it has a gap already.
				r.MeasuredBrokers--
				r.addGap("the agent of broker %d did not report twice, so its clients are missing and its replication counts as direct", id)
			}
		}
	}
}

// crossAZPrice is the same for every storage class.
func (r *Report) crossAZPrice() cost.Price { return r.Prices[r.Options[0].Class][cost.CrossZone] }

func (r *Report) hasAgents() bool { return r.Bill != nil && r.Bill.Agents > 0 }

func (r *Report) duration() time.Duration {
	return time.Duration(r.Seconds * float64(time.Second)).Round(time.Second)
}

// AllNotes returns the limitations of the bill and of the estimate for the relay.
func (r *Report) AllNotes() []string {
	if r.Bill == nil {
		return r.Notes
	}
	return slices.Concat(r.Bill.Notes, r.Notes)
}

// HTML writes the bill as one self-contained page.
func (r *Report) HTML(w io.Writer) error {
	page := bill.Context{Subtitle: "Cluster " + r.Cluster}
	for _, gap := range r.Gaps {
		page.Warnings = append(page.Warnings, "The report is partial: "+gap)
	}
	if r.Bill == nil {
		page.Warnings = append(page.Warnings, "Not measured, because there are no savings: "+r.Reason)
		return new(bill.Bill).HTML(w, page)
	}
	for _, note := range r.Bill.Notes {
		page.Warnings = append(page.Warnings, "Note: "+note)
	}
	price, best := r.crossAZPrice(), r.Options[r.Best]
	page.Subtitle += fmt.Sprintf(", %d brokers, measured for %v", r.BrokerCount, r.duration())
	page.Assumptions = []string{
		"The whole month is like the measured time. Amounts are US dollars before discounts",
		fmt.Sprintf("Cross-AZ traffic costs $%g per GB, in both directions together (%s)", price.USD,
			strings.TrimSpace(price.Date+" "+price.Source)),
		"Only record batches are counted. The overhead of requests, TLS and TCP is significant if batches are below 10 KB",
		"Each action's saving assumes that those above it have been taken, so no byte is counted twice",
		fmt.Sprintf("Replication through the relay includes the estimated cost of %s, at a latency target of %v and with %s "+
			"bucket latencies. On AWS it needs a gateway VPC endpoint", best.Buckets, best.target(), best.BucketLatency),
	}
	for _, note := range r.Notes {
		page.Assumptions = append(page.Assumptions, "Note: "+note)
	}
	return r.Bill.HTML(w, page)
}
