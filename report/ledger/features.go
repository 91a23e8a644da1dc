package ledger

import "github.com/walbridge/walbridge/internal/feature"

// DisabledReasons returns why a feature cannot run, by broker id. It has only the brokers on which the feature cannot run,
// usually because of their Kafka version.
func (m *Meter) DisabledReasons(name feature.Name) map[int32]string {
	reasons := map[int32]string{}
	for id, broker := range m.brokers {
		reason := feature.List(broker.lastAccount.GetFeatures()).Get(name).GetReason()
		if reason != "" {
			reasons[id] = reason
		}
	}
	return reasons
}
