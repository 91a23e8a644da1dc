package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/report/ledger"
	"github.com/walbridge/walbridge/report/plan"
)

// maxRows is the number of topics, and of applications, that a table shows individually.
const maxRows = 10

// legend explains the marks that [amount] uses.
const legend = `Dollars per month, now and as predicted after the actions. "~" is an estimate, "?" is unknown, "-" is no traffic, ` +
	`and the rest is measured. GB is the cross-AZ traffic of a month.`

// view has the parts of a report that the text and the page share. Its methods need a report with a bill, except for
// [view.Period] and [view.Warnings].
type view struct{ *plan.Report }

// Period describes the cluster and the time of the measurement.
func (v view) Period() string {
	brokers := human.Count(v.BrokerCount, "broker")
	if v.ManagedBy != "" {
		brokers += " on " + v.ManagedBy
	}
	const layout = "2006-01-02 15:04 MST"
	if v.Bill == nil {
		return brokers + ", " + v.End.UTC().Format(layout)
	}
	duration := time.Duration(v.Seconds * float64(time.Second))
	return fmt.Sprintf("%s, %s from %s", brokers, formatDuration(duration), v.End.Add(-duration).UTC().Format(layout))
}

func formatDuration(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%.0f s", d.Seconds())
	case d < 2*time.Hour:
		return fmt.Sprintf("%.0f min", d.Minutes())
	}
	return fmt.Sprintf("%.1f h", d.Hours())
}

// Total returns the monthly cost, with a word for its certainty.
func (v view) Total() string {
	dollars := human.Dollars(v.Bill.Total.Now)
	switch {
	case v.Bill.Total.Basis == ledger.Unknown, v.Bill.IsLowerBound && v.Bill.Total.Now == 0:
		return "an unknown amount"
	case v.Bill.IsLowerBound, v.Partial:
		return "at least " + dollars
	case v.Bill.Total.Basis == ledger.Estimated:
		return "about " + dollars
	}
	return dollars
}

// Basis tells how the total was found.
func (v view) Basis() string {
	if v.Bill.Total.Basis == ledger.Estimated && v.Bill.Agents > 0 {
		return "partly estimated"
	}
	return string(v.Bill.Total.Basis)
}

// Saving returns the saving of all actions together.
func (v view) Saving() string { return upTo(v.Bill.IsUpperBound(), v.Bill.Total.Saved()) }

// WithoutActions returns the sentence that takes the place of an empty list of actions.
func (view) WithoutActions() string {
	return "The report found no action that would save more than 1 % of the bill."
}

// SavedPercent returns the saving of all actions as a percentage of the total.
func (v view) SavedPercent() float64 { return percentOf(v.Bill.Total.Saved(), v.Bill.Total.Now) }

func upTo(isUpperBound bool, dollars float64) string {
	if isUpperBound {
		return "up to " + human.Dollars(dollars)
	}
	return human.Dollars(dollars)
}

// percentOf returns a part as a percentage of the whole. It returns 0 if the whole is not positive.
func percentOf(part, whole float64) float64 {
	if whole <= 0 {
		return 0
	}
	return 100 * part / whole
}

// Warnings returns the notes that belong next to the total.
func (v view) Warnings() []plan.Note {
	var notes []plan.Note
	if v.Bill == nil {
		notes = append(notes, plan.Note{Summary: "The cluster was not measured: " + v.Reason + "."})
	}
	for _, gap := range v.Gaps {
		notes = append(notes, plan.Note{Summary: "The report is partial: " + gap + "."})
	}
	if v.Bill != nil {
		notes = append(notes, v.notes(true)...)
	}
	return notes
}

// OtherNotes returns the notes that are not among the warnings.
func (v view) OtherNotes() []plan.Note {
	var notes []plan.Note
	if avoided := v.Bill.Avoided[ledger.Replicate]; avoided > 0 {
		notes = append(notes, plan.Note{
			Summary: "The relay already avoids " + human.Dollars(avoided) + " of traffic a month.",
			Detail:  `The estimated cost of its buckets is included under "replicate".`,
		})
	}
	if avoided := v.Bill.Avoided[ledger.Consume]; avoided > 0 {
		notes = append(notes, plan.Note{Summary: "Fetching from followers already avoids " + human.Dollars(avoided) + " of traffic a month."})
	}
	return append(notes, v.notes(false)...)
}

