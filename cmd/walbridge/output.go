package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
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

const eraseLine = "\r\x1b[2K"

// showProgress redraws a status line until stop is called. It has no effect unless w is a terminal.
func showProgress(w io.Writer, line func() string) (stop func()) {
	f, ok := w.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for tick := time.NewTicker(500 * time.Millisecond); ; {
			select {
			case <-ctx.Done():
				tick.Stop()
				fmt.Fprint(f, eraseLine)
				return
			case <-tick.C:
				fmt.Fprint(f, eraseLine+line())
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}
