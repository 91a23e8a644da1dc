package cleanup

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/daemonconfig"
	"github.com/walbridge/walbridge/server/backup/gc"
	"github.com/walbridge/walbridge/server/config"
)

// activeWindow is how long after its last write a broker's daemon is assumed to be running.
const activeWindow = 10 * time.Minute

// Purge selects objects of one broker, in all buckets and the archive.
type Purge struct {
	Broker int32
	// Before limits the purge to older data. If it is zero, the broker's daemon must have stopped.
	Before time.Time
	// Delete is false if the objects are only listed.
	Delete bool
	// JSON selects one line of JSON for each group of objects, instead of a table.
	JSON bool
}

// Run lists the objects on w, and then deletes them if p.Delete is set.
func (p Purge) Run(ctx context.Context, c *config.Config, w io.Writer) error {
	zones := daemonconfig.OpenZones(ctx, c.Buckets())
	for _, z := range zones {
		defer z.Bucket.Close()
	}
	plan, err := gc.PlanPurge(ctx, gc.Options{ClusterID: c.ClusterID, BrokerID: p.Broker, Quorum: c.Quorum, Zones: zones}, p.cutoff(c))
	if err != nil {
		return err
	}
	if err := p.print(w, plan.Usage); err != nil {
		return err
	}
	if p.isBlockedByDaemon(plan.Usage) {
		return fmt.Errorf("broker %d wrote objects within the last %v: stop its daemon first", p.Broker, activeWindow)
	}
	if len(plan.Usage) == 0 || !p.Delete {
		return nil
	}
	return plan.Delete(ctx)
}

// cutoff returns the creation time before which objects are deleted.
func (p Purge) cutoff(c *config.Config) time.Time {
	if !p.Before.IsZero() {
		// An object can receive data for some time after its creation. Data that is newer than p.Before must remain.
		return p.Before.Add(-c.MaxObjectOpenTime())
	}
	return time.Now().AddDate(1, 0, 0) // This selects all objects, even if the broker's clock was ahead.
}

// isBlockedByDaemon reports whether the command would delete all objects of a broker whose daemon seems to be running.
func (p Purge) isBlockedByDaemon(stored []gc.Usage) bool {
	isRecent := func(usage gc.Usage) bool { return time.Since(usage.Last) < activeWindow }
	return p.Before.IsZero() && slices.ContainsFunc(stored, isRecent)
}

func (p Purge) print(w io.Writer, stored []gc.Usage) error {
	if p.JSON {
		for _, usage := range stored {
			if err := console.PrintJSON(w, usage); err != nil {
				return err
			}
		}
		return nil
	}
	t := console.Table{Header: "INCARNATION\tFIRST WINDOW\tLAST WINDOW\tOBJECTS\tSIZE\tCONTENTS"}
	for _, usage := range stored {
		var contents string
		switch usage.Kind {
		case "replicated":
			contents = "replicated partitions"
		case "relayed":
			contents = "relayed batches"
		default:
			contents = "RF=1 data: may be the only copy"
			t.Footer = "WARNING: purging RF=1 data can cause permanent data loss.\n"
		}
		t.Add(usage.Incarnation, usage.First.Format(windowLayout), usage.Last.Format(windowLayout),
			usage.Objects, console.FormatBytes(usage.Bytes), contents)
	}
	switch {
	case len(stored) == 0:
		t.Footer += fmt.Sprintf("No objects found for broker %d.", p.Broker)
	case p.isBlockedByDaemon(stored):
		t.Footer += "No objects were deleted."
	case p.Delete:
		t.Footer += fmt.Sprintf("Deleting these objects of broker %d.", p.Broker)
	default:
		t.Footer += "No objects were deleted. Run again with --yes to delete them."
	}
	return t.Print(w)
}