func (v view) notes(changeTotal bool) []plan.Note {
	return slices.DeleteFunc(slices.Clone(v.Bill.Notes), func(note plan.Note) bool { return note.ChangesTotal != changeTotal })
}

// amount returns a cost with the mark of its basis; see [legend].
func amount(basis ledger.Basis, dollars float64) string {
	switch basis {
	case ledger.Measured:
		return human.Dollars(dollars)
	case ledger.Estimated:
		return "~" + human.Dollars(dollars)
	case ledger.Unknown:
		return "?"
	}
	return "-"
}

// costRow is a row in the table of directions, topics or applications.
type costRow struct {
	Name string
	plan.Costs
	// isFree is set for traffic that is not billed.
	isFree bool
}

// NowText returns the cost now.
func (r costRow) NowText() string {
	if r.isFree {
		return "free"
	}
	return amount(r.Basis, r.Now)
}

// AfterText returns the cost after all actions.
func (r costRow) AfterText() string {
	if r.isFree || r.Basis == ledger.Unknown {
		return r.NowText()
	}
	return amount(r.Basis, r.After)
}

// GBText returns the cross-AZ traffic in GB a month.
func (r costRow) GBText() string {
	if r.isFree || r.Basis == ledger.Unknown {
		return r.NowText()
	}
	return human.WholeNumber(r.GBPerMonth())
}

// volume returns the cross-AZ traffic behind a cost.
func volume(c plan.Cost) string {
	return fmt.Sprintf("%s/s, %s GB a month", human.Bytes(c.BytesPerSecond), human.WholeNumber(c.GBPerMonth()))
}

// Marks returns the row's biases in brackets, with a leading space, or "".
func (r costRow) Marks() string {
	if len(r.Biases) == 0 {
		return ""
	}
	return " [" + strings.Join(r.Biases, ", ") + "]"
}

// IsChanged reports whether the actions change the cost visibly.
func (r costRow) IsChanged() bool { return r.AfterText() != r.NowText() }

// DirectionTexts returns the cost now in each direction.
func (r costRow) DirectionTexts() []string {
	var texts []string
	for _, direction := range ledger.Directions {
		texts = append(texts, amount(r.Directions[direction].Basis, r.Directions[direction].Now))
	}
	return texts
}

// DirectionRows returns a row for each direction.
func (v view) DirectionRows() []costRow {
	var rows []costRow
	for _, direction := range ledger.Directions {
		rows = append(rows, costRow{
			Name:   string(direction),
			Costs:  plan.Costs{Cost: v.Bill.Directions[direction]},
			isFree: direction == ledger.Replicate && v.IsReplicationFree,
		})
	}
	return rows
}

// costTable is the table of topics or of applications.
type costTable struct {
	// Noun is the singular of what the rows are.
	Noun string
	Rows []costRow
}

// CostTables returns the tables of applications and of topics, without an empty table.
func (v view) CostTables() []costTable {
	var applications, topics []costRow
	for _, application := range v.Bill.Applications {
		applications = append(applications, costRow{Name: application.String(), Costs: application.Costs})
	}
	for _, topic := range v.Bill.Topics {
		topics = append(topics, costRow{Name: topicName(topic.Name), Costs: topic.Costs})
	}
	tables := []costTable{{Noun: "application", Rows: shorten(applications)}, {Noun: "topic", Rows: shorten(topics)}}
	return slices.DeleteFunc(tables, func(table costTable) bool { return len(table.Rows) == 0 })
}

func topicName(name string) string { return cmp.Or(name, "(other topics)") }

// shorten replaces the rows after the first maxRows with their sum.
func shorten(rows []costRow) []costRow {
	if len(rows) <= maxRows+1 {
		return rows
	}
	sum := costRow{Name: fmt.Sprintf("(%d more)", len(rows)-maxRows)}
	sum.Directions = map[ledger.Direction]plan.Cost{}
	for _, row := range rows[maxRows:] {
		sum.Cost = sum.Plus(row.Cost)
		for direction, cost := range row.Directions {
			sum.Directions[direction] = sum.Directions[direction].Plus(cost)
		}
	}
	return append(rows[:maxRows], sum)
}

