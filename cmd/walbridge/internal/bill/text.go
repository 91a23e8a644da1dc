package bill

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"strconv"
	"text/tabwriter"

	"golang.org/x/text/language"
	"golang.org/x/text/message"
)

// maxRows limits the topics and the clients in text and HTML output.
const maxRows = 10

// Dollars formats an amount, with cents only if it is below $10.
func Dollars(amount float64) string {
	if amount != 0 && math.Abs(amount) < 10 {
		return fmt.Sprintf("$%.2f", amount)
	}
	return message.NewPrinter(language.English).Sprintf("$%.0f", amount)
}

// topicName and clientName return the names to show. Client ids are untrusted, and may be empty.
func topicName(name string) string { return cmp.Or(name, "(other topics)") }

func clientName(name string) string {
	if name == OtherClients {
		return name
	}
	return strconv.Quote(name)
}

// largest returns the first items with their names to show, followed by the sum of the rest.
func largest(items []Item, name func(string) string) (rows []Item) {
	rest := map[string]Item{}
	for i, item := range items {
		if i < maxRows {
			item.Name = name(item.Name)
			rows = append(rows, item)
			continue
		}
		more := fmt.Sprintf("(%d more)", len(items)-maxRows)
		addItem(rest, more, Produce, Change{After: item.After})
		for direction, dollars := range item.Directions {
			addItem(rest, more, direction, Change{Now: dollars})
		}
	}
	return append(rows, byCost(rest)...)
}

// Text writes the tables and the actions, without the notes.
func (b *Bill) Text(w io.Writer) error {
	fmt.Fprintf(w, "Cross-AZ traffic costs %s a month. The actions below save %s (%.0f %%).\n",
		Dollars(b.Total.Now), Dollars(b.Total.Saved()), b.Total.Percent())
	if b.Avoided[Replicate] > 0 {
		fmt.Fprintf(w, "The relay already avoids %s of traffic. The cost of replication includes an estimate for its buckets.\n",
			Dollars(b.Avoided[Replicate]))
	}
	if b.Avoided[Consume] > 0 {
		fmt.Fprintf(w, "Fetching from followers already avoids %s.\n", Dollars(b.Avoided[Consume]))
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(t, "\nMB/s\tnow\tafter\t  direction\n")
	for _, d := range Directions {
		l := b.Directions[d]
		fmt.Fprintf(t, "%.2f\t%s\t%s\t  %s\n", l.BytesPerSecond/1e6, Dollars(l.Now), Dollars(l.After), d)
	}
	items := func(title string, rows []Item) {
		if len(rows) > 0 {
			fmt.Fprintf(t, "\nproduce\treplicate\tconsume\tnow\tafter\t  %s\n", title)
		}
		for _, i := range rows {
			for _, d := range Directions {
				fmt.Fprintf(t, "%s\t", Dollars(i.Directions[d]))
			}
			fmt.Fprintf(t, "%s\t%s\t  %s\n", Dollars(i.Now), Dollars(i.After), i.Name)
		}
	}
	items("topic", largest(b.Topics, topicName))
	items("client", largest(b.Clients, clientName))
	if err := t.Flush(); err != nil {
		return err
	}
	for i, a := range b.Actions {
		fmt.Fprintf(w, "\n%d. %s. Saves %s a month.\n   %s\n", i+1, a.Title, Dollars(a.Saved), a.Caveat)
		for _, step := range a.Steps {
			fmt.Fprintf(w, "     %v\n", step)
		}
	}
	_, err := fmt.Fprintln(w)
	return err
}
