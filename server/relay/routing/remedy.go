package routing

import (
	"strings"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// Remedy returns how an operator can have a direct topic with the given rule relayed. It is empty for a relayed topic.
func (r Route) Remedy(rule walbridgev1.TopicRule) string {
	const selectTopic = "add the topic to walbridge.topics.include"
	// The advice for a producer follows its client id, which may contain anything.
	_, advice, _ := strings.Cut(r.Reason[strings.LastIndex(r.Reason, `"`)+1:], "; ")
	switch {
	case r.Relayed:
		return ""
	case rule == walbridgev1.TopicRule_TOPIC_RULE_INTERNAL:
		return "none: internal topics are always direct"
	case rule == walbridgev1.TopicRule_TOPIC_RULE_TOPIC_DISABLED:
		return "delete the topic configuration remote.wal.storage.enable"
	case rule == walbridgev1.TopicRule_TOPIC_RULE_EXCLUDED:
		return "remove the topic from walbridge.topics.exclude"
	case advice != "":
		return advice
	case strings.HasPrefix(r.Reason, "low volume: this broker"):
		return "raise relay.latency_target, which lowers a broker's minimum rate, or " + selectTopic
	case strings.HasPrefix(r.Reason, "object storage costs more"):
		return "check relay.prices, or use a cheaper bucket"
	}
	return "if its clients tolerate the added latency, " + selectTopic
}
