// Command bench measures Walbridge against baselines from the same run, and merges the results into bench/results.json.
package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"os/signal"
	"runtime/pprof"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/prometheus/procfs"

	"github.com/walbridge/walbridge/server/daemon"
)

// Row is one result. Ratio is Value / Baseline; both are nil without a baseline.
type Row struct {
	Name     string   `json:"name"`
	Unit     string   `json:"unit"`
	Value    float64  `json:"value"`
	Baseline *float64 `json:"baseline"`
	Ratio    *float64 `json:"ratio"`

	// Want describes the target and its preconditions, and OK reports whether they were met.
	Want string `json:"target"`
	OK   bool   `json:"ok"`

	// Date is the day of the measurement, in UTC.
	Date string `json:"date"`
	// Steal is the fraction of the machine's CPU time that the hypervisor withheld while the row's group ran.
	Steal float64 `json:"steal"`
}

func (r Row) String() string {
	s := fmt.Sprintf("%s: %.4g %s", r.Name, r.Value, r.Unit)
	if r.Ratio != nil {
		s += fmt.Sprintf(", baseline %.4g, ratio %.3f", *r.Baseline, *r.Ratio)
	}
	return fmt.Sprintf("%s [%s] %s", s, r.Want, r.verdict())
}

func (r Row) verdict() string {
	if r.OK {
		return "ok"
	}
	return "MISSED"
}

// atLeast returns a row whose value must reach limit.
func atLeast(name, unit string, value, limit float64) Row {
	return Row{Name: name, Unit: unit, Value: value, Want: fmt.Sprintf("value >= %g", limit), OK: value >= limit}
}

// atMost returns a row whose value must not exceed limit.
func atMost(name, unit string, value, limit float64) Row {
	return Row{Name: name, Unit: unit, Value: value, Want: fmt.Sprintf("value <= %g", limit), OK: value <= limit}
}

// compare returns a row whose ratio to the baseline is bounded. relation is "<=" or ">=".
func compare(name, unit string, value, baseline float64, relation string, bound float64) Row {
	r, ratio := report(name, unit, value).withBaseline(baseline), value/baseline
	r.Want = fmt.Sprintf("ratio %s %g", relation, bound)
	r.OK = relation == "<=" && ratio <= bound || relation == ">=" && ratio >= bound
	return r
}

// report returns a row without a target.
func report(name, unit string, value float64) Row {
	return Row{Name: name, Unit: unit, Value: value, Want: "reported", OK: true}
}

func (r Row) withBaseline(baseline float64) Row {
	r.Baseline = &baseline
	if baseline != 0 {
		r.Ratio = new(r.Value / baseline)
	}
	return r
}

// groups lists the values of -only. The files of a group start with its name.
var groups = []struct {
	name string
	run  func(context.Context) ([]Row, error)
}{
	{"core", coreGroup},
	{"s3", s3Group},
	{"gcs", gcsGroup},
	{"broker", brokerGroup},
	{"relay", relayGroup},
	{"clients", clientsGroup},
	{"lifecycle", lifecycleGroup},
	{"restore", restoreGroup},
	{"rf1", rf1Group},
}

const resultsFile = "bench/results.json"

// rowFilter is the value of -row.
var rowFilter string

