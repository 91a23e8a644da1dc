package status

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/walbridge/walbridge/internal/shell"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
)

// selectorReasons describes why a consumer reads from a leader.
var selectorReasons = map[walbridgev1.SelectorReason]string{
	walbridgev1.SelectorReason_SELECTOR_REASON_BEHIND:                    "sent back: the follower fell behind its leader",
	walbridgev1.SelectorReason_SELECTOR_REASON_NOT_IN_ISR:                "sent back: the follower left the ISR",
	walbridgev1.SelectorReason_SELECTOR_REASON_OFFSET_OUT_OF_RANGE:       "sent back: the follower lacks the offset",
	walbridgev1.SelectorReason_SELECTOR_REASON_REASSIGNED:                "sent back: the replica was reassigned",
	walbridgev1.SelectorReason_SELECTOR_REASON_OTHER_ZONE:                "sent back: the follower is in another zone",
	walbridgev1.SelectorReason_SELECTOR_REASON_EXCLUDED:                  "sent back: the topic or client is not selected",
	walbridgev1.SelectorReason_SELECTOR_REASON_DISABLED:                  "sent back: the selector is disabled",
	walbridgev1.SelectorReason_SELECTOR_REASON_IGNORES_REDIRECTS:         "ignores redirects, or cannot reach the follower",
	walbridgev1.SelectorReason_SELECTOR_REASON_UNKNOWN_LIBRARY:           "not redirected: the library is not known to be safe",
	walbridgev1.SelectorReason_SELECTOR_REASON_COMPACTED:                 "left to Kafka: the topic is compacted",
	walbridgev1.SelectorReason_SELECTOR_REASON_FOLLOWER_WITHOUT_SELECTOR: "not redirected: the follower does not run the selector",
	walbridgev1.SelectorReason_SELECTOR_REASON_NO_REPLICA_IN_ZONE:        "not redirected: no replica in its zone can serve it",
}

// selectorRemedies has the advice for the reasons that a setting can remove.
var selectorRemedies = map[walbridgev1.SelectorReason]string{
	walbridgev1.SelectorReason_SELECTOR_REASON_UNKNOWN_LIBRARY:           `see "Client libraries" in docs/guides/selector.md`,
	walbridgev1.SelectorReason_SELECTOR_REASON_FOLLOWER_WITHOUT_SELECTOR: "load the agent and enable the selector on all brokers",
	walbridgev1.SelectorReason_SELECTOR_REASON_NO_REPLICA_IN_ZONE:        `see "No replica in the zone" in docs/guides/selector.md`,
}

// selectorStatuses returns the status of each broker's replica selector, by broker id.
func selectorStatuses(reports map[int32]health.Report) map[int32]*walbridgev1.SelectorStatus {
	statuses := map[int32]*walbridgev1.SelectorStatus{}
	for id, report := range reports {
		if report.Selector != nil {
			statuses[id] = report.Selector
		}
	}
	return statuses
}

// addSelectorEvents adds the consumers that were recently sent back to a leader or stay there, the latest first.
func (v *statusView) addSelectorEvents(statuses map[int32]*walbridgev1.SelectorStatus) {
	type brokerEvent struct {
		broker int32
		*walbridgev1.SelectorEvent
	}
	var events []brokerEvent
	for _, id := range slices.Sorted(maps.Keys(statuses)) {
		for _, event := range statuses[id].GetEvents() {
			events = append(events, brokerEvent{id, event})
		}
	}
	slices.SortStableFunc(events, func(a, b brokerEvent) int { return cmp.Compare(a.GetSecondsAgo(), b.GetSecondsAgo()) })

	// No row begins with a name, which would be a command if the row were pasted along with its remedy.
	t := v.addTable("WHEN\tCONSUMER\tLIBRARY\tZONE\tTOPIC\tBROKER\tREASON", maxListed)
	for _, event := range events {
		library := event.GetSoftware()
		if library == "unknown unknown" { // Kafka's placeholders for the name and the version of a client's software.
			library = "unknown"
		}
		age := time.Duration(event.GetSecondsAgo()) * time.Second
		reason := cmp.Or(selectorReasons[event.GetReason()], event.GetReason().String())
		t.Add(age.String()+" ago", shell.Name(event.GetClientId()), library, shell.Name(event.GetZone()), event.GetTopic(), event.broker, reason)
		v.addRemedyOnce(t, reason, selectorRemedies[event.GetReason()])
	}
}
