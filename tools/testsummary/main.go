// Command testsummary counts the Go and Java tests in a directory of tools/stage's logs. Its last line has the form
// "2725 passed, 0 failed, 43 skipped". It fails if no test ran.
//
//	testsummary -slowest .cache/logs
//
// With -slowest, it first prints the ten slowest Go tests.
package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
)

const (
	slowestTests = 10
	modulePrefix = "github.com/walbridge/walbridge/"
)

func main() {
	showsSlowest := flag.Bool("slowest", false, "print the slowest Go tests")
	flag.Parse()
	if flag.NArg() != 1 {
		fmt.Fprintln(os.Stderr, "usage: testsummary [-slowest] DIRECTORY")
		os.Exit(2)
	}
	if err := summarize(os.Stdout, os.DirFS(flag.Arg(0)), *showsSlowest); err != nil {
		fmt.Fprintln(os.Stderr, "testsummary:", err)
		os.Exit(1)
	}
}

func summarize(w io.Writer, logs fs.FS, showsSlowest bool) error {
	all, err := readResults(logs)
	if err != nil {
		return err
	}
	if showsSlowest {
		printSlowest(w, all.goTests)
	}
	if all.skipped > 0 {
		fmt.Fprintln(w, "tools/allowed-skips lists the tests that may skip, and why.")
	}
	fmt.Fprintf(w, "%d passed, %d failed, %d skipped\n", all.passed, all.failed, all.skipped)
	if all.passed+all.failed == 0 {
		return errors.New("no test ran")
	}
	return nil
}

func printSlowest(w io.Writer, tests []testEvent) {
	slices.SortStableFunc(tests, func(a, b testEvent) int { return cmp.Compare(b.Elapsed, a.Elapsed) })
	fmt.Fprintln(w, "Slowest tests:")
	for _, test := range tests[:min(slowestTests, len(tests))] {
		fmt.Fprintf(w, "%6.0f s  %s.%s\n", test.Elapsed, strings.TrimPrefix(test.Package, modulePrefix), test.Test)
	}
}

// results counts tests and subtests.
type results struct {
	passed, failed, skipped int
	// goTests has the final event of each top-level Go test that ran.
	goTests []testEvent
}

// testEvent is one line of a report of tools/gotest; see `go doc test2json`.
type testEvent struct {
	Action  string
	Package string
	Test    string
	// Elapsed is in seconds. It excludes subtests that run in parallel.
	Elapsed float64
}

// readResults reads all reports of tools/gotest, and the logs of the stages named java.
func readResults(logs fs.FS) (*results, error) {
	all := &results{}
	err := fs.WalkDir(logs, ".", func(name string, _ fs.DirEntry, err error) error {
		isGo := path.Ext(name) == ".json"
		if err != nil || !isGo && path.Base(name) != "java.log" {
			return err
		}
		content, err := fs.ReadFile(logs, name)
		for line := range strings.Lines(string(content)) {
			if !isGo {
				all.addMavenLine(line)
			} else if err := all.addGoEvent(line); err != nil {
				return fmt.Errorf("parse %s: %w", name, err)
			}
		}
		return err
	})
	return all, err
}

func (r *results) addGoEvent(line string) error {
	var event testEvent
	if err := json.Unmarshal([]byte(line), &event); err != nil || event.Test == "" {
		return err
	}
	switch event.Action {
	case "pass":
		r.passed++
	case "fail":
		r.failed++
	case "skip":
		r.skipped++
		return nil
	default:
		return nil
	}
	if !strings.Contains(event.Test, "/") {
		r.goTests = append(r.goTests, event)
	}
	return nil
}

// addMavenLine counts the totals that Surefire and Failsafe print for a module. The line of a class has more fields.
func (r *results) addMavenLine(line string) {
	var level string
	var total, failures, errs, skipped int
	_, err := fmt.Sscanf(line, "%s Tests run: %d, Failures: %d, Errors: %d, Skipped: %d\n", &level, &total, &failures, &errs, &skipped)
	if err != nil {
		return
	}
	r.passed += total - failures - errs - skipped
	r.failed += failures + errs
	r.skipped += skipped
}
