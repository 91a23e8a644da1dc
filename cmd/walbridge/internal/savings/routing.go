package savings

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/bill"
	"github.com/walbridge/walbridge/internal/topiclist"
)

const routingConfig, excludeKey = "remote.wal.storage.enable", "walbridge.topics.exclude"

// Routing is the rule that selects a topic's route.
type Routing string

const (
	RoutingAutomatic Routing = "automatic" // no setting: depends on the volume and the producers' acks
	RoutingEnabled   Routing = "enabled"   // remote.wal.storage.enable=true
	RoutingDisabled  Routing = "disabled"  // remote.wal.storage.enable=false
	RoutingIncluded  Routing = "included"  // matches walbridge.topics.include
	RoutingExcluded  Routing = "excluded"  // matches walbridge.topics.exclude
	RoutingInternal  Routing = "internal"  // always direct
	RoutingUnknown   Routing = "unknown"   // the setting is unreadable
)

func (r Routing) isDirect() bool {
	return r == RoutingDisabled || r == RoutingExcluded || r == RoutingInternal
}

func (r Routing) isSelected() bool { return r == RoutingEnabled || r == RoutingIncluded }

// ApplyTopicLists applies walbridge.topics.exclude and include to the topics without a setting of their own. setting is
// [bill.Meter.Setting]. If a list cannot be evaluated, it returns an error and changes nothing.
func (c *Cluster) ApplyTopicLists(setting func(key string) (value string, isUniform bool)) error {
	compile := func(key string) (*regexp.Regexp, error) {
		list, isUniform := setting(key)
		if !isUniform {
			return nil, fmt.Errorf("%s differs between the brokers", key)
		}
		re, err := topiclist.Compile(list)
		if err != nil {
			return nil, fmt.Errorf("%s is not in RE2 syntax: %w", key, err)
		}
		return re, nil
	}
	exclude, excludeErr := compile(excludeKey)
	include, includeErr := compile(bill.IncludeKey)
	if err := cmp.Or(excludeErr, includeErr); err != nil {
		return err
	}
	for topic, routing := range c.Routing {
		switch {
		case routing != RoutingAutomatic:
		case exclude.MatchString(topic):
			c.Routing[topic] = RoutingExcluded
		case include.MatchString(topic):
			c.Routing[topic] = RoutingIncluded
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
	return RoutingAutomatic
}
