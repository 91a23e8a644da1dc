// Package chart draws graphs over time as SVG, for documents.
package chart

import (
	"fmt"
	"html"
	"math"
	"strings"
)

// Width is the chart's maximum display width. Left and Right are the x coordinates of the ends of the time axis.
const (
	Width       = 880
	Left, Right = 56, 856
	steps       = 4 // intervals per axis
)

// style defines the light and dark color schemes. The background is opaque, because the page's theme may differ from
// the browser's.
const style = `<style>
text { font: 12px -apple-system, "Segoe UI", Helvetica, Arial, sans-serif; fill: #59636e }
.title { font-size: 17px; font-weight: 600; fill: #1f2328 }
.strong { font-weight: 600; fill: #1f2328 }
.saved { font-size: 14px; font-weight: 700; fill: #1f2328 }
.page { fill: #ffffff; stroke: #d1d9e0 }
.grid { stroke: #d1d9e0; stroke-width: 1 }
.phase { stroke: #818b98; stroke-width: 1; stroke-dasharray: 3 3 }
.area { fill: #0969da; fill-opacity: .2 }
.area-blue { fill: #54aeff }
.area-orange { fill: #fb8f44 }
.area-green { fill: #4ac26b }
.area-gray { fill: #818b98 }
.blue, .orange, .green, .gray, .thin { fill: none; stroke: #0969da; stroke-width: 2; stroke-linejoin: round }
.orange, .thin { stroke: #bc4c00 }
.green { stroke: #1a7f37 }
.gray { stroke: #818b98 }
.thin { stroke-width: 1; stroke-opacity: .7 }
@media (prefers-color-scheme: dark) {
  text { fill: #9198a1 }
  .title, .strong { fill: #f0f6fc }
  .saved { fill: #f0f6fc }
  .page { fill: #0d1117; stroke: #3d444d }
  .grid { stroke: #2a313c }
  .phase { stroke: #656c76 }
  .area { fill: #4493f8 }
  .blue { stroke: #4493f8 }
  .orange, .thin { stroke: #f0883e }
  .green { stroke: #3fb950 }
}
</style>
`

// Chart builds an SVG document. String returns the result.
type Chart struct {
	out     strings.Builder
	seconds float64
}

// Point is a value at a time, in seconds.
type Point struct{ At, Value float64 }

// New returns a chart whose time axis spans the given seconds.
func New(height int, seconds float64, title, subtitle string) *Chart {
	c := &Chart{seconds: seconds}
	fmt.Fprintf(&c.out, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" width="%[1]d" height="%d">`+"\n", Width,
		height, height)
	c.out.WriteString(style)
	fmt.Fprintf(&c.out, `<rect class="page" x=".5" y=".5" width="%d" height="%d" rx="8"/>`+"\n", Width-1, height-1)
	c.Text("title", 20, 32, "start", title)
	c.Text("", 20, 52, "start", subtitle)
	return c
}

// String returns the whole SVG.
func (c *Chart) String() string { return c.out.String() + "</svg>\n" }

// X returns the x coordinate of a time in seconds.
func (c *Chart) X(second float64) float64 {
	return Left + second/max(c.seconds, 1e-9)*(Right-Left)
}

// Scale returns a round number for the top of an axis that has room for the values.
func Scale(curves ...[]Point) float64 {
	top := 0.
	for _, points := range curves {
		for _, p := range points {
			top = max(top, p.Value)
		}
	}
	if top == 0 {
		return 1
	}
	step := math.Pow(10, math.Floor(math.Log10(top)))
	for _, factor := range []float64{1, 1.2, 1.6, 2, 3, 4, 6, 8} {
		if top <= factor*step {
			return factor * step
		}
	}
	return 10 * step
}

// Axis draws a value axis between two y coordinates.
func (c *Chart) Axis(title string, from, to int, top float64) {
	c.Text("", 20, float64(from-8), "start", title)
	for i := range steps + 1 {
		y := float64(to) - float64(i)*float64(to-from)/steps
		fmt.Fprintf(&c.out, `<path class="grid" d="M%d %.1fH%d"/>`+"\n", Left, y, Right)
		if i < steps {
			c.Text("", Left-8, y+4, "end", fmt.Sprintf("%.6g", top*float64(i)/steps))
		}
	}
}

// Seconds draws the labels of the time axis.
func (c *Chart) Seconds(y int) {
	for second := 0.; second <= c.seconds; second += 10 {
		c.Text("", c.X(second), float64(y+18), "middle", fmt.Sprintf("%g s", second))
	}
}

// Mark draws a vertical line at a second.
func (c *Chart) Mark(second float64, from, to int) {
	fmt.Fprintf(&c.out, `<path class="phase" d="M%.1f %dV%d"/>`+"\n", c.X(second), from, to)
}

// Curve draws points between two heights. The class is blue, orange, green, gray or thin. The classes area and
// area-<color> go down to the axis.
func (c *Chart) Curve(class string, from, to int, top float64, points []Point) {
	var path strings.Builder
	for i, p := range points {
		y := float64(to) - min(p.Value/top, 1)*float64(to-from)
		fmt.Fprintf(&path, "%c%.1f %.1f", "ML"[min(i, 1)], c.X(p.At), y)
	}
	if strings.HasPrefix(class, "area") && len(points) > 0 {
		fmt.Fprintf(&path, "V%dH%.1fZ", to, c.X(points[0].At))
	}
	fmt.Fprintf(&c.out, `<path class="%s" d="%s"/>`+"\n", class, path.String())
}

// Key draws a legend entry.
func (c *Chart) Key(class string, x, y float64, name string) {
	fmt.Fprintf(&c.out, `<path class="%s" d="M%.1f %.1fh14"/>`+"\n", class, x, y-4)
	c.Text("", x+20, y, "start", name)
}

// Text writes text. The class is title, strong, saved or empty; anchor is start, middle or end.
func (c *Chart) Text(class string, x, y float64, anchor, text string) {
	fmt.Fprintf(&c.out, `<text class="%s" x="%.1f" y="%.1f" text-anchor="%s">%s</text>`+"\n", class, x, y, anchor,
		html.EscapeString(text))
}
