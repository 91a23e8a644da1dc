// Command demo runs three stock Kafka brokers in three zones on one machine, with producers and three consumer groups. It
// writes the report of `walbridge savings`, takes its actions, fails a bucket, and shows the cross-AZ traffic and the
// latencies. It then restores a lost disk from the synchronous backup, and verifies every acknowledged record. The last line
// of its output is "demo: ok …" or "demo: low saving …" with exit status 0, or "demo: failed: …" with exit status 1.
//
// With -playground, it keeps the same cluster running until it is interrupted, and prints commands to try.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/term"
)

func main() {
	dir := flag.String("work-dir", ".cache/demo", "`directory` for the chart, the report and temporary files")
	zones := flag.String("zones", "express", "object `store`: express (simulated S3 Express One Zone), "+
		"s3 (versitygw) or gcs (simulated GCS Rapid)")
	isPlayground := flag.Bool("playground", false, "keep a cluster running until Ctrl-C, with directories as buckets")
	flag.Parse()
	// The context lives as long as the process.
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	if flag.NArg() > 0 {
		fail(fmt.Errorf("unexpected argument %q", flag.Arg(0)))
	}
	if stores[*zones] == nil {
		fail(fmt.Errorf("-zones %q: must be one of %v", *zones, slices.Sorted(maps.Keys(stores))))
	}
	if *isPlayground {
		if err := runPlayground(ctx); err != nil && ctx.Err() == nil {
			fail(err)
		}
		return
	}
	summary, err := runDemo(ctx, *dir, *zones)
	if err != nil && ctx.Err() != nil {
		err = errors.New("interrupted")
	}
	if err != nil {
		fail(err)
	}
	fmt.Println("demo: " + summary)
}

// fail prints the error's details, then its first line as the summary, and exits.
func fail(err error) {
	reason, details, _ := strings.Cut(err.Error(), "\n")
	if details != "" {
		fmt.Println(details)
		if strings.HasSuffix(reason, ":") {
			reason += " see above"
		}
	}
	fmt.Println("demo: failed: " + reason)
	os.Exit(1)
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
