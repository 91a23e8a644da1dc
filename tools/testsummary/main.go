// Command testsummary summarizes a CI run from the directory in which tools/gotest keeps its reports. It prints the ten
// slowest Go tests and the number of Kafka clusters that were started, and fails if there were too many clusters.
//
//	testsummary -max-clusters 25 .cache/test
//
// The harness logs each cluster to the file that WALBRIDGE_CLUSTER_LOG names, which must be clusters.log in that
// directory.
package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
)

const (
	slowestTests = 10
	modulePrefix = "github.com/walbridge/walbridge/"
)

func main() {
	maxClusters := flag.Int("max-clusters", 25, "fail if more Kafka clusters were started")
	flag.Parse()
	if flag.NArg() != 1 {
		fmt.Fprintln(os.Stderr, "usage: testsummary [-max-clusters N] DIRECTORY")
		os.Exit(2)
	}
	if err := summarize(os.Stdout, os.DirFS(flag.Arg(0)), *maxClusters); err != nil {
		fmt.Fprintln(os.Stderr, "testsummary:", err)
		os.Exit(1)
	}
}

func summarize(w io.Writer, reports fs.FS, maxClusters int) error {
	tests, err := readTests(reports)
	if err != nil {
		return err
	}
	slices.SortStableFunc(tests, func(a, b testEvent) int { return cmp.Compare(b.Elapsed, a.Elapsed) })
	fmt.Fprintln(w, "=== slowest tests")
	for _, test := range tests[:min(slowestTests, len(tests))] {
		fmt.Fprintf(w, "%6.0f s  %s.%s\n", test.Elapsed, strings.TrimPrefix(test.Package, modulePrefix), test.Test)
	}

	log, err := fs.ReadFile(reports, "clusters.log")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	total := 0
	clustersBySuite := map[string]int{}
	for line := range strings.Lines(string(log)) {
		program, _, _ := strings.Cut(line, " ")
		clustersBySuite[strings.TrimSuffix(program, ".test")]++
		total++
	}
	fmt.Fprintf(w, "=== Kafka clusters started: %d\n", total)
	for _, suite := range slices.Sorted(maps.Keys(clustersBySuite)) {
		fmt.Fprintf(w, "%6d    %s\n", clustersBySuite[suite], suite)
	}
	if total > maxClusters {
		return fmt.Errorf("%d Kafka clusters exceed the limit of %d; share a cluster, or move a test to the release tier", total, maxClusters)
	}
	return nil
}

// testEvent is one line of a report; see `go doc test2json`.
type testEvent struct {
	Action  string
	Package string
	Test    string
	// Elapsed is in seconds. It excludes subtests that run in parallel.
	Elapsed float64
}

// readTests returns the final event of each top-level test in all reports.
func readTests(reports fs.FS) ([]testEvent, error) {
	names, err := fs.Glob(reports, "*.json")
	if err != nil {
		return nil, err
	}
	var tests []testEvent
	for _, name := range names {
		report, err := fs.ReadFile(reports, name)
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(string(report)) {
			var event testEvent
			if err := json.Unmarshal([]byte(line), &event); err != nil {
				return nil, fmt.Errorf("parse %s: %w", name, err)
			}
			isFinal := event.Action == "pass" || event.Action == "fail"
			if isFinal && event.Test != "" && !strings.Contains(event.Test, "/") {
				tests = append(tests, event)
			}
		}
	}
	return tests, nil
}
