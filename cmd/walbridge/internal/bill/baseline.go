package bill

import (
	"fmt"
	"io"
	"math"
	"text/tabwriter"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/ledger"
)

// slowedRatio is the fraction of its earlier rate below which an application counts as slowed.
const slowedRatio = 0.9

// materialShare is the fraction of the bill from which a change of the uncounted traffic distorts a comparison.
const materialShare = 0.05

// Comparison compares a bill with an earlier one, and with what the earlier one predicted for all of its actions. JSON
// fields may be added, but not changed.
type Comparison struct {
	Total        Outcome                      `json:"total"`
	Directions   map[ledger.Direction]Outcome `json:"directions"`
	Applications []ApplicationOutcome         `json:"applications"`
	// Uncounted is the traffic whose zone is unknown or doubtful, which is not part of the total.
	Uncounted Outcome `json:"uncounted"`
	// Slowed lists the applications whose rate has fallen. That also lowers the bill, but is not a saving.
	Slowed []Slowdown `json:"slowed"`
}

// Outcome is a cost in the earlier bill, its prediction, and the cost now.
type Outcome struct {
	Before    float64 `json:"month_usd_before"`
	Predicted float64 `json:"month_usd_predicted"`
	Realized  float64 `json:"month_usd_realized"`
}

// ApplicationOutcome is the outcome for one application.
type ApplicationOutcome struct {
	ledger.Application
	Outcome
}

// Slowdown has an application's rates in records per second, which compression does not change.
type Slowdown struct {
	ledger.Application
	Direction ledger.Direction `json:"direction"`
	Before    float64          `json:"records_per_second_before"`
	Now       float64          `json:"records_per_second"`
}

// String describes the slowdown in one line.
func (s Slowdown) String() string {
	return fmt.Sprintf("%v now %ss %.1f records per second, instead of %.1f", s.Application, s.Direction, s.Now, s.Before)
}

// Compare returns the changes between two bills. The applications are in the order of the earlier bill, followed by new ones.
func Compare(before, now *Bill) *Comparison {
	uncounted := before.Unknown.Now + before.Doubtful.Now
	c := &Comparison{
		Uncounted:    Outcome{uncounted, uncounted, now.Unknown.Now + now.Doubtful.Now},
		Total:        Outcome{before.Total.Now, before.Total.After, now.Total.Now},
		Directions:   map[ledger.Direction]Outcome{},
		Applications: []ApplicationOutcome{},
		Slowed:       []Slowdown{},
	}
	for _, d := range ledger.Directions {
		c.Directions[d] = Outcome{before.Directions[d].Now, before.Directions[d].After, now.Directions[d].Now}
	}
	unmatched := map[ledger.Application]Application{}
	for _, a := range now.Applications {
		unmatched[a.Application] = a
	}
	for _, earlier := range before.Applications {
		current := unmatched[earlier.Application]
		delete(unmatched, earlier.Application)
		c.Applications = append(c.Applications, ApplicationOutcome{earlier.Application, Outcome{earlier.Now, earlier.After, current.Now}})
		for _, d := range ledger.Directions {
			if current.RecordsPerSecond[d] < slowedRatio*earlier.RecordsPerSecond[d] {
				c.Slowed = append(c.Slowed, Slowdown{earlier.Application, d, earlier.RecordsPerSecond[d], current.RecordsPerSecond[d]})
			}
		}
	}
	for _, a := range now.Applications {
		if _, isNew := unmatched[a.Application]; isNew {
			c.Applications = append(c.Applications, ApplicationOutcome{a.Application, Outcome{Realized: a.Now}})
		}
	}
	return c
}

// Summary states the realized and the predicted saving.
func (c *Comparison) Summary() string {
	change := "fallen by " + Dollars(c.Total.Before-c.Total.Realized)
	if c.Total.Realized > c.Total.Before {
		change = "risen by " + Dollars(c.Total.Realized-c.Total.Before)
	}
	summary := fmt.Sprintf("Since the baseline, the bill has %s a month. All of its actions together were predicted to save %s",
		change, Dollars(c.Total.Before-c.Total.Predicted))
	if math.Abs(c.Uncounted.Realized-c.Uncounted.Before) > max(materialShare*c.Total.Before, 0.005) {
		summary += fmt.Sprintf(". WARNING: the totals are not comparable, because they leave out traffic whose zone is unknown or "+
			"doubtful, and that has changed from %s to %s a month", Dollars(c.Uncounted.Before), Dollars(c.Uncounted.Realized))
	}
	return summary
}

// outcomeRow is a line of the comparison's table.
type outcomeRow struct {
	Name string
	Outcome
}

// rows returns the directions, the total, and the first applications.
func (c *Comparison) rows() (rows []outcomeRow) {
	for _, d := range ledger.Directions {
		rows = append(rows, outcomeRow{string(d), c.Directions[d]})
	}
	rows = append(rows, outcomeRow{"total", c.Total})
	for _, a := range c.Applications[:min(maxRows, len(c.Applications))] {
		rows = append(rows, outcomeRow{"application " + a.String(), a.Outcome})
	}
	return rows
}

// Text writes the comparison as a table.
func (c *Comparison) Text(w io.Writer) error {
	fmt.Fprintf(w, "%s.\n", c.Summary())
	for _, s := range c.Slowed {
		fmt.Fprintf(w, "SLOWER: %v.\n", s)
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(t, "\nbefore\tpredicted\trealized\t\n")
	for _, r := range c.rows() {
		fmt.Fprintf(t, "%s\t%s\t%s\t  %s\n", Dollars(r.Before), Dollars(r.Predicted), Dollars(r.Realized), r.Name)
	}
	fmt.Fprintln(t)
	return t.Flush()
}
