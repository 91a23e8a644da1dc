package gc

import (
	"slices"

	"github.com/walbridge/walbridge/server/format/frame"
)

// Retained is the data that should be in every zonal bucket. Package repair copies it to the buckets that lack it.
type Retained struct {
	// Windows lists the directories of the backup that are closed to writes.
	Windows []string
	// Markers lists the directories of fence markers and pins.
	Markers []string
	// Unreachable reports which buckets could not be listed. It is indexed like Options.Zones.
	Unreachable []bool
}

// retained returns the data that a pass has listed in the zonal buckets.
func (c *Collector) retained(p *pass) Retained {
	var retained Retained
	for _, b := range c.buckets.tier(false) {
		retained.Unreachable = append(retained.Unreachable, p.listing.errs[b] != nil)
	}
	for _, broker := range slices.Backward(p.listing.brokers) { // Repair begins at the end, with the daemon's own broker.
		if !broker.isSkipped {
			retained.Markers = append(retained.Markers, frame.Dir(c.opts.ClusterID, broker.id)+"/epochs")
		}
		for _, id := range broker.zonal {
			if w := c.table.windows[id]; w != nil && w.isClosed(p.now) {
				retained.Windows = append(retained.Windows, id.Dir(c.opts.ClusterID))
			}
		}
	}
	if p.listing.isLowestBroker { // This directory belongs to no broker, so one daemon is responsible for it.
		retained.Markers = append(retained.Markers, c.opts.ClusterID+"/pins")
	}
	return retained
}
