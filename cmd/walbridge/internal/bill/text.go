package bill

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"text/tabwriter"

	"golang.org/x/text/language"
	"golang.org/x/text/message"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/ledger"
)

// maxRows limits the topics and the applications in text and HTML output.
const maxRows = 10

// Dollars formats an amount, with cents only if it is below $10.
func Dollars(amount float64) string {
	if amount != 0 && math.Abs(amount) < 10 {
		return fmt.Sprintf("$%.2f", amount)
	}
	return message.NewPrinter(language.English).Sprintf("$%.0f", amount)
}

// IsUpperBound reports whether the saving of any action is an upper bound.
func (b *Bill) IsUpperBound() bool {
	return slices.ContainsFunc(b.Actions, func(a Action) bool { return a.IsUpperBound })
}

// upTo returns the words that precede a saving.
func upTo(isUpperBound bool) string {
	if isUpperBound {
		return "up to "
	}
	return ""
}

// row is a line of a table.
type row struct {
	Name string
	Costs
}

func (b *Bill) topicRows() (rows []row) {
	for _, t := range b.Topics {
		rows = append(rows, row{cmp.Or(t.Name, "(other topics)"), t.Costs})
	}
	return largest(rows)
}

func (b *Bill) applicationRows() (rows []row) {
	for _, a := range b.Applications {
		rows = append(rows, row{a.String(), a.Costs})
	}
	return largest(rows)
}

// largest returns the first rows that cost something, followed by the sum of the rest.
func largest(rows []row) []row {
	rows = slices.DeleteFunc(rows, func(r row) bool { return r.Now == 0 && r.After == 0 })
	if len(rows) <= maxRows {
		return rows
	}
	rest := row{Name: fmt.Sprintf("(%d more)", len(rows)-maxRows), Costs: newCosts(nil, nil)}
	for _, r := range rows[maxRows:] {
		rest.Now += r.Now
		rest.After += r.After
		for direction, dollars := range r.Directions {
			rest.Directions[direction] += dollars
		}
	}
	return append(rows[:maxRows], rest)
}

// Text writes the tables and the actions, without the notes.
func (b *Bill) Text(w io.Writer) error {
	fmt.Fprintf(w, "Cross-AZ traffic costs %s a month. The actions below save %s%s (%.0f %%).\n",
		Dollars(b.Total.Now), upTo(b.IsUpperBound()), Dollars(b.Total.Saved()), b.Total.Percent())
	if b.Doubtful.Now > 0 {
		fmt.Fprintf(w, "Clients whose zone is doubtful likely cost another %s.\n", Dollars(b.Doubtful.Now))
	}
	if b.Avoided[ledger.Replicate] > 0 {
		fmt.Fprintf(w, "The relay already avoids %s of traffic. The cost of replication includes an estimate for its buckets.\n",
			Dollars(b.Avoided[ledger.Replicate]))
	}
	if b.Avoided[ledger.Consume] > 0 {
		fmt.Fprintf(w, "Fetching from followers already avoids %s.\n", Dollars(b.Avoided[ledger.Consume]))
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(t, "\nMB/s\tnow\tafter\t  direction\n")
	for _, d := range ledger.Directions {
		l := b.Directions[d]
		fmt.Fprintf(t, "%.2f\t%s\t%s\t  %s\n", l.BytesPerSecond/1e6, Dollars(l.Now), Dollars(l.After), d)
	}
	items := func(title string, rows []row) {
		if len(rows) > 0 {
			fmt.Fprintf(t, "\nproduce\treplicate\tconsume\tnow\tafter\t  %s\n", title)
		}
		for _, i := range rows {
			for _, d := range ledger.Directions {
				fmt.Fprintf(t, "%s\t", Dollars(i.Directions[d]))
			}
			fmt.Fprintf(t, "%s\t%s\t  %s\n", Dollars(i.Now), Dollars(i.After), i.Name)
		}
	}
	items("topic", b.topicRows())
	items("application", b.applicationRows())
	if err := t.Flush(); err != nil {
		return err
	}
	for i, a := range b.Actions {
		fmt.Fprintf(w, "\n%d. %s. Saves %s%s a month.\n   %s\n", i+1, a.Title, upTo(a.IsUpperBound), Dollars(a.Saved), a.Caveat)
		printList(w, "Affects", a.Affected)
		printList(w, "Steps", a.Steps)
		printList(w, "Undo", a.Undo)
	}
	_, err := fmt.Fprintln(w)
	return err
}

func printList[T fmt.Stringer](w io.Writer, title string, items []T) {
	if len(items) > 0 {
		fmt.Fprintf(w, "   %s:\n", title)
	}
	for _, item := range items {
		fmt.Fprintf(w, "     %v\n", item)
	}
}
