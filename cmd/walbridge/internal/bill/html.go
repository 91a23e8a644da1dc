package bill

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"slices"

	"github.com/go-analyze/charts"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/ledger"
)

//go:embed report.html
var page string

// Context is what a page says about the measurement.
type Context struct {
	// Subtitle names the cluster and the measured time.
	Subtitle string
	// Warnings precede the figures, and Assumptions follow them.
	Warnings, Assumptions []string
	// Baseline may be nil.
	Baseline *Comparison
}

// HTML writes one page that needs no other file and runs no script.
func (b *Bill) HTML(w io.Writer, c Context) error {
	chart, err := b.chart()
	if err != nil {
		return fmt.Errorf("draw the chart: %w", err)
	}
	t, err := template.New("").Funcs(template.FuncMap{
		"dollars": Dollars, "percent": func(part, whole float64) float64 { return 100 * part / max(whole, 1e-9) },
	}).Parse(page)
	if err != nil {
		return err
	}
	type table struct {
		Title      string
		Rows       []row
		Directions []ledger.Direction
	}
	var outcomes []outcomeRow
	if c.Baseline != nil {
		outcomes = c.Baseline.rows()
	}
	return t.Execute(w, map[string]any{
		"Outcomes": outcomes,
		"Bill":     b, "Context": c, "Flows": b.matrix(), "Chart": template.HTML(chart), // It has no untrusted text.
		"Tables": []table{
			{"Largest topics", b.topicRows(), ledger.Directions},
			{"Largest applications", b.applicationRows(), ledger.Directions},
		},
	})
}

// chart returns the cost of each direction, now and after the actions, as SVG.
func (b *Bill) chart() ([]byte, error) {
	var names []string
	values := make([][]float64, 2)
	for _, d := range ledger.Directions {
		names = append(names, string(d))
		values[0], values[1] = append(values[0], b.Directions[d].Now), append(values[1], b.Directions[d].After)
	}
	o := charts.NewBarChartOptionWithData(values)
	o.Theme = o.Theme.WithSeriesColors([]charts.Color{charts.ColorFromHex("#0969da"), charts.ColorFromHex("#2da44e")})
	o.CategoryAxis.Labels, o.Legend.SeriesNames, o.ValueFormatter = names, []string{"now", "after the actions"}, Dollars
	o.ValueAxis[0].Min, o.ValueAxis[0].Show = new(0.0), new(false)
	for i := range o.SeriesList {
		o.SeriesList[i].Label = charts.SeriesLabel{Show: new(true), ValueFormatter: Dollars}
	}
	p := charts.NewPainter(charts.PainterOptions{OutputFormat: charts.ChartOutputSVG, Width: 520, Height: 280})
	if err := p.BarChart(o); err != nil {
		return nil, err
	}
	return p.Bytes()
}

// matrix has the cost of each flow by its source and destination.
type matrix struct {
	Zones   []string
	Dollars map[string]map[string]float64
	Max     float64
}

func (b *Bill) matrix() matrix {
	m := matrix{Dollars: map[string]map[string]float64{}}
	for _, f := range b.Flows {
		if m.Dollars[f.From] == nil {
			m.Dollars[f.From] = map[string]float64{}
		}
		m.Zones, m.Dollars[f.From][f.To], m.Max = append(m.Zones, f.From, f.To), f.Dollars, max(m.Max, f.Dollars)
	}
	slices.Sort(m.Zones)
	m.Zones = slices.Compact(m.Zones)
	return m
}
