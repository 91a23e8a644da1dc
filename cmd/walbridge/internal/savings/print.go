package savings

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"golang.org/x/text/language"
	"golang.org/x/text/message"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/model"
)

// maxTextTopics limits the number of topics in text output.
const maxTextTopics = 15

const latencyCaveat = "The added latency applies to the consumers and acks=all producers of the selected topics. A\n" +
	"producer that is not tuned for it loses throughput; see docs/guides/producers.md."

// Text writes the report as a table with a recommendation.
func (r *Report) Text(w io.Writer) error {
	p := message.NewPrinter(language.English) // for thousands separators
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	row := func(name string, cells ...string) { fmt.Fprintln(t, strings.Join(append(cells, ""), "\t")+"  "+name) }
	number := func(x float64) string { return p.Sprintf("%.0f", x) }

	r.Coverage.print(w, len(r.Options) > 0)
	if len(r.Options) == 0 { // not measured
		_, err := fmt.Fprintf(w, "No savings: %s.\n", r.Reason)
		return err
	}
	title := "Monthly cost"
	if r.Baseline != nil {
		if err := r.Baseline.Text(w); err != nil {
			return err
		}
	}
	if r.hasAgents() {
		if err := r.Bill.Text(w); err != nil {
			return err
		}
		if !r.Recommended {
			fmt.Fprintf(w, "The relay saves nothing: %s.\n", r.Reason)
			return r.printNotes(w, nil)
		}
		title = "The relay's options, without the other actions: monthly replication cost"
	}
	fmt.Fprintf(w, "%s in USD before discounts, extrapolated from %v:\n\n", title, r.duration())
	optionRow := func(name, first, second string, cell func(Option) string) {
		cells := []string{first, second}
		for _, o := range r.Options {
			cells = append(cells, cell(o))
		}
		row(name, cells...)
	}
	optionRow("topic", "cross-AZ GB", "stock Kafka", func(o Option) string {
		return fmt.Sprintf("%s %v", o.Class, o.target())
	})
	topic := func(t Topic) {
		cells := []string{number(t.MonthGB), number(t.Stock)}
		for _, dollars := range t.Walbridge {
			cells = append(cells, number(dollars))
		}
		if t.Routing.IsAlwaysDirect() {
			t.Name += fmt.Sprintf(" (direct: %s)", t.Routing)
		}
		row(t.Name, cells...)
	}
	for _, t := range r.Topics[:min(maxTextTopics, len(r.Topics))] {
		topic(t)
	}
	if len(r.Topics) > maxTextTopics {
		rest := Topic{
			Name: fmt.Sprintf("%d more topics", len(r.Topics)-maxTextTopics), Walbridge: make([]float64, len(r.Options)),
		}
		for _, t := range r.Topics[maxTextTopics:] {
			rest.add(t)
		}
		topic(rest)
	}
	topic(r.Total)
	optionRow("saving", "", "", func(o Option) string { return number(o.Saved) })
	optionRow("mean object size", "", "", func(o Option) string {
		if o.ObjectBytes == 0 {
			return "none"
		}
		return size(float64(o.ObjectBytes))
	})
	optionRow("bucket latency", "", "", func(o Option) string { return o.BucketLatency })
	optionRow("estimated added latency", "", "", func(o Option) string { return fmt.Sprintf("%.0f ms", o.AddedMS) })
	usage := func(n, limit float64) string { return p.Sprintf("%.0f of %.0f", n, limit) }
	optionRow("reads/s per zonal bucket or regional prefix", "", "", func(o Option) string { return usage(o.Reads, o.ReadLimit) })
	optionRow("writes/s per zonal bucket or regional prefix", "", "", func(o Option) string { return usage(o.Writes, o.WriteLimit) })
	optionRow("cores per daemon", "", "", func(o Option) string { return fmt.Sprintf("%.1f", o.Cores) })
	if err := t.Flush(); err != nil {
		return err
	}

	fmt.Fprintf(w, "\nThe estimate assumes --batch-size %d --replica-fetchers %d --burst-factor %g.\n",
		r.Assumptions.BatchSize, r.Assumptions.Fetchers, r.Assumptions.BurstFactor)
	switch {
	case r.hasAgents(): // The recommendation is among the actions.
	case r.Recommended:
		r.printRecommendation(w, p)
	default:
		fmt.Fprintf(w, "No savings: %s.\n", r.Reason)
	}
	return r.printNotes(w, classes)
}

// printRecommendation writes the best option with its settings, for a cluster without agents.
func (r *Report) printRecommendation(w io.Writer, p *message.Printer) {
	best := r.Options[r.Best]
	_, _ = p.Fprintf(w, "Walbridge saves $%.0f a month (%.0f %%).\n", best.Saved, 100*best.Saved/r.Total.Stock)
	fmt.Fprintf(w, "Use %s, and set:\n  relay: {latency_target: %v}\n", best.Buckets, best.target())
	fmt.Fprintf(w, "On the brokers, set %s=true.\n", model.RelayKey)
	if len(r.TopicsToSelect) > 0 {
		fmt.Fprintf(w, "Add these topics to %s: %s.\n", model.TopicsKey, strings.Join(r.TopicsToSelect, ", "))
	}
	fmt.Fprintf(w, "\n%s\n", latencyCaveat)
}

// printNotes writes the notes, and the prices of the given classes.
func (r *Report) printNotes(w io.Writer, classes []storageClass) error {
	for _, n := range r.AllNotes() {
		fmt.Fprintf(w, "Note: %s.\n", n)
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, class := range classes {
		prices := r.Prices[class.name]
		if len(prices) > 0 {
			fmt.Fprintf(t, "\nPrices for %s, %s buckets:\n", r.Cloud, class.name)
		}
		for _, item := range slices.Sorted(maps.Keys(prices)) {
			price := prices[item]
			source := strings.TrimSpace(price.Date + " " + price.Source)
			if price.IsAssumed {
				source = "assumed, as in us-east-1: " + source
			}
			fmt.Fprintf(t, "%v\t$%s\t%s\n", item, strconv.FormatFloat(price.USD, 'f', -1, 64), source)
		}
	}
	return t.Flush()
}

// size formats bytes in decimal units.
func size(bytes float64) string {
	if bytes < 1e6 {
		return fmt.Sprintf("%.0f KB", bytes/1e3)
	}
	return fmt.Sprintf("%.1f MB", bytes/1e6)
}

// CSV writes one row per topic, followed by the total.
func (r *Report) CSV(w io.Writer) error {
	c := csv.NewWriter(w)
	head := []string{"topic", "cross_az_bytes", "month_gb", "month_usd"}
	for _, o := range r.Options {
		head = append(head, fmt.Sprintf("month_usd_%s_%d_ms", o.Class, o.TargetMS))
	}
	_ = c.Write(head)
	for _, t := range append(slices.Clone(r.Topics), r.Total) {
		line := []string{t.Name, fmt.Sprint(t.CrossZone), fmt.Sprintf("%.3f", t.MonthGB), fmt.Sprintf("%.2f", t.Stock)}
		for _, dollars := range t.Walbridge {
			line = append(line, fmt.Sprintf("%.2f", dollars))
		}
		_ = c.Write(line)
	}
	c.Flush()
	return c.Error()
}

// JSON writes the complete report.
func (r *Report) JSON(w io.Writer) error {
	all := *r
	if all.Topics == nil { // Encode empty lists as [] rather than null.
		all.Topics, all.Options = []Topic{}, []Option{}
	}
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(all)
}
