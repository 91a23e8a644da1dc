package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// Row is one result. Its name starts with its subject and a dot. Only one group measures each subject, or each part of one.
type Row struct {
	Name  string  `json:"name"`
	Unit  string  `json:"unit"`
	Value float64 `json:"value"`
	// Simulated is set for a result in virtual time, in which computation takes no time. Otherwise real processes ran on this
	// machine. The buckets are fakes in both cases.
	Simulated bool `json:"simulated"`
	// Extrapolated is set if the result was computed from a smaller input than the one that the row describes.
	Extrapolated bool `json:"extrapolated,omitzero"`
	// Floor is the best value that the buckets' latencies and limits allow, or zero if none is known.
	Floor float64 `json:"floor,omitzero"`
	// Baseline is the same quantity without Walbridge, or zero if there is none.
	Baseline float64 `json:"baseline,omitzero"`
	// Spread and BaselineSpread are the ranges of the rounds behind Value and Baseline. They are zero without several rounds.
	Spread         Spread `json:"spread,omitzero"`
	BaselineSpread Spread `json:"baseline_spread,omitzero"`
	// UnfinishedWarmUp is the number of cores that a cluster's JIT compilers still used at the time limit of its warm-up. If
	// it is not zero, the result includes the cost of unoptimized code.
	UnfinishedWarmUp float64 `json:"unfinished_warm_up,omitzero"`
	// Busy is the fraction of the machine's CPU time that was in use during the measurement; see [machine.measureBusy].
	Busy float64 `json:"busy"`
	// Note has the conditions of the measurement, such as the share of the bytes that used the store.
	Note string `json:"note,omitzero"`
	// Part is the part of the subject that has measured the row, if the subject has parts.
	Part string `json:"part,omitzero"`
	// Date is the day of a stored row, in UTC.
	Date string `json:"date,omitzero"`
}

// Spread is the lowest and the highest result of several rounds.
type Spread struct {
	Min float64 `json:"min"`
	Max float64 `json:"max"`
}

func spreadOf(rounds []float64) Spread {
	if len(rounds) < 2 {
		return Spread{}
	}
	return Spread{Min: slices.Min(rounds), Max: slices.Max(rounds)}
}

// medianRow returns a row with the median and the spread of each side's rounds. theirs is empty if there is no baseline.
func medianRow(name, unit string, ours, theirs []float64) Row {
	return Row{
		Name: name, Unit: unit, Value: median(ours), Spread: spreadOf(ours),
		Baseline: median(theirs), BaselineSpread: spreadOf(theirs),
	}
}

// minusBaseline returns a row with the amount by which this row's value exceeds its baseline.
func (r Row) minusBaseline() Row {
	r.Value -= r.Baseline
	if r.Spread != (Spread{}) {
		r.Spread.Min -= r.Baseline
		r.Spread.Max -= r.Baseline
	}
	r.Baseline = 0
	r.BaselineSpread = Spread{}
	return r
}

func formatValue(value float64, spread Spread) string {
	if spread == (Spread{}) {
		return fmt.Sprintf("%.4g", value)
	}
	return fmt.Sprintf("%.4g (%.4g to %.4g)", value, spread.Min, spread.Max)
}

// maxBusy is the busy share above which a result describes the machine more than the product.
const maxBusy = 0.8

// writers maps the values of -output to their functions.
var writers = map[string]func(io.Writer, []Row) error{"table": writeTable, "json": writeJSON}

func writeTable(w io.Writer, rows []Row) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "NAME\tVALUE\tUNIT\tBASELINE\tRATIO\tSIMULATED\tBUSY\tNOTE")
	for _, r := range rows {
		baseline, busy := "-\t-", fmt.Sprintf("%.0f%%", 100*r.Busy)
		if r.Baseline != 0 {
			baseline = fmt.Sprintf("%s\t%.3g", formatValue(r.Baseline, r.BaselineSpread), r.Value/r.Baseline)
		}
		if r.Baseline == 0 && r.Floor != 0 {
			baseline = fmt.Sprintf("floor %.4g\t%.3g", r.Floor, r.Value/r.Floor)
		}
		if r.Busy > maxBusy {
			busy += " (no headroom)"
		}
		simulated := "no"
		if r.Simulated {
			simulated, busy = "yes", "-"
		}
		note := r.Note
		if r.Extrapolated {
			note = "[extrapolated] " + note
		}
		if r.UnfinishedWarmUp > 0 {
			note = fmt.Sprintf("[warm-up unfinished: JIT at %.2f cores] %s", r.UnfinishedWarmUp, note)
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", r.Name, formatValue(r.Value, r.Spread), r.Unit, baseline, simulated, busy, note)
	}
	return t.Flush()
}

func writeJSON(w io.Writer, rows []Row) error {
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	return encoder.Encode(rows)
}

func (r Row) subject() string {
	subject, _, _ := strings.Cut(r.Name, ".")
	return subject
}

// storeRows adds rows to a results file, which need not exist. It removes all earlier rows about their subjects, or about their
// parts of them.
func storeRows(path string, rows []Row) error {
	var all []Row
	stored, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(stored, &all)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: %w", path, err)
	}
	for _, r := range rows {
		all = slices.DeleteFunc(all, func(old Row) bool { return old.subject() == r.subject() && old.Part == r.Part })
	}
	for _, r := range rows {
		r.Date = time.Now().UTC().Format(time.DateOnly)
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b Row) int { return cmp.Compare(a.Name, b.Name) })
	var out bytes.Buffer
	if err := writeJSON(&out, all); err != nil {
		return err
	}
	return os.WriteFile(path, out.Bytes(), 0o644)
}
