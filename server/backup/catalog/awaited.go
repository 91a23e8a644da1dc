package catalog

import (
	"cmp"
	"time"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// StaleAge is how much older than the time in question a pin or a snapshot may be. A running broker stores both once a minute.
const StaleAge = 2 * time.Minute

// LastReport returns the time of the newest report of any broker, or the zero time if there is none.
func (p *Pins) LastReport() time.Time {
	var last int64
	for _, set := range p.sets {
		last = max(last, set.GetReportedAtMs())
	}
	return timeOf(last)
}

// Awaited returns the existing topics that a report, which is not stale, lists as awaited. Each has its earliest time and its most partitions.
//
// A topic is awaited while a broker selects it, but some partition's leader has not stored that. Without the other brokers' word, nothing
// would show a new topic whose leaders have no running daemon.
func (p *Pins) Awaited() map[TopicID]*framev1.Pin {
	awaited, last := map[TopicID]*framev1.Pin{}, p.LastReport()
	for broker, set := range p.sets {
		if last.Sub(p.ReportedAt(broker)) > StaleAge {
			continue
		}
		for _, topic := range set.GetAwaitedTopics() {
			if id := TopicID(topic.GetTopicId()); !p.deleted[id] {
				other := cmp.Or(awaited[id], topic)
				awaited[id] = &framev1.Pin{
					TopicId: id[:], Topic: topic.GetTopic(), PartitionCount: max(topic.GetPartitionCount(), other.GetPartitionCount()),
					ReportedAtMs: min(topic.GetReportedAtMs(), other.GetReportedAtMs()),
				}
			}
		}
	}
	return awaited
}

// awaitedOf returns those of a report's selected topics that are awaited. Each gets a time at which it was not awaited yet.
func (p *Pins) awaitedOf(report *framev1.PinSet) (awaited []*framev1.Pin) {
	isSelected := map[partitionKey]bool{}
	for _, pin := range report.GetPartitions() {
		isSelected[keyOfPin(pin)] = IsSelected(pin)
	}
	earlier, lastReport := p.Awaited(), report.GetReportedAtMs()
	if stored := p.LastReport(); !stored.IsZero() {
		lastReport = min(lastReport, stored.UnixMilli())
	}
	for _, topic := range report.GetAwaitedTopics() {
		first := partitionKey{topic: TopicID(topic.GetTopicId())}
		for isSelected[first] || p.latest.at(first).isSelected {
			first.id++
		}
		if first.id < topic.GetPartitionCount() {
			awaited = append(awaited, &framev1.Pin{
				TopicId: topic.GetTopicId(), Topic: topic.GetTopic(), PartitionCount: topic.GetPartitionCount(),
				ReportedAtMs: cmp.Or(earlier[first.topic].GetReportedAtMs(), lastReport),
			})
		}
	}
	return awaited
}
