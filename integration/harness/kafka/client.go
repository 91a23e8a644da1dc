package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/integration/harness/await"
)

// NewClient returns a client that tolerates broker restarts. By default, franz-go treats EOF on a connection's first
// request as a SASL misconfiguration and does not retry.
func NewClient(brokers []string, opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(brokers...), kgo.AlwaysRetryEOF()}, opts...)...)
}

// Setting returns a change that sets a configuration key, or deletes it if the value is empty.
func Setting(key, value string) kadm.AlterConfig {
	if value == "" {
		return kadm.AlterConfig{Op: kadm.DeleteConfig, Name: key}
	}
	return kadm.AlterConfig{Name: key, Value: &value}
}

// Configure changes the dynamic configuration of a broker, or of all if none is named.
func Configure(ctx context.Context, admin *kadm.Client, changes []kadm.AlterConfig, broker ...int32) error {
	responses, err := admin.AlterBrokerConfigs(ctx, changes, broker...)
	for _, response := range responses {
		err = errors.Join(err, response.Err)
	}
	if err != nil {
		return fmt.Errorf("change the brokers' configuration: %w", err)
	}
	return nil
}

// ConfigureTopic changes the configuration of a topic.
func ConfigureTopic(ctx context.Context, admin *kadm.Client, topic string, changes ...kadm.AlterConfig) error {
	responses, err := admin.AlterTopicConfigs(ctx, changes, topic)
	for _, response := range responses {
		err = errors.Join(err, response.Err)
	}
	if err != nil {
		return fmt.Errorf("change the configuration of topic %s: %w", topic, err)
	}
	return nil
}

// CreateTopic creates a topic with one partition per replica list, leader first. It retries for up to three minutes,
// because brokers reject the request during startup.
func CreateTopic(ctx context.Context, client *kgo.Client, name string, configs map[string]string, replicas ...[]int32) error {
	const timeout = 3 * time.Minute
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, -1, -1
	for id, brokers := range replicas {
		a := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		a.Partition, a.Replicas = int32(id), brokers
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, a)
	}
	for key, value := range configs {
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = key, &value
		topic.Configs = append(topic.Configs, c)
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.TimeoutMillis = int32(timeout.Milliseconds())
	request.Topics = append(request.Topics, topic)
	maybeCreated := false
	return await.Until(ctx, timeout, "topic "+name+" is created", func(ctx context.Context) error {
		response, err := request.RequestWith(ctx, client)
		if err != nil {
			maybeCreated = true
			return err
		}
		err = kerr.ErrorForCode(response.Topics[0].ErrorCode)
		if maybeCreated && errors.Is(err, kerr.TopicAlreadyExists) {
			return nil
		}
		return err
	})
}
