package render_test

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/report/ledger"
	"github.com/walbridge/walbridge/report/plan"
	"github.com/walbridge/walbridge/report/render"
	"github.com/walbridge/walbridge/server/cost"
)

func rendered(t *testing.T, format string, r *plan.Report) string {
	t.Helper()
	var out strings.Builder
	require.NoError(t, render.Formats[format](&out, r))
	return out.String()
}

func withAgents() example {
	e := shop()
	e.hasAgents = true
	return e
}

// cachedReports is the result of [reports], whose estimates for the relay take a second.
var cachedReports map[string]*plan.Report

// reports returns one report of each kind. The caller must not change them.
func reports(t *testing.T) map[string]*plan.Report {
	if cachedReports != nil {
		return cachedReports
	}
	measured := withAgents().report(t)
	managed := shop()
	managed.platform = cluster.ManagedPlatform("Amazon MSK")
	unread := shop()
	unread.topics = []exampleTopic{{name: "t", rate: 1e6}}
	cachedReports = map[string]*plan.Report{
		"estimated":  shop().report(t),
		"measured":   measured,
		"managed":    managed.report(t),
		"unread":     unread.report(t),
		"idle":       example{hasAgents: true}.report(t),
		"unmeasured": plan.NewUnmeasuredReport(cluster.Cluster{ID: "example", Brokers: map[int32]cluster.Broker{1: {Zone: "a"}}}, cost.Cloud{}, time.Unix(1e9, 0)),
	}
	return cachedReports
}

// lastScreen returns what remains of a text on a terminal of 24 rows.
func lastScreen(text string) string {
	lines := strings.SplitAfter(text, "\n")
	return strings.Join(lines[max(0, len(lines)-24):], "")
}

func TestLastScreenHasTheTotalAndEveryActionWithItsOwners(t *testing.T) {
	for _, r := range []*plan.Report{reports(t)["estimated"], reports(t)["measured"]} {
		screen := lastScreen(rendered(t, "text", r))
		require.Contains(t, screen, human.Dollars(r.Bill.Total.Now)+" a month")
		require.NotEmpty(t, r.Bill.Actions)
		for _, action := range r.Bill.Actions {
			require.Contains(t, screen, human.Dollars(action.Saved)+"  "+action.Title+"\n")
			owners := action.Owners[:min(4, len(action.Owners))]
			require.Regexp(t, regexp.QuoteMeta(action.Title)+` Owners: `+strings.Join(owners, `( \$[\d,]+)?, `), strings.Join(strings.Fields(screen), " "))
		}
		for _, note := range r.Bill.Notes {
			require.Equal(t, note.ChangesTotal, strings.Contains(screen, note.Summary[:40]), note.Summary)
		}
	}
}

func TestTextFitsTheWidth(t *testing.T) {
	for name, r := range reports(t) {
		for line := range strings.SplitSeq(rendered(t, "text", r), "\n") {
			require.LessOrEqual(t, len(line), 100, "%s: %s", name, line)
		}
	}
}

func TestSavedReportRendersTheSame(t *testing.T) {
	for name, r := range reports(t) {
		path := filepath.Join(t.TempDir(), "report.json")
		require.NoError(t, os.WriteFile(path, []byte(rendered(t, "json", r)), 0o600))
		loaded, err := render.Load(path)
		require.NoError(t, err, name)
		for format := range render.Formats {
			output := rendered(t, format, r)
			require.Equal(t, output, rendered(t, format, loaded), "%s as %s", name, format)
			require.NotRegexp(t, "NaN|Inf|%!|ZgotmplZ|\uFFFD", output, "%s as %s", name, format)
		}
	}
}

func TestUnknownIsNeverZero(t *testing.T) {
	all := reports(t)
	text := rendered(t, "text", all["unread"])
	require.Contains(t, text, "costs at least $")
	require.Contains(t, text, "consume unknown")
	require.Regexp(t, `~\$\d+ +~\$\d+ +\? .* t\n`, text)
	require.Regexp(t, `topic,t,,estimated,[\d.]+,[\d.]+,,`, rendered(t, "csv", all["unread"]))
	require.Contains(t, rendered(t, "text", all["managed"]), "replicate free")
	for _, format := range []string{"text", "html"} {
		require.NotContains(t, rendered(t, format, all["unmeasured"]), "$")
		require.NotRegexp(t, `\$0[^.]`, rendered(t, format, all["unread"]))
	}
}

func TestRelayOptionsAppearOnlyWithTheRelay(t *testing.T) {
	all := reports(t)
	for _, format := range []string{"text", "html"} {
		require.Regexp(t, `(?s)Relay clicks.*By topic: clicks \$[\d,]+, media \$.*Other ways to run the relay`, rendered(t, format, all["measured"]))
		require.NotContains(t, rendered(t, format, all["estimated"]), "Other ways to run the relay")
	}
}

func TestRelaySavingsNameBothBucketClasses(t *testing.T) {
	all := reports(t)
	require.Regexp(t, `\$[\d,]+ a month with zonal buckets \(regional: \$[\d,]+\)`, all["estimated"].Bill.AgentBenefit.Summary)
	require.Regexp(t, `through zonal buckets \(regional: \$[\d,]+\)`, rendered(t, "html", all["measured"]))

	e := withAgents()
	e.bucketClass = cost.Regional
	require.Regexp(t, `(?s)through regional buckets \(zonal: \$.*one regional bucket`, rendered(t, "html", e.report(t)))
}

