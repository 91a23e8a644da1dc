//go:build integration

package drill_test

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/oracle"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// The prefixes of topic names that decide about the backup.
const (
	unselectedPrefix  = "plain-"
	synchronousPrefix = "sync-"
)

// patience bounds each wait for Kafka or for the backup.
const patience = 2 * time.Minute

// shortPeriods has the periods that the drill would wait for. They are the same on all brokers.
var shortPeriods = map[string]string{
	"log.retention.check.interval.ms": "1000",
	"log.initial.task.delay.ms":       "1000",
	"log.cleaner.backoff.ms":          "1000",
	"log.segment.delete.delay.ms":     "1000",
}

// site is a cluster with its daemons.
type site struct {
	*fixture.Cluster
	client *kgo.Client

	scratchTopics atomic.Int32

	selectionMu sync.Mutex
	deselected  []string
}

// startSite starts a cluster on the drill's buckets, in a directory with its name. cfg has what sets it apart from the others.
func (d *drill) startSite(name string, cfg testbed.Config) *site {
	cfg.Zones, cfg.BucketOnlyZones, cfg.ZonesDir, cfg.NoProxies = 1, d.plan.buckets-1, d.bucketsDir, true
	// Objects close after a few seconds, which allows erase to pause shortly.
	cfg.DaemonYAML = "combine: {object_age: 1s}\ntimeouts: {copy: 5s}\n"
	cfg.Dir = filepath.Join(d.dir, name)
	k := &cfg.Kafka
	k.Version, k.SeparateController, k.Tiered, k.Heap = d.plan.kafka, true, true, "1g"
	k.Properties = maps.Clone(k.Properties)
	maps.Copy(k.Properties, shortPeriods)
	maps.Copy(k.Properties, map[string]string{
		"auto.create.topics.enable":                                "true",
		"rlmm.config.remote.log.metadata.topic.replication.factor": fmt.Sprint(cfg.Brokers),
		"rlmm.config.remote.log.metadata.topic.min.isr":            "1",
		"share.coordinator.state.topic.replication.factor":         fmt.Sprint(cfg.Brokers),
		"share.coordinator.state.topic.min.isr":                    "1",
		"share.coordinator.state.topic.num.partitions":             "2",
	})
	s := &site{Cluster: fixture.Start(d.t, cfg)}
	s.client = s.newClient(d.t)
	return s
}

