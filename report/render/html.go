package render

import (
	_ "embed"
	"html/template"
	"io"
	"slices"
	"strings"

	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/report/plan"
)

//go:embed report.html
var pageTemplate string

// HTML writes the report as one page, which needs no other file and runs no script.
func HTML(w io.Writer, r *plan.Report) error {
	functions := template.FuncMap{
		"dollars": human.Dollars,
		"volume":  volume,
		"percent": percentOf,
		"legend":  func() string { return legend },
		"lines":   func(text string) []string { return strings.Split(text, "\n") },
	}
	parsed, err := template.New("").Funcs(functions).Parse(pageTemplate)
	if err != nil {
		return err
	}
	var page strings.Builder
	err = parsed.Execute(&page, view{r})
	if err != nil {
		return err
	}
	_, err = io.WriteString(w, printable(page.String()))
	return err
}

// LargestDirection returns the cost that fills the whole width of the bars of the directions.
func (v view) LargestDirection() float64 {
	var largest float64
	for _, line := range v.Bill.Directions {
		largest = max(largest, line.Now, line.After)
	}
	return largest
}

// zoneMatrix is the table of the costs between each pair of zones.
type zoneMatrix struct {
	// Zones has the sorted names of the rows, which are also the names of the columns.
	Zones []string
	// Cells has the costs by the zone that sends the records, and then by the zone that receives them.
	Cells [][]zoneCell
}

type zoneCell struct {
	Text string
	// Percent is the cost as a percentage of the highest cost in the table.
	Percent float64
}

// ZoneMatrix returns the costs between the zones.
func (v view) ZoneMatrix() zoneMatrix {
	var matrix zoneMatrix
	var highest float64
	pairs := map[[2]string]plan.ZonePairCost{}
	for _, pair := range v.Bill.ZonePairs {
		pairs[[2]string{pair.From, pair.To}] = pair
		matrix.Zones = append(matrix.Zones, pair.From, pair.To)
		highest = max(highest, pair.Dollars)
	}
	slices.Sort(matrix.Zones)
	matrix.Zones = slices.Compact(matrix.Zones)
	for _, from := range matrix.Zones {
		var row []zoneCell
		for _, to := range matrix.Zones {
			pair := pairs[[2]string{from, to}]
			cell := zoneCell{Text: amount(pair.Basis, pair.Dollars), Percent: percentOf(pair.Dollars, highest)}
			if from == to {
				cell.Text = "free"
			}
			row = append(row, cell)
		}
		matrix.Cells = append(matrix.Cells, row)
	}
	return matrix
}
