package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/walbridge/walbridge/internal/human"
)

// Coverage states which part of the cluster a report is based on.
type Coverage struct {
	// Partial reports whether there are any Gaps.
	Partial bool `json:"partial"`
	// Gaps has a description of each part of the cluster that could not be measured, with the cause.
	Gaps []string `json:"gaps,omitempty"`
	// BrokerCount is the number of all brokers, including those that are offline.
	BrokerCount int `json:"broker_count"`
	// MeasuredBrokers is the number of brokers with complete data. It is 0 if the cluster needed no measurement.
	MeasuredBrokers int `json:"measured_broker_count"`
	// TopicCount is the number of all topics, including idle and internal topics, and those that the user may not describe.
	TopicCount int `json:"topic_count"`
	// MeasuredTopics is the number of topics with complete data. It is 0 if the cluster needed no measurement.
	MeasuredTopics int `json:"measured_topic_count"`
	// AreConsumersUnknown is set if no consumer group could be read, although the estimate for some broker depends on them.
	AreConsumersUnknown bool `json:"consumers_unknown,omitempty"`
	// Notes list the assumptions that the estimate had to make for this cluster. They have no final period.
	Notes []string `json:"estimate_notes,omitempty"`
}

// NewCoverage returns the coverage of a measurement. The brokers must have HasAgent set.
func NewCoverage(cluster Cluster, load Load) Coverage {
	var coverage Coverage
	coverage.countBrokers(cluster, load)
	coverage.countTopics(cluster, load)
	coverage.checkEstimate(cluster, load.groups)
	return coverage
}

// UnmeasuredCoverage returns the coverage of a cluster that needs no measurement, for example because it has only one zone.
// Its offline brokers are gaps, because they may be in other zones.
func UnmeasuredCoverage(cluster Cluster) Coverage {
	coverage := Coverage{BrokerCount: len(cluster.Brokers) + len(cluster.Offline), TopicCount: len(cluster.Routing)}
	coverage.addOfflineGaps(cluster.Offline)
	return coverage
}

// countBrokers sets the numbers of brokers, and adds a gap for each broker that was not fully measured.
func (c *Coverage) countBrokers(cluster Cluster, load Load) {
	offline := slices.Clone(cluster.Offline)
	for _, flow := range load.Flows {
		offline = append(offline, cluster.UnknownBrokers(flow.Replicas)...)
	}
	offline = sortedSet(offline)
	c.addOfflineGaps(offline)

	c.BrokerCount = len(cluster.Brokers) + len(offline)
	c.MeasuredBrokers = len(cluster.Brokers)
	for _, id := range slices.Sorted(maps.Keys(load.FailedBrokers)) {
		broker, wasOnlineAtStart := cluster.Brokers[id]
		if wasOnlineAtStart {
			c.MeasuredBrokers--
			c.addGap("broker %d (%s) did not return its log sizes and offsets: %v", id, broker.Host, load.FailedBrokers[id])
		}
	}
}

// countTopics sets the numbers of topics, and adds a gap for each reason why topics were not fully measured.
func (c *Coverage) countTopics(cluster Cluster, load Load) {
	topics := slices.Concat(load.Incomplete, load.Hidden)
	for _, flow := range load.Flows {
		topics = append(topics, flow.Topic)
	}
	c.TopicCount = len(sortedSet(topics))
	c.MeasuredTopics = c.TopicCount - len(load.Incomplete) - len(load.Hidden)

	if len(load.Incomplete) > 0 {
		c.addGap("these topics have partitions whose leader was missing or did not respond: %s", human.List(load.Incomplete))
	}
	if len(load.Hidden) > 0 {
		c.addGap("%s", hiddenTopicsGap(load.Hidden))
	}
	if len(cluster.DeniedConfigs) > 0 {
		c.addGap("the settings of these topics are unknown, because the user lacks the DescribeConfigs permission: %s",
			human.List(cluster.DeniedConfigs))
	}
}

func hiddenTopicsGap(topics []string) string {
	return "these topics are left out, because the user lacks the Describe permission: " + human.List(topics)
}

// checkEstimate adds the gaps and the notes that affect only the brokers without an agent.
func (c *Coverage) checkEstimate(cluster Cluster, groups groupCoverage) {
	// selectors has the selectors of those brokers.
	selectors := map[Selector]bool{}
	for _, broker := range cluster.Brokers {
		if !broker.HasAgent {
			selectors[broker.Selector] = true
		}
	}
	if len(selectors) == 0 {
		return
	}
	for _, gap := range groups.gaps() {
		c.addGap("%s", gap)
		c.AreConsumersUnknown = groups.readable == 0
	}
	if selectors[SelectorUnknown] && groups.readable > 0 {
		c.Notes = append(c.Notes, "consumers with a client.rack are assumed to fetch from that rack, because "+selectorClassKey+
			" could not be read. Grant DescribeConfigs on the cluster")
	}
}

func (c *Coverage) addOfflineGaps(brokers []int32) {
	for _, id := range brokers {
		c.addGap("broker %d has replicas but was offline at the start, so its rack and traffic are unknown", id)
	}
}

func (c *Coverage) addGap(format string, args ...any) {
	c.Partial = true
	c.Gaps = append(c.Gaps, fmt.Sprintf(format, args...))
}

// Err returns an error that lists the gaps, or nil if there are none.
func (c Coverage) Err() error {
	if !c.Partial {
		return nil
	}
	return fmt.Errorf("the report is partial: %s", strings.Join(c.Gaps, "; "))
}
