package savings

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/bill"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/ledger"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/model"
	"github.com/walbridge/walbridge/server/relay/cost"
)

// AddBill sets Bill, from what the agents have counted. l must be the load that was passed to [New].
func (r *Report) AddBill(l Load, agents *ledger.Measurement, tools bill.ToolOptions) {
	r.Bill = bill.New(bill.Input{
		Cluster:      r.cluster,
		Agents:       agents,
		Network:      ledger.NetworkOf(r.Cloud),
		DollarsPerGB: r.crossAZPrice().USD,
		Relay:        newRelay(r.cluster, r.storages, agents.IsEnabled(model.RelayKey)),
		Tools:        tools,
	})
	if r.hasAgents() {
		for _, id := range r.Bill.MissingAgents {
			if l.FailedBrokers[id] == nil { // Otherwise it has a gap already.
				r.MeasuredBrokers--
				r.addGap("the agent of broker %d did not report twice, so its clients are missing and its replication counts as direct", id)
			}
		}
	}
}

// LoadBaseline reads an earlier report. Its errors include the path.
func LoadBaseline(path string) (*Report, error) {
	const remedy = "create the file with walbridge savings --output json"
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var r Report
	if err := json.Unmarshal(content, &r); err != nil {
		return nil, fmt.Errorf("%s: %w; %s", path, err, remedy)
	}
	if r.Bill == nil {
		return nil, fmt.Errorf("%s has no bill; %s", path, remedy)
	}
	return &r, nil
}

// Compare sets Baseline. Both reports must have a bill.
func (r *Report) Compare(baseline *Report) {
	r.Baseline = bill.Compare(baseline.Bill, r.Bill)
	if baseline.Partial || baseline.Bill.Agents != r.Bill.Agents {
		r.Notes = append(r.Notes, "the baseline is partial or has another number of agents, so the comparison may be wrong")
	}
	if baseline.Cloud != r.Cloud {
		r.Notes = append(r.Notes, fmt.Sprintf("the baseline uses the prices of %q, so the comparison may be wrong", baseline.Cloud))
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
	page := bill.PageContext{Subtitle: "Cluster " + r.Cluster, Baseline: r.Baseline}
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
	price := r.crossAZPrice()
	page.Subtitle += fmt.Sprintf(", %d brokers, measured for %v", r.BrokerCount, r.duration())
	page.Assumptions = []string{
		"The whole month is like the measured time. Amounts are US dollars before discounts",
		fmt.Sprintf("Cross-AZ traffic costs $%g per GB, in both directions together (%s)", price.USD,
			strings.TrimSpace(price.Date+" "+price.Source)),
		fmt.Sprintf("Produce and Fetch requests are counted with their responses. The headers of TLS and TCP are estimated, "+
			"for an MTU of %.0f bytes", ledger.NetworkOf(r.Cloud).MTU),
		"A topic's replication is charged to its producers",
		"Each action's saving assumes that those above it have been taken, so no byte is counted twice",
		"Replication through the relay includes the estimated cost of its buckets. On AWS it needs a gateway VPC endpoint",
	}
	for _, note := range r.Notes {
		page.Assumptions = append(page.Assumptions, "Note: "+note)
	}
	return r.Bill.HTML(w, page)
}
