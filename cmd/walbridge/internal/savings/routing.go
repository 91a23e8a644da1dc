package savings

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/bill"
	"github.com/walbridge/walbridge/internal/topiclist"
)

// routingConfig is the topic configuration of KIP-1176.
const routingConfig = "remote.wal.storage.enable"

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

// isDirect reports whether walbridge.relay.topics cannot select the topic.
func (r Routing) isDirect() bool { return r == RoutingDisabled || r == RoutingInternal }

func (r Routing) isSelected() bool { return r == RoutingEnabled || r == RoutingListed }

// ApplyTopicList applies walbridge.relay.topics to the topics without a setting of their own. The arguments are the
// results of [bill.Meter.Setting]. If the list cannot be evaluated, it returns an error and changes nothing.
func (c *Cluster) ApplyTopicList(list string, isUniform bool) error {
	if !isUniform {
		return fmt.Errorf("%s differs between the brokers", bill.TopicsKey)
	}
	listed, err := topiclist.Compile(list)
	if err != nil {
		return fmt.Errorf("%s is not in RE2 syntax: %w", bill.TopicsKey, err)
	}
	for topic, routing := range c.Routing {
		if routing == RoutingUnselected && listed.MatchString(topic) {
			c.Routing[topic] = RoutingListed
		}
	}
	return nil
}

// describeRouting sets Routing and DeniedConfigs. It does not use kadm, which discards the rest of a response after the
// first authorization failure.
func (c *Cluster) describeRouting(ctx context.Context, client *kgo.Client, topics kadm.TopicDetails) error {
	c.Routing = map[string]Routing{}
	request := kmsg.NewPtrDescribeConfigsRequest()
	for name, t := range topics {
		if t.IsInternal || strings.HasPrefix(name, "__") { // Kafka does not flag __remote_log_metadata as internal.
			c.Routing[name] = RoutingInternal
			continue
		}
		request.Resources = append(request.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name, ConfigNames: []string{routingConfig},
		})
	}
	if len(request.Resources) == 0 {
		return nil
	}
	response, err := requestAny(ctx, client, func() kmsg.Request { return new(*request) })
	if err != nil {
		return fmt.Errorf("describe topic configurations: %w", err)
	}
	for _, topic := range response.(*kmsg.DescribeConfigsResponse).Resources {
		c.Routing[topic.ResourceName] = parseRouting(topic)
		if topic.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			c.DeniedConfigs = append(c.DeniedConfigs, topic.ResourceName)
		}
	}
	slices.Sort(c.DeniedConfigs)
	return nil
}

func parseRouting(topic kmsg.DescribeConfigsResponseResource) Routing {
	if topic.ErrorCode != 0 {
		return RoutingUnknown
	}
	for _, c := range topic.Configs {
		if c.Name != routingConfig || c.Source == kmsg.ConfigSourceDefaultConfig {
			continue
		}
		if c.Value == nil { // A broker without the agent redacts the unknown key.
			return RoutingUnknown
		}
		switch strings.ToLower(strings.TrimSpace(*c.Value)) {
		case "true":
			return RoutingEnabled
		case "false":
			return RoutingDisabled
		}
	}
	return RoutingUnselected
}
