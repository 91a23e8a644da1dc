package replay

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"
)

// keepReceipts notes the receipts that are from a replay of the same stored topic into this target, whatever its flags were.
func (t *Target) keepReceipts(receipts map[int32]*receipt) {
	for id, r := range receipts {
		o := t.outputs[id]
		if own := o.selection(); r.Selection.TargetID == own.TargetID && r.Selection.SourceID == own.SourceID {
			o.earlier = r
		}
	}
}

// explainOtherRecords is OtherFlags for a target whose records differ. A replay of one topic reads the receipts only for this.
func (c *Cluster) explainOtherRecords(ctx context.Context, t *Target) error {
	if !t.IsOneOfAll {
		ctx, cancel := context.WithTimeout(ctx, optionalTimeout)
		defer cancel()
		receipts, _ := c.fetchReceipts(ctx, t) // The topic is refused either way.
		t.keepReceipts(receipts)
	}
	return t.OtherFlags()
}

// OtherFlags returns a [Refusal] if a receipt shows that a run with other flags has written a partition, and nil otherwise.
func (t *Target) OtherFlags() error {
	var other *output
	written := map[selection]bool{}
	for _, id := range slices.Sorted(maps.Keys(t.outputs)) {
		if o := t.outputs[id]; o.earlier != nil {
			written[o.earlier.Selection] = true
			if o.earlier.Selection != o.selection() {
				other = cmp.Or(other, o)
			}
		}
	}
	if other == nil {
		return nil
	}
	const startAgain = "delete the topic, and run all shards again with the same flags"
	advice := "If all earlier runs had those flags, repeat them. Otherwise " + startAgain
	switch {
	case len(written) > 1:
		advice = "Its partitions were written with different flags, so " + startAgain
	case other.earlier.IsFinished:
		advice = "Repeat that replay's flags, or " + t.renameAdvice()
	}
	return refusalf("%s-%d was replayed with %s, but this run has %s. %s",
		t.Name, other.id, other.earlier.Selection.flags(), other.selection().flags(), advice)
}

// flags returns the flags that make a selection.
func (s selection) flags() string {
	var flags []string
	addTime := func(flag string, ms int64) {
		if ms != 0 {
			flags = append(flags, flag+"="+time.UnixMilli(ms).UTC().Format(time.RFC3339Nano))
		}
	}
	addTime("--since", s.SinceMs)
	addTime("--until", s.UntilMs)
	if s.IncludesDeleted {
		flags = append(flags, "--include-deleted")
	}
	return cmp.Or(strings.Join(flags, " "), "no --since, --until or --include-deleted")
}
