package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"text/tabwriter"
	"time"
	"unicode"

	"golang.org/x/term"
)

// windowLayout formats the start of a one-minute window in UTC.
const windowLayout = "2006-01-02T15:04Z"

// printJSON writes v as one line. JSON output is a stable interface: fields may be added, but not changed or removed.
func printJSON(w io.Writer, v any) error { return json.NewEncoder(w).Encode(v) }

// table is text output in aligned columns.
type table struct {
	// header holds the column names, separated by tabs. It is not printed if there are no rows.
	header string
	// footer is printed after the rows, even if there are none.
	footer string
	// limit is the maximum number of rows to print. Zero means all rows.
	limit int
	rows  []string
}

// add appends a row. It replaces control characters, because a cell may contain text from a client or another host.
func (t *table) add(cells ...any) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = strings.Map(replaceControl, fmt.Sprint(cell))
	}
	t.rows = append(t.rows, strings.Join(row, "\t"))
}

// addContinuation appends a row that has text only in the last column of the previous row. The table must have a row.
func (t *table) addContinuation(text string) {
	previous := t.rows[len(t.rows)-1]
	emptyCells := strings.Repeat("\t", strings.Count(previous, "\t"))
	t.rows = append(t.rows, emptyCells+strings.Map(replaceControl, text))
}

func replaceControl(r rune) rune {
	if unicode.IsControl(r) {
		return ' '
	}
	return r
}

func (t *table) print(w io.Writer) error {
	aligned := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	if t.header != "" && len(t.rows) > 0 {
		fmt.Fprintln(aligned, t.header)
	}
	shown := t.rows
	if t.limit > 0 && len(shown) > t.limit {
		shown = shown[:t.limit]
	}
	for _, row := range shown {
		fmt.Fprintln(aligned, row)
	}
	if len(shown) < len(t.rows) {
		fmt.Fprintf(aligned, "and %d more; see --output json\n", len(t.rows)-len(shown))
	}
	if t.footer != "" {
		fmt.Fprintln(aligned, t.footer)
	}
	return aligned.Flush()
}

// formatBytes formats a size in the largest binary unit that leaves at least two digits before the decimal point.
func formatBytes[N int64 | uint64](n N) string {
	const (
		kib = 1 << 10
		mib = 1 << 20
		gib = 1 << 30
	)
	switch {
	case n >= 10*gib:
		return fmt.Sprintf("%.1f GiB", float64(n)/gib)
	case n >= 10*mib:
		return fmt.Sprintf("%.1f MiB", float64(n)/mib)
	case n >= 10*kib:
		return fmt.Sprintf("%.1f KiB", float64(n)/kib)
	}
	return fmt.Sprintf("%d bytes", n)
}

// partitionName returns Kafka's name for a partition, such as orders-3.
func partitionName(topic string, partition int32) string {
	return fmt.Sprintf("%s-%d", topic, partition)
}

// eraseLine is the ANSI sequence that clears the terminal's current line and moves the cursor to its start.
const eraseLine = "\r\x1b[2K"

// progressInterval is the time between two updates of a progress line.
const progressInterval = 500 * time.Millisecond

func isTerminal(w io.Writer) bool {
	file, isFile := w.(*os.File)
	return isFile && term.IsTerminal(int(file.Fd()))
}

// showProgress redraws a status line until stop is called, and then erases it. It calls line from another goroutine.
// It has no effect unless w is a terminal.
func showProgress(w io.Writer, line func() string) (stop func()) {
	if !isTerminal(w) {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		ticker := time.NewTicker(progressInterval)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				fmt.Fprint(w, eraseLine)
				return
			case <-ticker.C:
				fmt.Fprint(w, eraseLine+line())
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// showStages is like showProgress, but shows the text that was last passed to setStage.
func showStages(w io.Writer) (setStage func(string), stop func()) {
	var stage atomic.Value
	stage.Store("")
	setStage = func(text string) { stage.Store(text) }
	stop = showProgress(w, func() string { return stage.Load().(string) })
	return setStage, stop
}
