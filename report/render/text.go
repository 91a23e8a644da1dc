package render

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/report/plan"
)

// width is the number of columns of the text. Only a single word, such as a long argument, can exceed it.
const width = 100

// Text writes the report for a reader at a terminal. It ends with the [Summary], so that this remains on the screen.
func Text(w io.Writer, r *plan.Report) error {
	t := &textWriter{view: view{r}}
	if r.Bill != nil {
		t.writeCosts()
		t.writeNotes()
		for _, action := range t.Actions() {
			t.writeAction(action)
		}
	}
	t.writeSummary()
	return t.flush(w)
}

// Summary writes the total, the notes that change it, and each action with its saving and owners.
func Summary(w io.Writer, r *plan.Report) error {
	t := &textWriter{view: view{r}}
	t.writeSummary()
	return t.flush(w)
}

type textWriter struct {
	view
	out strings.Builder
}

func (t *textWriter) flush(w io.Writer) error {
	_, err := io.WriteString(w, printable(strings.TrimPrefix(t.out.String(), "\n")))
	return err
}

func (t *textWriter) writeSummary() {
	t.heading(fmt.Sprintf("Walbridge report for cluster %s (%s)", t.Cluster, t.Period()))
	if t.Bill == nil {
		t.writeWarnings()
		return
	}
	var directions []string
	for _, row := range t.DirectionRows() {
		directions = append(directions, row.Name+" "+strings.Replace(row.NowText(), "?", "unknown", 1))
	}
	t.paragraph("", fmt.Sprintf("Cross-AZ traffic costs %s a month (%s): %s.", t.Total(), t.Basis(), volume(t.Bill.Total)))
	t.paragraph("  ", strings.Join(directions, ", "))
	t.writeWarnings()

	t.line("")
	if len(t.Bill.Actions) == 0 {
		t.line(t.WithoutActions())
	} else {
		t.line(fmt.Sprintf("These actions save %s a month (%.0f %%):", t.Saving(), t.SavedPercent()))
	}
	// Six actions fill a screen of 24 rows. With up to three, there is room for a second line of owners.
	ownerWidth := width
	if len(t.Bill.Actions) <= 3 {
		ownerWidth += width / 2
	}
	savingWidth := 0
	for _, action := range t.Actions() {
		savingWidth = max(savingWidth, len(action.Saving()))
	}
	for _, action := range t.Actions() {
		prefix := fmt.Sprintf("  %d. %*s  ", action.Number, savingWidth, action.Saving())
		t.paragraph(prefix, action.Title)
		prefix = strings.Repeat(" ", len(prefix)) + "Owners: "
		limit := maxRows
		for limit > 1 && len(action.OwnerLine(limit)) > ownerWidth-len(prefix) {
			limit--
		}
		t.paragraph(prefix, action.OwnerLine(limit))
	}
	if t.Bill.AgentBenefit != nil {
		t.line("")
		t.paragraph("", t.Bill.AgentBenefit.Summary)
	}
}

func (t *textWriter) writeWarnings() {
	for _, note := range t.Warnings() {
		t.paragraph("! ", note.Summary)
	}
}

func (t *textWriter) writeAction(action actionView) {
	t.heading(fmt.Sprintf("%d. %s", action.Number, action.Title))
	t.paragraph("", fmt.Sprintf("Saves %s a month. %s", action.Saving(), action.Shares()))
	if action.IsUpperBound() {
		t.paragraph("- ", action.WhyUpTo())
	}
	for _, caveat := range action.Caveats {
		lines := strings.Split(caveat, "\n")
		t.paragraph("- ", lines[0])
		for _, item := range lines[1:] {
			t.paragraph("    - ", item)
		}
	}
	if action.AlsoAffected() != "" {
		t.paragraph("- ", "It also affects these clients, which need no change: "+action.AlsoAffected()+".")
	}
	t.writeSteps("Steps:", action.Steps)
	t.writeSteps("Undo:", action.Undo)

	if len(action.RelayOptions) == 0 {
		return
	}
	rows := [][]string{{"saving", "added latency", "buckets and latency target"}}
	for _, option := range action.RelayOptions {
		name := fmt.Sprintf("%s, %v", option.Class, option.Target())
		if option.IsRecommended {
			name += " (as in the steps)"
		}
		rows = append(rows, []string{human.Dollars(option.Saved), fmt.Sprintf("%.0f ms", option.AddedMS), name})
	}
	t.line("Other ways to run the relay:")
	t.table(rows)
}

