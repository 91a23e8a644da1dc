// Command demo runs three stock Kafka brokers in three zones on one machine, with producers and three consumer groups. It
// writes the report of `walbridge savings`, takes its actions, fails a bucket, and shows the cross-AZ traffic and the
// latencies. It then verifies the replicas and every acknowledged record. The last line of its output is "demo: ok …" or
// "demo: low saving …" with exit status 0, or "demo: failed: …" with exit status 1.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/term"
)

// options are the command's flags.
type options struct {
	workDir string
	svg     string
	zones   string
	phase   time.Duration
}

func main() { os.Exit(run(os.Args[1:])) }

func run(args []string) int {
	var opts options
	flags := flag.NewFlagSet("demo", flag.ContinueOnError)
	flags.StringVar(&opts.workDir, "work-dir", "", "`directory` for the logs, the chart and the report (default .cache/demo)")
	flags.StringVar(&opts.svg, "svg", "", "also write the chart to this `file`")
	flags.DurationVar(&opts.phase, "phase", 15*time.Second, "duration of each of the four phases")
	flags.StringVar(&opts.zones, "zones", "express", "object `store`: express (simulated S3 Express One Zone), "+
		"s3 (versitygw), gcs (simulated GCS Rapid) or azure (Azurite)")
	if err := flags.Parse(args); errors.Is(err, flag.ErrHelp) {
		return 0
	} else if err != nil {
		return fail(err)
	}
	if flags.NArg() > 0 {
		return fail(fmt.Errorf("unexpected argument %q", flags.Arg(0)))
	}
	if opts.phase < 5*time.Second {
		return fail(fmt.Errorf("-phase %v: must be at least 5s", opts.phase))
	}
	if stores[opts.zones] == nil {
		return fail(fmt.Errorf("-zones %q: must be one of %v", opts.zones, slices.Sorted(maps.Keys(stores))))
	}
	if _, err := os.Stat(filepath.Dir(opts.svg)); err != nil {
		return fail(fmt.Errorf("-svg %s: %w", opts.svg, err))
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	summary, err := runDemo(ctx, opts)
	if err != nil && ctx.Err() != nil {
		err = errors.New("interrupted")
	}
	if err != nil {
		return fail(err)
	}
	fmt.Println("demo: " + summary)
	return 0
}

// fail prints the error's details, then its first line as the summary, and returns the exit status.
func fail(err error) int {
	reason, details, _ := strings.Cut(err.Error(), "\n")
	if details != "" {
		fmt.Println(details)
		if strings.HasSuffix(reason, ":") {
			reason += " see above"
		}
	}
	fmt.Println("demo: failed: " + reason)
	return 1
}

var started = time.Now()

// logf prints a permanent line.
func logf(format string, args ...any) {
	showf("")
	fmt.Printf("%6.1fs  %s\n", time.Since(started).Seconds(), fmt.Sprintf(format, args...))
}

// showf replaces the transient status line of a terminal.
func showf(format string, args ...any) {
	if term.IsTerminal(int(os.Stdout.Fd())) {
		fmt.Printf("\r\x1b[2K"+format, args...)
	}
}
