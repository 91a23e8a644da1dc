package catalog

import (
	"slices"
	"time"
)

// RetainsSince returns the time of the oldest latest or earlier pins of some brokers. GC retains the records that Kafka has deleted since
// then. The result is the zero time if none of those brokers has earlier pins.
func (h *PinHistory) RetainsSince(brokers []int32) time.Time {
	var times []time.Time
	hasEarlier := false
	for _, broker := range brokers {
		times = append(times, h.Latest.ReportedAt(broker), h.earlier.ReportedAt(broker))
		hasEarlier = hasEarlier || !h.earlier.ReportedAt(broker).IsZero()
	}
	if !hasEarlier {
		return time.Time{}
	}
	return slices.MinFunc(slices.DeleteFunc(times, time.Time.IsZero), time.Time.Compare)
}
