// Package render presents the report of `walbridge savings` as text, as a web page, as JSON and as CSV. Each form is a function
// of a [plan.Report] alone, so a report that was saved as JSON can be rendered again without another measurement.
//
// The text and the page show the same figures, which view.go prepares.
package render

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/walbridge/walbridge/internal/inputfile"
	"github.com/walbridge/walbridge/report/ledger"
	"github.com/walbridge/walbridge/report/plan"
)

// Formats has the function that writes each form of a report, by the form's name.
var Formats = map[string]func(io.Writer, *plan.Report) error{"text": Text, "html": HTML, "json": JSON, "csv": CSV}

// JSON writes the complete report.
func JSON(w io.Writer, r *plan.Report) error {
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	encoder.SetEscapeHTML(false)
	return encoder.Encode(r)
}

// Load reads a file that [JSON] has written. Its errors include the path.
func Load(path string) (*plan.Report, error) {
	const remedy = "create the file with walbridge savings --output json"
	content, err := inputfile.ReadText(path, inputfile.Large)
	if err != nil {
		return nil, err
	}
	var r plan.Report
	err = json.Unmarshal(content, &r)
	if err != nil {
		return nil, fmt.Errorf("%s: %w; %s", path, err, remedy)
	}
	hasBill := r.Bill != nil && r.Bill.Total.Basis != ""
	if r.End.IsZero() || !hasBill && r.Reason == "" {
		return nil, fmt.Errorf("%s is not a report; %s", path, remedy)
	}
	return &r, nil
}

// CSV writes the monthly costs for a spreadsheet: a row for the total, for each topic and for each application. The cell of an
// unknown cost is empty.
func CSV(w io.Writer, r *plan.Report) error {
	rows := [][]string{{"kind", "name", "principal", "basis", "produce_usd", "replicate_usd", "consume_usd", "month_usd", "month_usd_after", "biases"}}
	if r.Bill != nil {
		total := plan.Costs{Cost: r.Bill.Total, Directions: r.Bill.Directions}
		rows = append(rows, csvRow("total", "", "", total))
		for _, topic := range r.Bill.Topics {
			rows = append(rows, csvRow("topic", topicName(topic.Name), "", topic.Costs))
		}
		for _, application := range r.Bill.Applications {
			kind := "application"
			if application.IsGroup {
				kind = "group"
			}
			rows = append(rows, csvRow(kind, application.Name, application.Principal, application.Costs))
		}
	}
	return csv.NewWriter(w).WriteAll(rows)
}

func csvRow(kind, name, principal string, costs plan.Costs) []string {
	cell := func(basis ledger.Basis, dollars float64) string {
		if basis == ledger.Unknown {
			return ""
		}
		return fmt.Sprintf("%.2f", dollars)
	}
	row := []string{kind, csvText(name), csvText(principal), string(costs.Basis)}
	for _, direction := range ledger.Directions {
		row = append(row, cell(costs.Directions[direction].Basis, costs.Directions[direction].Now))
	}
	return append(row, cell(costs.Basis, costs.Now), cell(costs.Basis, costs.After), strings.Join(costs.Biases, ", "))
}

// formulaStart matches the start of a formula in a cell. In many locales, a spreadsheet also starts a cell at each semicolon.
var formulaStart = regexp.MustCompile(`(^|;)([\p{Z}"]*[=+@-])`)

// csvText returns an untrusted name in a form that a spreadsheet does not run as a formula.
func csvText(name string) string {
	return formulaStart.ReplaceAllString(strings.TrimSpace(printable(name)), "$1'$2")
}