// newClient returns a client that is closed at the end of the test.
func (s *site) newClient(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	opts = append(opts, kgo.MetadataMinAge(100*time.Millisecond), kgo.UnknownTopicRetries(-1),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	client, err := kafka.NewClient(s.Cluster.Cluster.Addresses(), opts...)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}

func (s *site) id() string { return s.Cluster.Cluster.ID }

func (s *site) bootstrapFlag() string { return "--bootstrap-server=" + s.Zones[0].Broker.Address() }

// scratchName returns a new name that no list selects.
func (s *site) scratchName() string {
	return fmt.Sprint(unselectedPrefix, "scratch-", s.scratchTopics.Add(1))
}

// setDeselected adds a topic to those that the brokers' list excludes, or removes it.
func (s *site) setDeselected(ctx context.Context, topic string, isDeselected bool) error {
	s.selectionMu.Lock()
	defer s.selectionMu.Unlock()
	s.deselected = slices.DeleteFunc(s.deselected, func(name string) bool { return name == topic })
	if isDeselected {
		s.deselected = append(s.deselected, topic)
	}
	return s.selectTopics(ctx, allTopicsExcept(s.deselected...))
}

func allTopicsExcept(topics ...string) string {
	pattern := "(?!" + unselectedPrefix
	for _, topic := range topics {
		pattern += "|" + topic + "$"
	}
	return pattern + ").*"
}

func (s *site) selectTopics(ctx context.Context, pattern string) error {
	return kafka.Configure(ctx, s.Admin(), []kadm.AlterConfig{kafka.Setting("walbridge.backup.topics", pattern)})
}

// deleteTopics returns when no broker has the topics any more.
func (s *site) deleteTopics(ctx context.Context, topics ...string) error {
	admin := kadm.NewClient(s.client)
	admin.SetTimeoutMillis(int32(patience.Milliseconds()))
	deleted, err := admin.DeleteTopics(ctx, topics...)
	if err = errors.Join(err, deleted.Error()); err != nil {
		return fmt.Errorf("delete topics: %w", err)
	}
	return await.Until(ctx, patience, "the topics are deleted", func(ctx context.Context) error {
		for _, z := range s.Zones {
			metadata, listErr := kmsg.NewPtrMetadataRequest().RequestWith(ctx, s.client.Broker(z.Broker.ID))
			if listErr != nil {
				return listErr
			}
			for _, topic := range metadata.Topics {
				if slices.Contains(topics, *topic.Topic) {
					return fmt.Errorf("broker %d has %s", z.Broker.ID, *topic.Topic)
				}
			}
		}
		return nil
	})
}

// topics returns the names of all topics but Kafka's own.
func (s *site) topics(ctx context.Context) ([]string, error) {
	details, err := s.Admin().ListTopics(ctx)
	delete(details, "__remote_log_metadata") // The list omits the others, because Kafka marks them as internal.
	return details.Names(), err
}

// describe returns a topic's metadata, without a cache.
func (s *site) describe(ctx context.Context, topic string) (kadm.TopicDetail, error) {
	metadata, err := s.Admin().Metadata(kadm.WithAuthorizedOps(ctx), topic)
	detail := metadata.Topics[topic]
	return detail, cmp.Or(err, detail.Err)
}

// view reads a topic as soon as it meets a condition, which may be nil.
func (s *site) view(ctx context.Context, topic string, condition func(*oracle.View) error) (view *oracle.View, err error) {
	err = await.Until(ctx, patience, topic+" is read", func(ctx context.Context) (readErr error) {
		if view, readErr = s.read(ctx, topic); readErr != nil || condition == nil {
			return readErr
		}
		return condition(view)
	})
	return view, err
}

// readSettings fails while the brokers disagree. One that lags would otherwise undo a change that the ledger has seen.
func (s *site) readSettings(ctx context.Context, topic string) (agreed map[string]string, err error) {
	brokers, err := s.Admin().ListBrokers(ctx)
	if err != nil {
		return nil, err
	}
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}}
	for _, id := range brokers.NodeIDs() {
		response, err := request.RequestWith(ctx, s.client.Broker(int(id)))
		if err != nil {
			return nil, err
		}
		if err := kerr.ErrorForCode(response.Resources[0].ErrorCode); err != nil {
			return nil, err
		}
		settings := map[string]string{}
		for _, config := range response.Resources[0].Configs {
			settings[config.Name] = *cmp.Or(config.Value, new(""))
		}
		if agreed != nil && !maps.Equal(agreed, settings) {
			return nil, fmt.Errorf("broker %d has the settings %v, and another %v", id, settings, agreed)
		}
		agreed = settings
	}
	return agreed, fixture.ErrorUnless(agreed != nil, "no broker is listed")
}

func (s *site) read(ctx context.Context, topic string) (*oracle.View, error) {
	detail, err := s.describe(ctx, topic)
	if err != nil {
		return nil, err
	}
	settings, err := s.readSettings(ctx, topic)
	if err != nil {
		return nil, err
	}
	view := &oracle.View{ID: base64.RawURLEncoding.EncodeToString(detail.ID[:]), Settings: settings}
	starts, startsErr := s.Admin().ListStartOffsets(ctx, topic)
	ends, endsErr := s.Admin().ListCommittedOffsets(ctx, topic)
	if err = errors.Join(startsErr, starts.Error(), endsErr, ends.Error()); err != nil {
		return nil, err
	}
	for _, p := range detail.Partitions.Sorted() {
		start, hasStart := starts.Lookup(topic, p.Partition)
		end, hasEnd := ends.Lookup(topic, p.Partition)
		if !hasStart || !hasEnd {
			return nil, fmt.Errorf("no offsets of partition %d", p.Partition)
		}
		log := oracle.Log{Start: start.Offset, End: end.Offset}
		if log.Records, err = s.fetch(ctx, detail.ID, p, log); err != nil {
			return nil, fmt.Errorf("partition %d: %w", p.Partition, err)
		}
		view.Partitions = append(view.Partitions, log)
	}
	view.Time = time.Now()
	return view, nil
}

