package savings

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/model"
)

const (
	// routingConfig is the topic configuration of KIP-1176.
	routingConfig         = "remote.wal.storage.enable"
	maxMessageBytesConfig = "max.message.bytes"
	compressionConfig     = "compression.type"
)

// describeRouting sets Routing, Topics and DeniedConfigs. It does not use kadm, which discards the rest of a response after
// the first authorization failure.
func describeRouting(ctx context.Context, client *kgo.Client, c *model.Cluster, topics kadm.TopicDetails) error {
	c.Routing = map[string]model.Routing{}
	c.Topics = map[string]model.TopicConfig{}
	request := kmsg.NewPtrDescribeConfigsRequest()
	for name, t := range topics {
		if t.IsInternal || strings.HasPrefix(name, "__") { // Kafka does not flag __remote_log_metadata as internal.
			c.Routing[name] = model.RoutingInternal
			continue
		}
		request.Resources = append(request.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name,
			ConfigNames: []string{routingConfig, maxMessageBytesConfig, compressionConfig},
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
		c.Topics[topic.ResourceName] = parseTopicConfig(topic)
		if topic.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			c.DeniedConfigs = append(c.DeniedConfigs, topic.ResourceName)
		}
	}
	slices.Sort(c.DeniedConfigs)
	return nil
}

func parseRouting(topic kmsg.DescribeConfigsResponseResource) model.Routing {
	if topic.ErrorCode != 0 {
		return model.RoutingUnknown
	}
	for _, c := range topic.Configs {
		if c.Name != routingConfig || c.Source == kmsg.ConfigSourceDefaultConfig {
			continue
		}
		if c.Value == nil { // A broker without the agent redacts the unknown key.
			return model.RoutingUnknown
		}
		switch strings.ToLower(strings.TrimSpace(*c.Value)) {
		case "true":
			return model.RoutingEnabled
		case "false":
			return model.RoutingDisabled
		}
	}
	return model.RoutingUnselected
}

func parseTopicConfig(topic kmsg.DescribeConfigsResponseResource) (config model.TopicConfig) {
	for _, c := range topic.Configs {
		switch {
		case c.Value == nil:
		case c.Name == maxMessageBytesConfig:
			config.MaxMessageBytes, _ = strconv.Atoi(*c.Value) // Zero means unknown.
		case c.Name == compressionConfig:
			config.IsRecompressed = *c.Value != "producer"
		}
	}
	return config
}
