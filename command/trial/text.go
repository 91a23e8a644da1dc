package trial

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"text/tabwriter"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/relay/health"
)

// inlineExplanations states the cause and the remedy for each reason for sending records inline.
var inlineExplanations = map[health.Reason]string{
	health.BelowMinSize:     "storing them would not have saved money; use a higher rate or relay.latency_target",
	health.StoreUnavailable: "writes failed, or succeeded too late; see the errors and the PUT latencies, or raise relay.latency_target",
	health.ReadFailed:       "reads failed or timed out; see the errors, or raise relay.latency_target",
	health.BufferFull:       "too many writes were in progress; lower the rate, or raise relay.buffer_size",
	health.CatchUp:          "a follower could not read as fast as the leader wrote; lower the rate",
}

// WriteText writes the report for a person. It writes nothing if the trial ended before its first record.
func (r *Report) WriteText(w io.Writer) error {
	if r.Load == nil {
		return nil
	}
	// The writer aligns the tab-separated cells of consecutive lines.
	text := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	r.writeSummary(text)
	r.writeLatencies(text)
	r.writeErrors(text)
	r.writeBill(text)
	return text.Flush()
}

func (r *Report) writeSummary(w io.Writer) {
	load := r.Load
	fmt.Fprintf(w, "\nReplicated %.1f MB/s to two followers for %.0f s, using %.2f of %s.\n",
		load.BytesPerSecond/1e6, load.Seconds, load.CPUCores, human.Count(r.CPUs, "CPU"))
	if load.HostOverloaded {
		fmt.Fprintf(w, "WARNING: this host is too slow or too busy for %.1f MB/s, so the results do not describe the bucket.\n"+
			"Lower --rate, or use a larger instance.\n", r.RequestedBytesPerSecond/1e6)
	}
	fmt.Fprintf(w, "Replication costs $%.4f per GB with the relay, and $%.4f with stock Kafka.\n",
		load.DollarsPerGB, load.StockDollarsPerGB)
	// Verdicts are ordered by severity. A network path through a NAT gateway would add a charge for every byte.
	if r.Route >= backends.Warning {
		fmt.Fprintln(w, "WARNING: the route check did not pass, and this cost excludes any charge for the route.")
	}
	fmt.Fprintf(w, "%.1f %% of the records were sent inline, and would have crossed AZs.\n", 100*load.InlineShare)
	for _, reason := range slices.Sorted(maps.Keys(load.InlineShares)) {
		fmt.Fprintf(w, "  %.1f %% %s: %s\n", 100*load.InlineShares[reason], reason, inlineExplanations[reason])
	}
}

func (r *Report) writeLatencies(w io.Writer) {
	fmt.Fprintln(w, "\nLATENCY (ms)\tCOUNT\tP50\tP90\tP99\tMAX")
	writeRow := func(name string, d Distribution) {
		fmt.Fprintf(w, "%s\t%d\t%.1f\t%.1f\t%.1f\t%.1f\n", name, d.Count, d.P50, d.P90, d.P99, d.Max)
	}
	writeRow("PUT", r.Load.Put)
	writeRow("GET", r.Load.Get)
	writeRow("record delay", r.Load.Delay)

	if len(r.Latencies) > 0 {
		fmt.Fprintln(w, "\nOBJECT SIZE\tSAMPLES\tPUT P50\tPUT P99\tGET P50\tGET P99")
	}
	for _, m := range r.Latencies {
		fmt.Fprintf(w, "%v\t%d\t%.1f\t%.1f\t%.1f\t%.1f\n",
			config.Bytes(m.Bytes), m.Objects, m.Append.P50, m.Append.P99, m.Read.P50, m.Read.P99)
	}
}

func (r *Report) writeErrors(w io.Writer) {
	if len(r.Errors) == 0 {
		fmt.Fprintln(w, "\nNo request failed.")
		return
	}
	fmt.Fprintln(w, "\nFAILED OPERATION\tCOUNT\tERROR")
	for _, e := range r.Errors {
		fmt.Fprintf(w, "%s\t%d\t%s\n", e.Operation, e.Count, e.Code)
	}
}

func (r *Report) writeBill(w io.Writer) {
	fmt.Fprintln(w, "\nEXPECT ON THE BILL\tQUANTITY\tCOST")
	total := 0.0
	for _, line := range r.Bill {
		name := line.Item
		if line.UsageType != "" {
			name += " (" + line.UsageType + ")"
		}
		format := "%s\t%.4f %s\t$%.4f\n"
		if line.Unit == "requests" {
			format = "%s\t%.0f %s\t$%.4f\n"
		}
		fmt.Fprintf(w, format, name, line.Quantity, line.Unit, line.Dollars)
		total += line.Dollars
	}
	fmt.Fprintf(w, "total\t\t$%.4f\n", total)
	if r.Route >= backends.Warning {
		fmt.Fprintln(w, "\nThe route check did not pass, so the bill may also show NAT gateway traffic or data transfer for this trial.")
	} else {
		fmt.Fprintln(w, "\nThe bill should show no cross-AZ transfer and no NAT gateway traffic for this trial.")
	}
	if r.PricesAssumed {
		fmt.Fprintln(w, "Unknown prices are assumed to be those of AWS us-east-1; relay.prices overrides them.")
	}
	if !r.ObjectsRemain {
		fmt.Fprintln(w, "The trial's objects have been deleted.")
	}
}
