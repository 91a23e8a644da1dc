package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// Row is one result. Its name starts with that of its group.
type Row struct {
	Name  string  `json:"name"`
	Unit  string  `json:"unit"`
	Value float64 `json:"value"`
	// Baseline is the same quantity without Walbridge, or zero if there is none.
	Baseline float64 `json:"baseline,omitzero"`
	// Busy is the fraction of the machine's CPU time that was in use during the measurement; see [machine.measureBusy].
	Busy float64 `json:"busy"`
	// Note has the conditions of the measurement, such as the share of the bytes that used the store.
	Note string `json:"note,omitzero"`
	// Date is the day of a stored row, in UTC.
	Date string `json:"date,omitzero"`
}

// maxBusy is the busy share above which a result describes the machine more than the product.
const maxBusy = 0.8

// writers maps the values of -output to their functions.
var writers = map[string]func(io.Writer, []Row) error{"table": writeTable, "json": writeJSON}

func writeTable(w io.Writer, rows []Row) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "NAME\tVALUE\tUNIT\tBASELINE\tRATIO\tBUSY\tNOTE")
	for _, r := range rows {
		baseline, busy := "-\t-", fmt.Sprintf("%.0f%%", 100*r.Busy)
		if r.Baseline != 0 {
			baseline = fmt.Sprintf("%.4g\t%.3g", r.Baseline, r.Value/r.Baseline)
		}
		if r.Busy > maxBusy {
			busy += " (no headroom)"
		}
		fmt.Fprintf(t, "%s\t%.4g\t%s\t%s\t%s\t%s\n", r.Name, r.Value, r.Unit, baseline, busy, r.Note)
	}
	return t.Flush()
}

func writeJSON(w io.Writer, rows []Row) error {
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	return encoder.Encode(rows)
}

// storeGroup replaces all rows of a group in a results file, which need not exist.
func storeGroup(path, group string, rows []Row) error {
	var all []Row
	stored, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(stored, &all)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: %w", path, err)
	}
	all = slices.DeleteFunc(all, func(r Row) bool { return strings.HasPrefix(r.Name, group+".") })
	for _, r := range rows {
		r.Date = time.Now().UTC().Format(time.DateOnly)
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b Row) int { return cmp.Compare(a.Name, b.Name) })
	var out bytes.Buffer
	if err := writeJSON(&out, all); err != nil {
		return err
	}
	return os.WriteFile(path, out.Bytes(), 0o644)
}
