package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"time"

	"github.com/walbridge/walbridge/integration/cases"
	"github.com/walbridge/walbridge/integration/harness/kafka"
)

// report is the last line.
type report struct {
	OK       bool   `json:"ok"`
	Scenario string `json:"scenario"`
	// Cases are "ok", "skipped: …" or "failed: …" by name; Skipped counts those that this machine cannot run.
	Cases map[string]string `json:"cases,omitempty"`
	// Versions are the same, of cases that are named after a version of Kafka.
	Versions map[string]string `json:"versions,omitempty"`
	Skipped  int               `json:"skipped"`
	Measured map[string]any    `json:"measured,omitempty"`
	Error    string            `json:"error,omitempty"`
	Seconds  int               `json:"seconds"`
}

// run is one scenario that runs. Its methods are for one goroutine.
type run struct {
	// dir is where the scenario puts its files; its path is short enough for sockets.
	dir    string
	made   bool
	report report
	// cases, if set, match the names of those that are wanted.
	cases *regexp.Regexp
	// figures, if set, is a struct whose fields are the report's, too.
	figures any
}

// line is the last line: the report, and the figures behind it in the same object.
func (r *run) line() ([]byte, error) {
	line, err := json.Marshal(r.report)
	if err != nil || r.figures == nil {
		return line, err
	}
	figures, err := json.Marshal(r.figures)
	return append(append(line[:len(line)-1], ','), figures[1:]...), err
}

func (r *run) place(dir string) (err error) {
	if r.dir = dir; dir != "" {
		return os.MkdirAll(dir, 0o755)
	}
	r.made = true
	if r.dir, err = os.MkdirTemp("", "e2e"); err != nil {
		return err
	}
	return os.Chmod(r.dir, 0o755) // Other users are part of some scenarios.
}

func (r *run) clean() {
	if r.made {
		_ = os.RemoveAll(r.dir)
	}
}

// try runs a case, if it is wanted, and records what came of it.
func (r *run) try(name string, f func() error) {
	if r.cases != nil && !r.cases.MatchString(name) {
		return
	}
	began := time.Now()
	outcome := r.outcome(f())
	fmt.Printf("%-32s %6.1f s  %s\n", name, time.Since(began).Seconds(), outcome)
	const enough = 500 // The whole of it is above.
	outcome = outcome[:min(len(outcome), enough)]
	if slices.Contains(kafka.Versions(), name) {
		r.report.Versions[name] = outcome
	} else {
		r.report.Cases[name] = outcome
	}
}

// outcome counts a case that was skipped, and fails the scenario if the case failed.
func (r *run) outcome(err error) string {
	switch {
	case err == nil:
		return "ok"
	case errors.Is(err, cases.ErrSkipped):
		r.report.Skipped++
		return err.Error()
	default:
		r.report.OK = false
		return "failed: " + err.Error()
	}
}

// say tells whoever watches what happens.
func say(format string, args ...any) { fmt.Printf(format+"\n", args...) }

// measured notes a figure.
func (r *run) measured(name string, value any) { r.report.Measured[name] = value }
