package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

// defaultReplicationFactor asks for the cluster's default.
const defaultReplicationFactor = -1

// Creation describes a topic that Prepare has created, or would create.
type Creation struct {
	Partitions        int32 `json:"partitions"`
	ReplicationFactor int16 `json:"replication_factor"`
	// Overrides are the settings that the topic keeps only because it would otherwise not take the records.
	Overrides []Conflict `json:"overrides"`
}

// Prepare creates each topic that does not exist. An existing topic fails with a [Refusal] if it has too few partitions or a [Conflict].
// When Prepare returns, every broker knows the new topics.
func (c *Cluster) Prepare(ctx context.Context, targets []*Target) error {
	err := forEach(ctx, targets, func(ctx context.Context, t *Target) error {
		if t.Replaces {
			if err := c.deleteReplaced(ctx, t); err != nil {
				return err
			}
		}
		if t.Partitions == 0 {
			return c.create(ctx, t)
		}
		return c.check(ctx, t)
	})
	if err != nil {
		return err
	}
	return c.awaitCreated(ctx, targets)
}

// check compares an existing topic with its records, and with the stored settings.
func (c *Cluster) check(ctx context.Context, t *Target) (err error) {
	if t.Partitions < t.Original.Partitions {
		refusal := refusalf("topic %s has %s, but the backup has %d: add partitions, or choose another --to-topic",
			t.Name, human.Count(t.Partitions, "partition"), t.Original.Partitions)
		refusal.IsForeign = true
		return refusal
	}
	t.settings, err = c.describe(ctx, t.Name)
	if err = cmp.Or(err, t.checkVisible()); err != nil {
		return err
	}
	var problems strings.Builder
	for _, conflict := range findConflicts(t.settings.current(), t.records(), time.Now()) {
		fmt.Fprintf(&problems, "\n  %s; set %s=%s", conflict.Reason, conflict.Key, conflict.Value)
	}
	if problems.Len() > 0 && !t.hasAllRecords() {
		return refusalf("change the configuration of topic %s, or choose another --to-topic:%s", t.Name, &problems)
	}
	if t.Original.Settings != nil {
		c.learnDefaults(ctx, t)
		err = t.settings.chooseWanted(t.Original, func(overrides map[string]string) error {
			changes := t.settings.changesBetween(t.settings.overrides, overrides, t.Original.Settings.GetOmittedKeys())
			if validateErr := c.alter(ctx, t.Name, changes, true); !errors.Is(validateErr, kerr.TopicAuthorizationFailed) {
				return validateErr
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("validate the settings of topic %s: %w", t.Name, err)
		}
	}
	t.describeSettings()
	return nil
}

// learnDefaults adds the inherited values that an existing topic's overrides hide. Kafka reveals them only for a new topic. If it
// refuses to, the stored defaults become overrides, which have the same effect.
func (c *Cluster) learnDefaults(ctx context.Context, t *Target) {
	probe := newTopic{cluster: c, name: t.spareName(), partitions: 1, replicationFactor: defaultReplicationFactor}
	defaults, _ := probe.send(ctx, nil, true)
	for key := range t.settings.overrides {
		if setting, isKnown := defaults.Configs[key]; isKnown {
			t.settings.inherited[key] = setting.MaybeValue()
		}
	}
}

// spareName returns a name that no topic has, and that matches the same ACL prefixes as the target's.
func (t *Target) spareName() string { return fmt.Sprintf("%.200s-%s", t.Name, t.ID) }

// checkVisible fails if the topic's configuration is unknown: Kafka omits it from a response if the ACLs hide it.
func (t *Target) checkVisible() error {
	if t.settings != nil && limitOf(t.settings.current(), maxMessageBytesKey) == unlimited {
		return fmt.Errorf("the cluster does not return the configuration of topic %s: grant DescribeConfigs on it", t.Name)
	}
	return nil
}

// create creates a topic with the stored settings, except for those that conflict with its records.
func (c *Cluster) create(ctx context.Context, t *Target) error {
	request := newTopic{cluster: c, name: t.Name, partitions: t.Original.Partitions}
	if c.isDryRun && t.Replaces {
		request.name = t.spareName() // A dry run has not deleted the topic.
	}
	s, replicationFactor, err := request.chooseReplicas(ctx, t.Original)
	if err != nil {
		return fmt.Errorf("create topic %s: %w", t.Name, err)
	}
	t.settings = s
	if err := t.checkVisible(); err != nil {
		return err
	}
	validate := func(overrides map[string]string) error {
		_, err := request.send(ctx, overrides, true)
		return err
	}
	if t.Original.Settings != nil {
		if err := s.chooseWanted(t.Original, validate); err != nil {
			return fmt.Errorf("create topic %s: %w", t.Name, err)
		}
	} else if all := t.records(); all.records > 0 && !all.needsHistory {
		s.wanted = map[string]string{retentionMsKey: "-1"} // The topic was compacted, so its oldest records can be current.
	}

	conflicts := findConflicts(s.with(s.wanted), t.records(), time.Now())
	creation := &Creation{Partitions: request.partitions, ReplicationFactor: replicationFactor, Overrides: append([]Conflict{}, conflicts...)}
	s.overrides = map[string]string{}
	maps.Copy(s.overrides, s.wanted)
	for _, conflict := range conflicts {
		s.overrides[conflict.Key] = conflict.Value
	}
	if t.Original.Settings != nil {
		// A cluster's policy can forbid these values. The topic then gets its stored settings as an existing one does.
		if unfinished := s.unfinished(); validate(unfinished) == nil {
			s.overrides, creation.Overrides = unfinished, []Conflict{}
		}
	}
	if !c.isDryRun {
		created, err := request.send(ctx, s.overrides, false)
		if err != nil {
			return fmt.Errorf("create topic %s: %w", t.Name, err)
		}
		t.createdID = catalog.TopicID(created.ID)
	}
	t.Created = creation
	t.describeSettings()
	return nil
}

// unfinished returns the overrides with which the topic deletes no record, and keeps the codec of each.
func (s *settings) unfinished() map[string]string {
	overrides := maps.Clone(s.overrides)
	overrides[retentionMsKey] = unfinishedRetentionMs
	if limitOf(s.current(), retentionBytesKey) != unlimited {
		overrides[retentionBytesKey] = "-1"
	}
	if compacts(s.current()) {
		overrides[cleanupPolicyKey] = "delete"
	}
	if recompresses(s.current()) {
		overrides[compressionKey] = "producer"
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

func (n *newTopic) send(ctx context.Context, overrides map[string]string, validateOnly bool) (kadm.CreateTopicResponse, error) {
	config := map[string]*string{}
	for key, value := range overrides {
		config[key] = &value
	}
	request := n.cluster.admin.CreateTopics
	if validateOnly {
		request = n.cluster.admin.ValidateCreateTopics
	}
	responses, err := request(ctx, n.partitions, n.replicationFactor, config, n.name)
	response := responses[n.name]
	return response, withMessage(cmp.Or(err, response.Err), response.ErrMessage)
}

// chooseReplicas sets the replication factor: the stored one, or else one replica on each broker of a smaller cluster, or else the
// default. It returns the settings of a topic without overrides, and the number of its replicas.
func (n *newTopic) chooseReplicas(ctx context.Context, original Original) (*settings, int16, error) {
	candidates := []int16{defaultReplicationFactor}
	stored := int16(original.Settings.GetReplicationFactor())
	if stored > 0 {
		candidates = slices.Compact([]int16{stored, min(stored, int16(n.cluster.brokers)), defaultReplicationFactor})
	}
	s := &settings{inherited: map[string]string{}}
	var defaults kadm.CreateTopicResponse
	var err error
	for _, n.replicationFactor = range candidates {
		defaults, err = n.send(ctx, nil, true)
		if !isRejection(err) {
			break
		}
		if n.replicationFactor == stored {
			s.rejected = append(s.rejected, fmt.Sprintf("the replication factor %d: %v", stored, err))
		}
	}
	for key, setting := range defaults.Configs {
		s.inherited[key] = setting.MaybeValue()
	}
	return s, defaults.ReplicationFactor, err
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
