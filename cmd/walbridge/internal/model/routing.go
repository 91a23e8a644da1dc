package model

import (
	"fmt"

	"github.com/walbridge/walbridge/internal/topiclist"
)

// The broker properties that the agents report.
const (
	RelayKey    = "remote.log.wal.storage.system.enable"
	TopicsKey   = "walbridge.relay.topics"
	SelectorKey = "walbridge.selector.enable"
	FetchersKey = "num.replica.fetchers"
)

// Routing is the rule that selects a topic's route.
type Routing string

const (
	RoutingUnselected Routing = "unselected" // no setting selects it
	RoutingEnabled    Routing = "enabled"    // remote.wal.storage.enable=true
	RoutingDisabled   Routing = "disabled"   // remote.wal.storage.enable=false
	RoutingListed     Routing = "listed"     // matches walbridge.relay.topics
	RoutingInternal   Routing = "internal"   // always direct
	RoutingUnknown    Routing = "unknown"    // the setting is unreadable
)

// IsDirect reports whether walbridge.relay.topics cannot select the topic.
func (r Routing) IsDirect() bool { return r == RoutingDisabled || r == RoutingInternal }

// IsSelected reports whether the topic is relayed while the relay is enabled.
func (r Routing) IsSelected() bool { return r == RoutingEnabled || r == RoutingListed }

// ApplyTopicList applies walbridge.relay.topics to the topics without a setting of their own. If the brokers' lists differ
// or the list cannot be evaluated, it returns an error and changes nothing.
func (c *Cluster) ApplyTopicList(list string, isUniform bool) error {
	if !isUniform {
		return fmt.Errorf("%s differs between the brokers", TopicsKey)
	}
	listed, err := topiclist.Compile(list)
	if err != nil {
		return fmt.Errorf("%s is not in RE2 syntax: %w", TopicsKey, err)
	}
	for topic, routing := range c.Routing {
		if routing == RoutingUnselected && listed.MatchString(topic) {
			c.Routing[topic] = RoutingListed
		}
	}
	return nil
}
