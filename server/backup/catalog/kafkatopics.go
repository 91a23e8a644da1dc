package catalog

// IsKafkaTopic reports whether a topic is one of Kafka's own, which have no backup. The agent has the same names in KafkaTopics.
func IsKafkaTopic(name string) bool {
	switch name {
	case "__cluster_metadata", OffsetsTopic, "__remote_log_metadata", "__share_group_state", "__transaction_state":
		return true
	default:
		return false
	}
}