// actionView is an action with its place in the plan.
type actionView struct {
	plan.Action
	Number int
	// RelayOptions has the ways to run the relay, if this action enables the relay and there is a choice.
	RelayOptions []plan.RelayOption
	// wrongRacks has the consumers with a wrong rack, if this action redirects consumers.
	wrongRacks []plan.WrongRack
}

// Actions returns the actions in their order.
func (v view) Actions() []actionView {
	var actions []actionView
	for i, action := range v.Bill.Actions {
		each := actionView{Action: action, Number: i + 1}
		if action.Kind == plan.KindRelay && len(v.Bill.RelayOptions) > 1 {
			each.RelayOptions = v.Bill.RelayOptions
		}
		if action.Kind == plan.KindSelector || action.Kind == plan.KindClientRack {
			each.wrongRacks = v.Bill.WrongRacks
		}
		actions = append(actions, each)
	}
	return actions
}

// Saving returns the action's saving.
func (a actionView) Saving() string { return upTo(a.IsUpperBound(), a.Saved) }

// WhyUpTo explains the words "up to" in a sentence. It is empty if the saving has no condition.
func (a actionView) WhyUpTo() string {
	if a.Condition == "" {
		return ""
	}
	return "The saving can be smaller: " + strings.ToLower(a.Condition[:1]) + a.Condition[1:]
}

// isByApplication reports whether each application's saving comes from a change to that application alone. Otherwise, the saving
// is better divided by topic.
func (a actionView) isByApplication() bool {
	return a.Kind == plan.KindSelector || a.Kind == plan.KindClientRack || a.Kind == plan.KindRackAware
}

// OwnerLine names those who must act, with at most limit applications. If the saving divides by application, the owners have
// amounts that add up to the saving. The operators' amount is for the applications that need no change.
func (a actionView) OwnerLine(limit int) string {
	if !a.isByApplication() || len(a.Owners) == 1 {
		return human.ListUpTo(limit, a.Owners)
	}
	savings := map[string]float64{plan.Operators: a.Saved}
	for _, application := range a.Applications {
		if slices.Contains(a.Owners, application.String()) {
			savings[application.String()] = application.Saved
			savings[plan.Operators] -= application.Saved
		}
	}
	var parts []string
	remaining := a.Saved
	for _, owner := range a.Owners[:min(limit, len(a.Owners))] {
		remaining -= savings[owner]
		if savings[owner] >= 0.01 {
			owner += " " + human.Dollars(savings[owner])
		}
		parts = append(parts, owner)
	}
	if len(a.Owners) > limit {
		parts = append(parts, fmt.Sprintf("%d more %s", len(a.Owners)-limit, human.Dollars(remaining)))
	}
	return strings.Join(parts, ", ")
}

// Shares divides the saving in one sentence. It names every topic of the relay, because each needs its own decision.
func (a actionView) Shares() string {
	var shares []string
	if a.isByApplication() {
		for _, application := range a.Applications {
			shares = append(shares, application.String()+" "+human.Dollars(application.Saved))
		}
		return "By application: " + human.ListUpTo(maxRows, shares) + "."
	}
	for _, topic := range a.Topics {
		shares = append(shares, topicName(topic.Name)+" "+human.Dollars(topic.Saved))
	}
	if a.Kind == plan.KindRelay {
		return "By topic: " + strings.Join(shares, ", ") + "."
	}
	return "By topic: " + human.ListUpTo(maxRows, shares) + "."
}

// AlsoAffected names the applications that would notice the action, but that need not change anything. It can be empty.
func (a actionView) AlsoAffected() string {
	var names []string
	for _, party := range a.Affected {
		name := party.Application.String()
		hasWrongRack := slices.ContainsFunc(a.wrongRacks, func(wrong plan.WrongRack) bool { return wrong.Application == party.Application })
		if !hasWrongRack && !slices.Contains(a.Owners, name) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return human.ListUpTo(maxRows, names)
}

// printable replaces the characters that could control a terminal, or reverse the direction of the text. Clients choose their
// names, and a saved report can come from anywhere.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if r == '\n' || unicode.IsPrint(r) {
			return r
		}
		return unicode.ReplacementChar
	}, text)
}
