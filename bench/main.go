// Command bench measures Walbridge against baselines from the same run, and merges the results into bench/results.json.
// docs/design/performance.md describes the method.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"time"

	"github.com/walbridge/walbridge/bench/clients"
)

// group is a value of -only. Its files start with its name. A name such as scale.recovery is that of a part of the subject scale,
// which runs and is stored without the other parts.
type group struct {
	name string
	run  func(*trial) []Row
}

var groups = slices.Concat([]group{
	{"relay", relayGroup}, {"backup", backupGroup}, {"daemon", daemonGroup}, {"clients", clientsGroup}, {"gcs", gcsGroup},
	{"core", coreGroup}, {"stall", stallGroup}, {"cpu", cpuGroup}, {"producers", producersGroup}, {"initial", initialGroup},
	{"loss", lossGroup}, {"backup.gc", backupGCPart}, {"backup.years", backupYearsPart},
}, scaleParts)

// isSelected reports whether a value of -only selects the group. The relay's benchmarks include those of the backup.
func (g group) isSelected(only string) bool {
	subject, _, _ := strings.Cut(g.name, ".")
	return only == "" || only == g.name || only == subject || only == "relay" && subject == "backup"
}

const resultsFile = "bench/results.json"

// quick is the value of -quick.
var quick bool

func main() {
	only := flag.String("only", "", "run only this group")
	output := flag.String("output", "table", "the format of the results: table or json")
	flag.BoolVar(&quick, "quick", false, "check that the benchmarks work: one round, a short warm-up, and no stored results")
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "Example: make bench ONLY=relay\n\nFlags:")
		flag.PrintDefaults()
	}
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	var err error
	switch flag.Arg(0) {
	case gcsServerCommand:
		_, err = runTrial(ctx, serveGCS)
	case clients.SteadyCommand:
		err = clients.ProduceSteadily(ctx, flag.Args()[1:])
	default:
		err = run(ctx, *only, *output)
	}
	if err != nil {
		logf("%v", err)
		os.Exit(1)
	}
}

// run runs the selected groups, and continues after one has failed. It prints the rows of a failed group, but does not
// store them.
func run(ctx context.Context, only, output string) error {
	var names []string
	for _, g := range groups {
		names = append(names, g.name)
	}
	if !slices.ContainsFunc(groups, func(g group) bool { return g.isSelected(only) }) {
		return fmt.Errorf("-only %q: must be one of %s", only, strings.Join(names, ", "))
	}
	write := writers[output]
	if write == nil {
		return fmt.Errorf("-output %q: must be table or json", output)
	}
	var all []Row
	var errs []error
	for _, g := range groups {
		if !g.isSelected(only) || ctx.Err() != nil {
			continue
		}
		start := time.Now()
		rows, err := runTrial(ctx, g.run)
		logf("%s took %v", g.name, time.Since(start).Round(time.Second))
		for i := range rows {
			_, rows[i].Part, _ = strings.Cut(g.name, ".")
		}
		if err == nil && !quick {
			err = storeRows(resultsFile, rows)
		}
		if all = append(all, rows...); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", g.name, err))
		}
	}
	return errors.Join(append(errs, ctx.Err(), write(os.Stdout, all))...)
}

func logf(format string, args ...any) { fmt.Fprintf(os.Stderr, "bench: "+format+"\n", args...) }
