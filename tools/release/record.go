package main

import (
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
)

// Record maps the name of a step to its latest result. A result stays valid after later commits, so that a fix does not
// repeat the whole tier. Only `release reset` discards results.
type Record map[string]Result

// Verdict is the state of a step.
type Verdict string

const (
	// notRun is the verdict of a step without a result. It is never stored.
	notRun Verdict = "not run"
	// unfinished is stored before a step starts, so it remains if the run is interrupted or killed.
	unfinished Verdict = "unfinished"
	passed     Verdict = "passed"
	failed     Verdict = "failed"
	// waived means that the step cannot pass, for a reason outside the product.
	waived Verdict = "waived"
)

// Result is the outcome of one run of a step.
type Result struct {
	Verdict Verdict `json:"verdict"`
	Commit  string  `json:"commit,omitzero"`
	// IsDirty reports that the work tree differed from the commit, when the step started or when it ended.
	IsDirty bool `json:"dirty,omitzero"`
	// Seed is the value of WALBRIDGE_SEED. It is nil if the step did not run.
	Seed *uint64 `json:"seed,omitzero"`
	// Seconds is the duration of the tests, without the installation of their dependencies.
	Seconds int `json:"seconds,omitzero"`
	// Date is the day on which the step started, in UTC.
	Date string `json:"date,omitzero"`
	// Reason explains a waiver.
	Reason string `json:"reason,omitzero"`
}

// isDone reports whether a release no longer waits for the step.
func (r Result) isDone() bool { return r.Verdict == passed || r.Verdict == waived }

// resultOf returns the result of a step, with the verdict notRun if it has none.
func (r Record) resultOf(step Step) Result {
	result, ok := r[step.Name]
	if !ok {
		return Result{Verdict: notRun}
	}
	return result
}

func (r Result) formatVerdict() string {
	if r.Reason != "" {
		return fmt.Sprintf("%s: %s", r.Verdict, r.Reason)
	}
	return string(r.Verdict)
}

func (r Result) formatCommit() string {
	if r.IsDirty {
		return r.Commit + " (dirty)"
	}
	return r.Commit
}

func (r Result) formatSeed() string {
	if r.Seed == nil {
		return ""
	}
	return strconv.FormatUint(*r.Seed, 10)
}

func (r Result) formatDuration() string {
	if r.Verdict != passed && r.Verdict != failed {
		return ""
	}
	return (time.Duration(r.Seconds) * time.Second).String()
}

// writeTable writes the steps and their results for a terminal.
func writeTable(w io.Writer, list []Step, record Record) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "STEP\tEXPECTED\tDURATION\tCOMMIT\tSEED\tVERDICT")
	for _, step := range list {
		r := record.resultOf(step)
		fmt.Fprintf(table, "%s\t%dm\t%s\t%s\t%s\t%s\n",
			step.Name, step.Minutes, r.formatDuration(), r.formatCommit(), r.formatSeed(), r.formatVerdict())
	}
	return table.Flush()
}

// summarize counts the release steps that are done, and estimates the time for the others.
func summarize(all []Step, record Record) string {
	list := releaseSteps(all)
	done := 0
	minutesLeft := 0
	for _, step := range list {
		if record[step.Name].isDone() {
			done++
		} else {
			minutesLeft += step.Minutes
		}
	}
	if done == len(list) {
		return fmt.Sprintf("All %d release steps are done. `make release-reset` begins a new release.", done)
	}
	return fmt.Sprintf("%d of %d release steps are done; the others take about %d minutes.", done, len(list), minutesLeft)
}

// writeJSON writes an array with one object for each step.
func writeJSON(w io.Writer, list []Step, record Record) error {
	type row struct {
		Step            string `json:"step"`
		Summary         string `json:"summary"`
		ExpectedMinutes int    `json:"expected_minutes"`
		IsNightly       bool   `json:"nightly"`
		Result
	}
	var rows []row
	for _, step := range list {
		rows = append(rows, row{step.Name, step.Summary, step.Minutes, step.IsNightly, record.resultOf(step)})
	}
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	return encoder.Encode(rows)
}

// The generated table of the documentation is between these lines.
const (
	tableStart = "<!-- Generated from tools/release/record.json by make test-release. -->\n"
	tableEnd   = "<!-- End of the generated table. -->\n"
)

// updatePage returns a Markdown page with its generated table replaced by that of the record.
func updatePage(page string, all []Step, record Record) (string, error) {
	before, rest, hasStart := strings.Cut(page, tableStart)
	_, after, hasEnd := strings.Cut(rest, tableEnd)
	if !hasStart || !hasEnd {
		return "", fmt.Errorf("the page lacks the lines %q and %q", tableStart, tableEnd)
	}
	escape := strings.NewReplacer("|", `\|`, "\n", " ")
	var table strings.Builder
	table.WriteString("| step | checks | verdict | commit | date | seed | duration |\n|---|---|---|---|---|---|---|\n")
	for _, step := range releaseSteps(all) {
		r := record.resultOf(step)
		fmt.Fprintf(&table, "| `%s` | %s | %s | %s | %s | %s | %s |\n",
			step.Name, step.Summary, escape.Replace(r.formatVerdict()), r.formatCommit(), r.Date, r.formatSeed(), r.formatDuration())
	}
	return before + tableStart + "\n" + table.String() + "\n" + tableEnd + after, nil
}
