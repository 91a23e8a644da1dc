package gc

import "time"

// NewScaled returns a Collector whose long periods are in proportion to a day of the given length. It merges the windows below
// mergeBelowBytes.
func NewScaled(opts Options, day time.Duration, mergeBelowBytes int64) *Collector {
	p := newPolicy(opts, day)
	p.mergeBelowBytes = mergeBelowBytes
	return newCollector(opts, p)
}