// writeSteps writes blocks that are valid shell scripts. Everything but the commands is a comment. A command that follows a manual
// step starts a new block, because a shell would not wait for that step.
func (t *textWriter) writeSteps(heading string, steps []plan.Step) {
	t.line(heading)
	for i, step := range steps {
		if i > 0 && step.Command != "" && steps[i-1].Command == "" {
			t.line("Only after those steps are done:")
		}
		switch {
		case step.Command != "":
			t.command(step.Command)
		case len(step.Settings) > 0:
			// The settings stay together on one line if they fit, so that they can be copied.
			settings := []string{strings.Join(step.Settings, " ")}
			if len("  #     "+settings[0]) > width {
				settings = step.Settings
			}
			words := append(strings.Fields(step.Prose()), settings...)
			t.fill("  # ", "  #     ", "", words)
		default:
			t.fill("  # ", "  #     ", "", strings.Fields(step.Prose()))
		}
	}
}

func (t *textWriter) writeCosts() {
	t.heading("Costs")
	t.paragraph("", legend)
	for _, table := range t.CostTables() {
		rows := [][]string{{"produce", "replicate", "consume", "now", "after", "GB", table.Noun}}
		for _, row := range table.Rows {
			rows = append(rows, append(row.DirectionTexts(), row.NowText(), row.AfterText(), row.GBText(), row.Name+row.Marks()))
		}
		t.line("")
		t.table(rows)
	}
}

func (t *textWriter) writeNotes() {
	t.heading("Notes and assumptions")
	notes := t.Warnings()
	if t.Bill.AgentBenefit != nil {
		notes = append(notes, plan.Note{Detail: t.Bill.AgentBenefit.Detail})
	}
	notes = slices.DeleteFunc(notes, func(note plan.Note) bool { return note.Detail == "" }) // The summary has all of these.
	for _, note := range append(notes, t.OtherNotes()...) {
		t.paragraph("- ", note.Summary+" "+note.Detail)
		if note.Command != "" {
			t.command(note.Command)
		}
	}
	for _, assumption := range t.Assumptions {
		t.paragraph("- ", assumption)
	}
}

func (t *textWriter) line(text string) { t.out.WriteString(strings.TrimRight(text, " ") + "\n") }

func (t *textWriter) heading(title string) {
	t.line("")
	t.paragraph("", title)
	t.line(strings.Repeat("-", min(width, utf8.RuneCountInString(title))))
}

// command writes an indented shell command in as many lines as it needs.
func (t *textWriter) command(line string) { t.fill("  ", "      ", " \\", shellWords(line)) }

// paragraph writes text in as many lines as it needs. The first line starts with the prefix, and the others are indented as far.
func (t *textWriter) paragraph(prefix, text string) {
	t.fill(prefix, strings.Repeat(" ", len(prefix)), "", strings.Fields(text))
}

// fill writes words, and breaks the lines between them. The first line starts with prefix, and the others start with indent.
// Each line but the last ends with continuation.
func (t *textWriter) fill(prefix, indent, continuation string, words []string) {
	line := prefix
	for i, word := range words {
		switch {
		case i == 0:
			line += word
		case utf8.RuneCountInString(line+" "+word+continuation) > width:
			t.line(line + continuation)
			line = indent + word
		default:
			line += " " + word
		}
	}
	t.line(line)
}

// table writes rows whose cells are aligned to the right. The last cell of a row is its name, which is aligned to the left, so
// that a long name does not push the numbers apart.
func (t *textWriter) table(rows [][]string) {
	const padding = 2
	var aligned strings.Builder
	table := tabwriter.NewWriter(&aligned, 0, 0, padding, ' ', tabwriter.AlignRight)
	for _, row := range rows {
		last := len(row) - 1
		fmt.Fprintf(table, "%s\t  %s\n", strings.Join(row[:last], "\t"), printable(row[last]))
	}
	_ = table.Flush() // Writing to a strings.Builder cannot fail.
	for line := range strings.Lines(aligned.String()) {
		t.line(strings.TrimSuffix(line, "\n"))
	}
}

// shellWords splits a command at the spaces outside of single quotes, where a shell allows a line break. It keeps each flag
// together with its value.
func shellWords(command string) []string {
	var words []string
	isQuoted := false
	for part := range strings.SplitSeq(command, " ") {
		last := len(words) - 1
		isFlagValue := last >= 0 && strings.HasPrefix(words[last], "--") && !strings.HasPrefix(part, "--")
		if isQuoted || isFlagValue {
			words[last] += " " + part
		} else {
			words = append(words, part)
		}
		// An apostrophe within quotes is written as '\'', which does not end them.
		if strings.Count(strings.ReplaceAll(part, `'\''`, ""), "'")%2 == 1 {
			isQuoted = !isQuoted
		}
	}
	return words
}
