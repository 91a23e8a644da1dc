package recovery

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/server/backup/restore"
)

// WriteText writes the corrupt objects and, unless the job failed, the partitions with any data loss.
func (r *Report) WriteText(w io.Writer) error {
	for _, p := range r.Problems {
		fmt.Fprintf(w, "CORRUPT: %s: %s\n", p.Object, p.Error)
	}
	if r.Error != "" {
		return nil
	}
	if r.Replay != nil {
		return r.writeReplay(w)
	}
	if r.Skipped != "" {
		_, err := fmt.Fprintf(w, "%sNothing to restore: %s.\n", r.notes(), r.Skipped)
		return err
	}
	t := console.Table{Header: "DIRECTORY\tOFFSETS\tSIZE"}
	var total int64
	for _, p := range r.Partitions {
		total += p.Bytes
		t.Add(p.Dir, formatOffsets(p), console.FormatBytes(p.Bytes))
	}
	verb := "written"
	if r.DryRun {
		verb = "would be written"
	}
	t.Footer = r.notes() + fmt.Sprintf("%d partitions (%s) %s", len(r.Partitions), console.FormatBytes(total), verb)
	return t.Print(w)
}

func formatOffsets(p restore.Result) string {
	if p.Next <= p.First {
		return "none"
	}
	return fmt.Sprintf("%d to %d", p.First, p.Next-1)
}

// notes returns the losses and the warnings, one per line.
func (r *Report) notes() string {
	var notes strings.Builder
	for _, p := range r.Partitions {
		for _, m := range p.Missing {
			fmt.Fprintf(&notes, "DATA LOSS: %s: offsets %d to %d are missing: %s\n", p.Dir, m.First, m.Last, m.Reason)
		}
		for _, s := range p.Superseded {
			fmt.Fprintf(&notes, "WARNING: %s: the records at offsets %d to %d are superseded; export and replay return them with "+
				"--leader-epoch %s-%d=%d\n", p.Dir, s.First, s.Last, p.Topic, p.Partition, s.LeaderEpoch)
		}
		for _, offset := range p.OpenTransactions {
			fmt.Fprintf(&notes, "WARNING: %s: the transaction at offset %d has no end marker\n", p.Dir, offset)
		}
	}
	for _, loss := range r.Losses {
		fmt.Fprintf(&notes, "POSSIBLE DATA LOSS: %s: %s\n", loss.Partition, loss.Reason)
	}
	for _, warning := range r.Warnings {
		fmt.Fprintf(&notes, "WARNING: %s\n", warning)
	}
	if r.Accepted {
		fmt.Fprintf(&notes, "The loss is accepted. If the buckets have records that the logs lack, %s returns them.\n", ReplayCommand)
	}
	if !r.EvidenceTime.IsZero() {
		fmt.Fprintf(&notes, "The broker last reported its offsets at %s, %v ago. If the buckets lack records that it has "+
			"acknowledged since then, this restore cannot notice it.\n", r.EvidenceTime.UTC().Format(time.RFC3339), time.Since(r.EvidenceTime).Round(time.Second))
	}
	return notes.String()
}