// fetch reads the committed records of a log. It sends its own requests, because a consumer does not report its position after
// batches without a record, and so cannot tell that it has reached the end.
func (s *site) fetch(ctx context.Context, id kadm.TopicID, p kadm.PartitionDetail, log oracle.Log) (reads []oracle.Read, _ error) {
	const maxBytes = 1 << 20
	for offset := log.Start; offset < log.End; {
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.Partition, partition.FetchOffset, partition.PartitionMaxBytes = p.Partition, offset, maxBytes
		request := kmsg.NewPtrFetchRequest()
		request.IsolationLevel, request.MinBytes, request.MaxWaitMillis = 1, 1, 500
		request.Topics = []kmsg.FetchRequestTopic{{Topic: p.Topic, TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
		response, err := request.RequestWith(ctx, s.client.Broker(int(p.Leader)))
		if err != nil {
			return nil, err
		}
		if len(response.Topics) == 0 {
			return nil, fmt.Errorf("empty response: %w", kerr.ErrorForCode(response.ErrorCode))
		}
		options := kgo.ProcessFetchPartitionOpts{Offset: offset, IsolationLevel: kgo.ReadCommitted()}
		fetched, next := kgo.ProcessFetchPartition(options, &response.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
		if fetched.Err != nil || next == offset {
			return nil, cmp.Or(fetched.Err, fmt.Errorf("no batch at offset %d", offset))
		}
		for _, record := range fetched.Records {
			reads = append(reads, oracle.Read{
				Message: messageOf(record), Offset: record.Offset, Timestamp: record.Timestamp.UnixMilli(), LeaderEpoch: record.LeaderEpoch,
			})
		}
		offset = next
	}
	return reads, nil
}

func messageOf(record *kgo.Record) oracle.Message {
	message := oracle.Message{
		Key: string(record.Key), Value: string(record.Value), Headers: fmt.Sprintf("%s", record.Headers), IsTombstone: record.Value == nil,
	}
	message.ID = recordID.FindString(message.Headers)
	return message
}

// awaitCleanup returns once retention and the cleaner have worked on a new topic twice. The first pass has ended by then.
func (s *site) awaitCleanup(ctx context.Context) error {
	const expiring, compacted = 0, 1
	topic := s.scratchName()
	configs := map[string]string{
		"cleanup.policy": "compact,delete", "retention.ms": "3600000", "segment.ms": "1", "min.cleanable.dirty.ratio": "0.0",
		"message.timestamp.type": "CreateTime", "message.timestamp.before.max.ms": "86400000",
	}
	if err := s.CreateTopic(ctx, topic, 2, configs); err != nil {
		return err
	}
	for pass := range int64(2) {
		now := time.Now()
		for _, record := range []*kgo.Record{
			{Partition: expiring, Timestamp: now.Add(-2 * time.Hour)},
			{Partition: compacted, Timestamp: now.Add(-20 * time.Millisecond)},
			{Partition: compacted, Timestamp: now.Add(-10 * time.Millisecond)},
			{Partition: compacted, Timestamp: now},
		} {
			record.Topic, record.Key, record.Value = topic, []byte("key"), []byte("value")
			if err := s.client.ProduceSync(ctx, record).FirstErr(); err != nil {
				return err
			}
		}
		_, err := s.view(ctx, topic, func(v *oracle.View) error {
			return fixture.ErrorUnless(v.Partitions[expiring].Start > pass && len(v.Partitions[compacted].Records) <= 2, "not cleaned up: %+v", v.Partitions)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
