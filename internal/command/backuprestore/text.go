package backuprestore

import (
	"fmt"
	"io"
	"strings"

	"github.com/walbridge/walbridge/internal/console"
)

// WriteText writes the corrupt objects and, unless the job failed, the partitions with any data loss.
func (r *Report) WriteText(w io.Writer) error {
	for _, p := range r.Problems {
		fmt.Fprintf(w, "CORRUPT: %s: %s\n", p.Object, p.Error)
	}
	if r.Error != "" {
		return nil
	}
	if r.Skipped != "" {
		_, err := fmt.Fprintf(w, "Nothing to restore: %s.\n", r.Skipped)
		return err
	}
	t := console.Table{Header: "DIRECTORY\tOFFSETS\tSIZE"}
	var notes strings.Builder
	var total int64
	for _, p := range r.Partitions {
		total += p.Bytes
		offsets := fmt.Sprintf("%d to %d", p.First, p.Next-1)
		if p.Next <= p.First {
			offsets = "none"
		}
		t.Add(p.Dir, offsets, console.FormatBytes(p.Bytes))
		for _, m := range p.Missing {
			fmt.Fprintf(&notes, "DATA LOSS: %s: offsets %d to %d are missing: %s\n", p.Dir, m.First, m.Last, m.Reason)
		}
		for _, s := range p.Superseded {
			fmt.Fprintf(&notes, "WARNING: %s: the records at offsets %d to %d are superseded; to use them, pass "+
				"--leader-epoch %s-%d=%d\n", p.Dir, s.First, s.Last, p.Topic, p.Partition, s.LeaderEpoch)
		}
		for _, offset := range p.OpenTransactions {
			fmt.Fprintf(&notes, "WARNING: %s: the transaction at offset %d has no end marker\n", p.Dir, offset)
		}
	}
	for _, loss := range r.Losses {
		fmt.Fprintf(&notes, "POSSIBLE DATA LOSS: %s: %s\n", loss.Partition, loss.Reason)
	}
	verb := "written"
	if r.DryRun {
		verb = "would be written"
	}
	t.Footer = notes.String() + fmt.Sprintf("%d partitions (%s) %s", len(r.Partitions), console.FormatBytes(total), verb)
	return t.Print(w)
}
