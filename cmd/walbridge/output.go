package main

import (
	"cmp"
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
	header string // tab-separated; omitted if there are no rows
	footer string
	limit  int // maximum number of rows to print; 0 means all
	rows   []string
}

func (t *table) add(cells ...any) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = strings.Map(func(r rune) rune { // Cells may contain text from clients and other hosts.
			if unicode.IsControl(r) {
				return ' '
			}
			return r
		}, fmt.Sprint(cell))
	}
	t.rows = append(t.rows, strings.Join(row, "\t"))
}

func (t *table) print(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	if t.header != "" && len(t.rows) > 0 {
		fmt.Fprintln(tw, t.header)
	}
	n := min(len(t.rows), cmp.Or(t.limit, len(t.rows)))
	for _, row := range t.rows[:n] {
		fmt.Fprintln(tw, row)
	}
	if n < len(t.rows) {
		fmt.Fprintf(tw, "and %d more; see --output json\n", len(t.rows)-n)
	}
	if t.footer != "" {
		fmt.Fprintln(tw, t.footer)
	}
	return tw.Flush()
}

func size[N int64 | uint64](n N) string {
	switch {
	case n >= 10<<30:
		return fmt.Sprintf("%.1f GiB", float64(n)/(1<<30))
	case n >= 10<<20:
		return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20))
	case n >= 10<<10:
		return fmt.Sprintf("%.1f KiB", float64(n)/(1<<10))
	}
	return fmt.Sprintf("%d bytes", n)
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
