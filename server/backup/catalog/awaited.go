package catalog

import (
	"cmp"
	"slices"
	"time"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// A topic is awaited while a broker selects it, but none of its leaders has stored that. Without the other brokers' word, nothing would
// show a new topic whose leaders have no running daemon.

// AwaitedBy returns the topics that were awaited when a broker stored its pins.
func (p *Pins) AwaitedBy(broker int32) []*framev1.Pin { return p.sets[broker].GetAwaitedTopics() }

// LastReport returns the time of the newest report of any broker, or the zero time if there is none.
func (p *Pins) LastReport() time.Time {
	var last int64
	for _, set := range p.sets {
		last = max(last, set.GetReportedAtMs())
	}
	return timeOf(last)
}

// awaitedOf returns those of a report's selected topics that are awaited. Each gets a time before its selection.
func (p *Pins) awaitedOf(report *framev1.PinSet) (awaited []*framev1.Pin) {
	isPinned := map[TopicID]bool{}
	for _, pin := range slices.AppendSeq(slices.Clone(report.GetPartitions()), p.All()) {
		if IsSelected(pin) {
			isPinned[TopicID(pin.GetTopicId())] = true
		}
	}
	since := map[TopicID]int64{}
	for broker := range p.sets {
		for _, topic := range p.AwaitedBy(broker) {
			id := TopicID(topic.GetTopicId())
			if since[id] == 0 || topic.GetReportedAtMs() < since[id] {
				since[id] = topic.GetReportedAtMs()
			}
		}
	}
	lastReport := report.GetReportedAtMs()
	if stored := p.LastReport(); !stored.IsZero() {
		lastReport = min(lastReport, stored.UnixMilli())
	}
	for _, topic := range report.GetAwaitedTopics() {
		if id := TopicID(topic.GetTopicId()); !isPinned[id] {
			awaited = append(awaited, &framev1.Pin{
				TopicId: id[:], Topic: topic.GetTopic(), PartitionCount: topic.GetPartitionCount(), ReportedAtMs: cmp.Or(since[id], lastReport),
			})
		}
	}
	return awaited
}
