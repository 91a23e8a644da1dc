//go:build integration && release

package ownbuckets_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/integration/harness/fixture"
)

// The report is printed between these lines.
const (
	reportStart = "----- Report: it has no account, bucket or host names, so you can paste it into an issue. -----"
	reportEnd   = "----- End of the report -----"
)

// report has the results of the steps. It never has the text of an error, because that names buckets and accounts.
type report struct{ results []result }

type result struct {
	step    string
	verdict string
	notes   []string
}

const passed, failed, skipped = "ok", "FAILED", "skipped"

// begin adds a step, which counts as failed until it has passed.
func (r *report) begin(step string) {
	fmt.Printf("%s  %s\n", time.Now().Format(time.TimeOnly), step)
	r.results = append(r.results, result{step: step, verdict: failed})
}

func (r *report) current() *result { return &r.results[len(r.results)-1] }

func (r *report) pass() { r.current().verdict = passed }

// note adds a remark to the current step.
func (r *report) note(format string, args ...any) {
	r.current().notes = append(r.current().notes, fmt.Sprintf(format, args...))
}

// step runs a subtest, and reports whether it has passed.
func (r *report) step(t *testing.T, name string, test func(*testing.T)) bool {
	r.begin(name)
	hasPassed := t.Run(name, test)
	if hasPassed {
		r.pass()
	}
	return hasPassed
}

// add adds a step that has ended with err. It prints the error outside the report.
func (r *report) add(step string, err error) {
	r.begin(step)
	if err == nil {
		r.pass()
		return
	}
	fmt.Println(err)
	for _, cause := range []error{backends.ErrDenied, backends.ErrThrottled, context.DeadlineExceeded} {
		if errors.Is(err, cause) {
			r.note("%v", cause)
		}
	}
}

func (r *report) skip(step, reason string) {
	r.results = append(r.results, result{step: step, verdict: skipped, notes: []string{reason}})
}

func (r *report) hasPassed() bool {
	return !slices.ContainsFunc(r.results, func(r result) bool { return r.verdict == failed })
}

func (r *report) print() {
	fmt.Printf("\n%s\nmake test-bucket, on Kafka %s\n", reportStart, fixture.KafkaVersion())
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	for _, result := range r.results {
		fmt.Fprintf(table, "%s\t%s\t%s\n", result.verdict, result.step, strings.Join(result.notes, "; "))
	}
	_ = table.Flush()
	fmt.Println(reportEnd)
}