func TestOwnersAddUpToTheSaving(t *testing.T) {
	r := example{}.report(t)
	action := plan.Action{Kind: plan.KindClientRack, Saved: 410, Owners: []string{plan.Operators}}
	for i, name := range []string{"a", "b", "c", "d", "e", "f", "has-a-rack"} {
		action.Applications = append(action.Applications, plan.ApplicationSaving{Application: ledger.Application{Name: name}, Saved: 50})
		if i < 6 {
			action.Owners = append(action.Owners, name)
		}
	}
	r.Bill.Actions = []plan.Action{action}
	require.Contains(t, rendered(t, "html", r), "Owners: Kafka operators $110, a $50, b $50, c $50, d $50, 2 more $100<")
}

func TestVolumesExplainTheTotal(t *testing.T) {
	r := reports(t)["estimated"]
	require.InEpsilon(t, r.Bill.Total.Now, 0.02*r.Bill.Total.GBPerMonth(), 1e-9)
	require.Contains(t, rendered(t, "html", r), " MB/s, "+human.WholeNumber(r.Bill.Total.Now/0.02)+" GB a month")
}

func TestHostileNamesAreHarmless(t *testing.T) {
	e := withAgents()
	e.topics[0].producer.name = "=cmd|'/C calc'!A0\x1b[2J\u202e"
	e.topics[1].producer.name = "<script>alert(1)</script>"
	e.topics[1].producer.library = "\x1b[2J<img>"
	r := e.report(t)
	r.Cluster = "\x1b]0;title\a"
	for _, format := range []string{"text", "html", "csv"} {
		require.NotRegexp(t, "[\x1b\a\u202e]", rendered(t, format, r), format)
	}
	require.NotRegexp(t, "<(script|img)", rendered(t, "html", r))
	require.Contains(t, rendered(t, "csv", r), "application,'=cmd")
}

// Where the list separator is a semicolon, a spreadsheet starts a cell at each one, even between the CSV's quotes.
func TestCSVHasNoFormulaAfterASemicolon(t *testing.T) {
	r := shop().report(t)
	for _, name := range []string{"a;=f()", "a; +f()", `a;"@f()"`, "a;;-f()"} {
		r.Bill.Applications[0].Name = name
		csv := rendered(t, "csv", r)
		require.Contains(t, csv, "f()")
		require.NotRegexp(t, `;[ "]*[=+@-]`, csv)
	}
}

// A command that the text breaks into several lines must give a shell the same arguments.
func TestBrokenCommandsStillRun(t *testing.T) {
	r := example{}.report(t)
	tools := plan.ToolOptions{Bootstrap: strings.Repeat("broker:9092,", 6), Properties: "/home/o'neil smith/--a 'b c'.properties"}
	command := tools.Set("some.key", strings.Repeat("a b ", 8)).Command
	r.Bill.Actions = []plan.Action{{Steps: []plan.Step{{Command: command}}}}
	_, text, _ := strings.Cut(rendered(t, "text", r), "Steps:\n")
	broken, _, _ := strings.Cut(text, "Undo:")
	require.Contains(t, broken, " \\\n")

	arguments := func(command string) string {
		out, err := exec.Command("sh", "-c", strings.Replace(command, "kafka-configs.sh", `printf '%s\n'`, 1)).Output()
		require.NoError(t, err)
		return string(out)
	}
	require.Equal(t, arguments(command), arguments(broken))
}

// TestDocumentedExample checks the summary that the savings guide shows. WALBRIDGE_WRITE=1 regenerates it, and writes each
// kind of report to .cache/report-examples. docs/report.png is the top of estimated.html in a window that is 1,040 pixels wide.
func TestDocumentedExample(t *testing.T) {
	const guide, marker = "../../docs/guides/savings.md", "<!-- Generated by: WALBRIDGE_WRITE=1 go test ./report/render -->\n\n```text\n"
	page, err := os.ReadFile(guide)
	require.NoError(t, err)
	before, rest, _ := strings.Cut(string(page), marker)
	_, after, _ := strings.Cut(rest, "```\n")
	var screen strings.Builder
	require.NoError(t, render.Summary(&screen, reports(t)["measured"]))
	want := before + marker + screen.String() + "```\n" + after

	if os.Getenv("WALBRIDGE_WRITE") != "" {
		page = []byte(want)
		require.NoError(t, os.WriteFile(guide, page, 0o644))
		const directory = "../../.cache/report-examples"
		require.NoError(t, os.MkdirAll(directory, 0o755))
		for name, r := range reports(t) {
			for _, format := range slices.Sorted(maps.Keys(render.Formats)) {
				require.NoError(t, os.WriteFile(filepath.Join(directory, name+"."+format), []byte(rendered(t, format, r)), 0o644))
			}
		}
	}
	require.Equal(t, want, string(page), "%s is stale; rerun this test with WALBRIDGE_WRITE=1", guide)
}