func main() {
	if err := runCommand(); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func runCommand() error {
	only := flag.String("only", "", "run only this group")
	flag.StringVar(&rowFilter, "row", "", "measure only rows whose name contains one of these comma-separated strings")
	profile := flag.String("cpuprofile", "", "write a CPU profile to this file")
	flag.Parse()
	if servers[flag.Arg(0)] != nil {
		return serve(flag.Arg(0), flag.Arg(1))
	}
	daemon.TuneGC() // Same settings as `walbridge serve`.
	if *profile != "" {
		f, err := os.Create(*profile)
		if err == nil {
			err = pprof.StartCPUProfile(f)
		}
		if err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	return run(ctx, *only)
}

func isSelected(rows ...string) bool {
	return slices.ContainsFunc(strings.Split(rowFilter, ","), func(filter string) bool {
		return slices.ContainsFunc(rows, func(r string) bool { return strings.Contains(r, filter) })
	})
}

// benchmark measures some rows of a group.
type benchmark struct {
	rows []string
	run  func(context.Context) ([]Row, error)
}

// runBenchmarks runs the benchmarks that match -row. It prints each result immediately, because some take minutes,
// and continues after a failure.
func runBenchmarks(ctx context.Context, benchmarks ...benchmark) ([]Row, error) {
	var rows []Row
	var errs []error
	for _, p := range benchmarks {
		if !isSelected(p.rows...) || ctx.Err() != nil {
			continue
		}
		fmt.Fprintf(os.Stderr, "bench: measuring %s\n", strings.Join(p.rows, ", "))
		got, err := p.run(ctx)
		if err != nil {
			fmt.Fprintln(os.Stderr, "bench: failed:", err)
			errs = append(errs, fmt.Errorf("%s: %w", strings.Join(p.rows, ", "), err))
		}
		for _, r := range got {
			fmt.Fprintln(os.Stderr, "bench:", r)
		}
		rows = append(rows, got...)
	}
	return rows, errors.Join(append(errs, ctx.Err())...)
}

// run runs the selected groups, and continues after one has failed.
func run(ctx context.Context, only string) error {
	var rows []Row
	var errs []error
	for _, g := range groups {
		if only != "" && only != g.name || ctx.Err() != nil {
			continue
		}
		if group, _, ok := strings.Cut(rowFilter, "."); ok && group != g.name {
			continue
		}
		got, err := runGroup(ctx, g.name, g.run)
		if rows = append(rows, got...); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", g.name, err))
		}
	}
	if len(errs) == 0 && ctx.Err() != nil { // Interrupted between two groups.
		errs = append(errs, ctx.Err())
	}
	if len(rows) == 0 && len(errs) == 0 {
		var names []string
		for _, g := range groups {
			names = append(names, g.name)
		}
		return fmt.Errorf("no benchmark matches -only %q -row %q; groups: %s", only, rowFilter, strings.Join(names, ", "))
	}
	return errors.Join(append(errs, finish(rows))...)
}

// runGroup runs a group, and adds the date and the CPU steal to its rows.
func runGroup(ctx context.Context, name string, run func(context.Context) ([]Row, error)) ([]Row, error) {
	start := time.Now()
	before, err := stolenSeconds()
	if err != nil {
		return nil, err
	}
	rows, runErr := run(ctx)
	after, err := stolenSeconds()
	if err != nil {
		return nil, errors.Join(runErr, err)
	}
	elapsed := time.Since(start)
	steal := (after - before) / elapsed.Seconds()
	fmt.Fprintf(os.Stderr, "bench: %s took %v, with %.1f %% CPU steal\n", name, elapsed.Round(time.Second), 100*steal)
	for i := range rows {
		rows[i].Date, rows[i].Steal = start.UTC().Format(time.DateOnly), math.Round(1000*steal)/1000
	}
	return rows, runErr
}

// stolenSeconds returns the mean steal time per CPU since boot.
func stolenSeconds() (float64, error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return 0, err
	}
	stat, err := proc.Stat()
	return stat.CPUTotal.Steal / float64(len(stat.CPU)), err
}

// finish prints the rows, and stores them unless -pairs is set.
func finish(rows []Row) error {
	if *pairsFlag != 0 {
		return printTable(rows)
	}
	return errors.Join(merge(rows), printTable(rows))
}

// merge adds rows to the results file, replacing those with the same name.
func merge(rows []Row) error {
	var all []Row
	b, err := os.ReadFile(resultsFile)
	if err == nil {
		err = json.Unmarshal(b, &all)
	} else if os.IsNotExist(err) {
		err = nil
	}
	if err != nil {
		return fmt.Errorf("%s: %w", resultsFile, err)
	}
	for _, r := range rows {
		all = slices.DeleteFunc(all, func(old Row) bool { return old.Name == r.Name })
	}
	all = append(all, rows...)
	slices.SortFunc(all, func(a, b Row) int { return cmp.Compare(a.Name, b.Name) })
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false) // Targets contain < and >.
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(all); err != nil {
		return err
	}
	return os.WriteFile(resultsFile, out.Bytes(), 0o644)
}

func printTable(rows []Row) error {
	t := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "name\tunit\tvalue\tbaseline\tratio\ttarget\t")
	missed := 0
	for _, r := range rows {
		if !r.OK {
			missed++
		}
		baseline, ratio := "-", "-"
		if r.Ratio != nil {
			baseline, ratio = fmt.Sprintf("%.4g", *r.Baseline), fmt.Sprintf("%.3f", *r.Ratio)
		}
		fmt.Fprintf(t, "%s\t%s\t%.4g\t%s\t%s\t%s\t%s\n", r.Name, r.Unit, r.Value, baseline, ratio, r.Want, r.verdict())
	}
	if err := t.Flush(); err != nil {
		return err
	}
	if missed > 0 {
		return fmt.Errorf("%d of %d results missed their target", missed, len(rows))
	}
	return nil
}
