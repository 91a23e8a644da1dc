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
	"time"

	"golang.org/x/text/language"
	"golang.org/x/text/message"
)

// maxTextTopics limits the number of topics in text output.
const maxTextTopics = 15

const latencyCaveat = "The added latency applies to consumers, and to acks=all with one request in flight. Above the request limit,\n" +
	"an acks=all producer on a relayed topic queues and loses throughput."

// Text writes the report as a table with a recommendation.
func (r *Report) Text(w io.Writer) error {
	p := message.NewPrinter(language.English) // for thousands separators
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	row := func(name string, cells ...string) { fmt.Fprintln(t, strings.Join(append(cells, ""), "\t")+"  "+name) }
	number := func(x float64) string { return p.Sprintf("%.0f", x) }

	if len(r.Options) == 0 { // not measured
		_, err := fmt.Fprintf(w, "No savings: %s.\n", r.Reason)
		return err
	}
	fmt.Fprintf(w, "Monthly cost in USD before discounts, extrapolated from %v:\n\n",
		time.Duration(r.Seconds*float64(time.Second)).Round(time.Second))
	head, objects, added := []string{"cross-AZ GB", "stock Kafka"}, []string{"", ""}, []string{"", ""}
	limits := []string{"", ""}
	for _, o := range r.Options {
		head = append(head, fmt.Sprintf("every %.0f ms", o.EveryMS))
		if o.ObjectBytes == 0 {
			objects, added, limits = append(objects, "none"), append(added, "0 ms"), append(limits, "no limit")
			continue
		}
		objects, added = append(objects, size(float64(o.ObjectBytes))), append(added, fmt.Sprintf("%.0f ms", o.AddedMS))
		limits = append(limits, fmt.Sprintf("%.0f/s", o.MaxRequests))
	}
	row("topic", head...)
	topic := func(t Topic) {
		cells := []string{number(t.MonthGB), number(t.Stock)}
		for _, dollars := range t.Walbridge {
			cells = append(cells, number(dollars))
		}
		if t.Routing.isDirect() {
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
	row("mean object size", objects...)
	row("added latency of relayed topics", added...)
	row("acks=all requests per connection", limits...)
	if err := t.Flush(); err != nil {
		return err
	}

	fmt.Fprintln(w)
	if r.Recommended {
		best := r.Options[r.Best]
		_, _ = p.Fprintf(w, "Walbridge saves up to $%.0f a month (%.0f %%) with one object per daemon every %.0f ms:\n"+
			"  relay: {requests_per_second: %.0f, linger: %dms}\n",
			best.Saved, 100*best.Saved/r.Total.Stock, best.EveryMS, best.Requests, best.LingerMS)
	} else {
		fmt.Fprintf(w, "No savings: %s.\n", r.Reason)
	}
	if r.BreakEven > 0 {
		fmt.Fprintf(w, "Break-even object size: %s.\n", size(float64(r.BreakEven)))
	}
	if r.Recommended {
		fmt.Fprintf(w, "\n%s\n%s\n", scope, latencyCaveat)
	}
	for _, n := range r.Notes {
		fmt.Fprintf(w, "Note: %s.\n", n)
	}
	if len(r.Prices) > 0 {
		fmt.Fprintf(w, "\nPrices for %s:\n", r.Cloud)
	}
	t = tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, item := range slices.Sorted(maps.Keys(r.Prices)) {
		price := r.Prices[item]
		fmt.Fprintf(t, "%v\t$%s\t%s\n", item, strconv.FormatFloat(price.USD, 'f', -1, 64),
			strings.TrimSpace(price.Date+" "+price.Source))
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
	head := []string{"topic", "cross_zone_bytes", "month_gb", "month_usd"}
	for _, o := range r.Options {
		head = append(head, fmt.Sprintf("month_usd_every_%.0f_ms", o.EveryMS))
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
