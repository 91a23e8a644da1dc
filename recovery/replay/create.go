package replay

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/server/backup/catalog"
)

// defaultReplicationFactor asks for the cluster's default.
const defaultReplicationFactor = -1

// defaultMaxMessageBytes is Kafka's default for max.message.bytes.
const defaultMaxMessageBytes = 1048588

// Creation describes a topic that Prepare has created, or would create.
type Creation struct {
	Partitions        int32 `json:"partitions"`
	ReplicationFactor int16 `json:"replication_factor"`
	// Overrides are the settings that the topic gets only because it would otherwise not take the records. It is empty unless the cluster
	// rejects those of an unfinished topic.
	Overrides []Conflict `json:"overrides"`
}

// create creates an empty topic that is marked as unfinished. The response has the controller's defaults, which need not be the brokers'.
// So the topic's settings stay unknown until a broker has described them, except in a dry run.
func (c *Cluster) create(ctx context.Context, t *Target) error {
	n := newTopic{cluster: c, name: t.Name, partitions: t.Original.Partitions, replicationFactor: defaultReplicationFactor}
	if stored := t.Original.Settings.GetReplicationFactor(); stored > 0 {
		n.replicationFactor = int16(stored)
	}
	if c.isDryRun && t.Replaces {
		n.name = fmt.Sprintf("%.200s-%s", t.Name, t.ID) // A dry run has not deleted the topic. This name matches the same ACL prefixes.
	}
	overrides := t.initialOverrides()
	created, err := n.send(ctx, overrides, c.isDryRun)
	if isRejection(err) {
		if overrides, err = n.dropRejected(ctx, t, overrides); err == nil {
			created, err = n.send(ctx, overrides, c.isDryRun)
		}
	}
	if errors.Is(err, kerr.InvalidTopicException) { // Open has checked the name, so it differs from another one only in . and _.
		return refusalf("topic %s cannot be created: %w; %s", t.Name, err, t.renameAdvice())
	}
	if err != nil {
		return fmt.Errorf("create topic %s: %w", t.Name, err)
	}
	t.Created = &Creation{Partitions: n.partitions, ReplicationFactor: created.ReplicationFactor, Overrides: []Conflict{}}
	if !c.isDryRun {
		t.createdID = catalog.TopicID(created.TopicID)
		return nil
	}
	if err := kerr.ErrorForCode(created.ConfigErrorCode); err != nil {
		return describeError(t.Name, err)
	}
	t.settings = &settings{inherited: maps.Clone(c.defaults), overrides: overrides}
	return t.chooseWanted(func(wanted map[string]string) error { return n.validate(ctx, wanted) })
}

// initialOverrides returns the stored overrides as an unfinished topic has them. They hide no inherited value that the replay needs.
func (t *Target) initialOverrides() map[string]string {
	stored := t.Original.stored().GetOverrides()
	overrides := (&settings{overrides: stored}).unfinished(t.expected())
	if _, isOverridden := stored[retentionMsKey]; !isOverridden {
		delete(overrides, retentionMsKey)
	}
	overrides[markerKey] = unfinishedMarker
	// A leader can take records before it has applied a later change, and would replace their timestamps without an error.
	overrides[timestampTypeKey] = "CreateTime"
	// A broker that restarts before its next metadata snapshot applies the deleted topic's overrides to this one (seen on Kafka 4.4),
	// and would reject every record. Only a later change of the same key prevents that, even if Finish deletes the key again.
	if t.FollowsReplaced && overrides[maxMessageBytesKey] == "" {
		overrides[maxMessageBytesKey] = strconv.FormatInt(max(defaultMaxMessageBytes, t.records().batchBytes()), 10)
	}
	return overrides
}

// newTopic is a request to create a topic.
type newTopic struct {
	cluster           *Cluster
	name              string
	partitions        int32
	replicationFactor int16
}

func (n *newTopic) send(ctx context.Context, overrides map[string]string, validateOnly bool) (created kmsg.CreateTopicsResponseTopic, _ error) {
	topic := kmsg.CreateTopicsRequestTopic{Topic: n.name, NumPartitions: n.partitions, ReplicationFactor: n.replicationFactor}
	if validateOnly {
		topic.NumPartitions = 1 // Kafka counts the partitions of a validation toward the quota too.
	}
	for key, value := range overrides {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics, request.ValidateOnly = []kmsg.CreateTopicsRequestTopic{topic}, validateOnly
	err := n.cluster.withinQuota(ctx, func(ctx context.Context) (int32, error) {
		response, err := request.RequestWith(ctx, n.cluster.client)
		if err != nil {
			return 0, err
		}
		if len(response.Topics) != 1 {
			return 0, fmt.Errorf("the response has %d topics", len(response.Topics))
		}
		created = response.Topics[0]
		return response.ThrottleMillis, withMessage(kerr.ErrorForCode(created.ErrorCode), orEmpty(created.ErrorMessage))
	})
	return created, err
}

func (n *newTopic) validate(ctx context.Context, overrides map[string]string) error {
	_, err := n.send(ctx, overrides, true)
	return err
}

// dropRejected returns the overrides that the cluster accepts for a new topic. It also chooses the replication factor: the stored one, or
// else one replica on each broker of a smaller cluster, or else the default.
func (n *newTopic) dropRejected(ctx context.Context, t *Target, overrides map[string]string) (_ map[string]string, err error) {
	stored := n.replicationFactor
	for _, n.replicationFactor = range slices.Compact([]int16{stored, min(stored, int16(n.cluster.brokers)), defaultReplicationFactor}) {
		if err = n.validate(ctx, nil); !isRejection(err) {
			break
		}
		if n.replicationFactor == stored {
			t.rejected[replicationFactorKey] = rejection{value: fmt.Sprint(stored), cause: err}
		}
	}
	if err != nil {
		return nil, err
	}
	accepted, rejected, err := findAccepted(overrides, func(some map[string]string) error { return n.validate(ctx, some) })
	for key, r := range rejected {
		// Another value gets a second try together with the old inherited ones. For example, local.retention.ms depends on retention.ms.
		if errors.Is(r.cause, kerr.PolicyViolation) && r.value == t.Original.stored().GetOverrides()[key] {
			t.rejected[key] = r
		}
	}
	return accepted, err
}

// awaitCreated waits until all brokers know the created topics. A coordinator that still knew an earlier topic with that name would
// accept a group's offsets, and then delete them with that topic.
func (c *Cluster) awaitCreated(ctx context.Context, targets []*Target) error {
	created := map[string]catalog.TopicID{}
	for _, t := range active(targets) {
		if t.createdID != (catalog.TopicID{}) {
			created[t.Name] = t.createdID
		}
	}
	if len(created) == 0 {
		return nil
	}
	err := c.awaitBrokers(ctx, func(ctx context.Context, broker *kgo.Broker) (bool, error) {
		response, err := metadataRequest(slices.Collect(maps.Keys(created))).RequestWith(ctx, broker)
		isOther := func(topic kmsg.MetadataResponseTopic) bool { return topic.TopicID != created[nameOf(topic)] }
		return err == nil && !slices.ContainsFunc(response.Topics, isOther), err
	})
	if err != nil {
		return fmt.Errorf("wait for the new topics: %w; run this command again", err)
	}
	return nil
}
