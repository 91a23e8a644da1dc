//go:build integration

package compat_test

import (
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A generator draws the steps of a comparison. After each step, it waits until the brokers are at rest.
type generator struct {
	*comparison
	random *rand.Rand
	// versions has the range of each API that Kafka supports.
	versions map[int16]kmsg.ApiVersionsResponseApiKey

	idempotent, transactional []*rawProducer
	// batches counts the generated batches. It makes their content unique.
	batches int64
	// sessionEpoch is that of the next request of the fetch session, and sessionVersion the version of its requests.
	sessionEpoch   int32
	sessionVersion int16
}

func newGenerator(c *comparison, seed uint64) *generator {
	g := &generator{comparison: c, random: rand.New(rand.NewPCG(seed, 0)), versions: map[int16]kmsg.ApiVersionsResponseApiKey{}}
	for _, api := range c.stock.apiVersions().ApiKeys {
		g.versions[api.ApiKey] = api
	}
	g.idempotent = []*rawProducer{{id: 1_000_000}, {id: 1_000_001}}
	hasTransactionsV2 := g.versions[kmsg.EndTxn.Int16()].MaxVersion >= endTxnV2
	g.transactional = []*rawProducer{
		{id: -1, transactionalID: kmsg.StringPtr("first")},
		{id: -1, transactionalID: kmsg.StringPtr("second"), usesTransactionsV2: hasTransactionsV2},
	}
	return g
}

// weighted is a choice with its relative frequency.
type weighted[T any] struct {
	weight int
	value  T
}

func choose[T any](g *generator, choices []weighted[T]) T {
	var all []T
	for _, c := range choices {
		all = append(all, slices.Repeat([]T{c.value}, c.weight)...)
	}
	return oneOf(g, all...)
}

func oneOf[T any](g *generator, values ...T) T { return values[g.random.IntN(len(values))] }

// chance returns true in the given percentage of the calls.
func (g *generator) chance(percent int) bool { return g.random.IntN(100) < percent }

// version draws a version that Kafka and kmsg support, and that is at least lowest.
func (g *generator) version(request kmsg.Request, lowest int16) int16 {
	api := g.versions[request.Key()]
	return g.between(max(api.MinVersion, lowest), min(api.MaxVersion, request.MaxVersion()))
}

func (g *generator) between(lowest, highest int16) int16 {
	return lowest + int16(g.random.IntN(int(highest-lowest+1)))
}

// sendAnyVersion sends a request in a random version.
func (g *generator) sendAnyVersion(request kmsg.Request) kmsg.Response {
	request.SetVersion(g.version(request, 0))
	return g.send(request)
}

func (g *generator) step() {
	choose(g, []weighted[func()]{
		{30, g.produceOnce},
		{8, g.burst},
		{16, g.transactionStep},
		{12, func() { g.send(g.fetchRequest(g.somePartitions())) }},
		{7, g.fetchInSession},
		{7, g.fetchAsFollower},
		{5, func() { g.send(g.listOffsetsRequest()) }},
		{1, g.deleteRecords},
		{2, g.alterConfig},
		{1, g.describeConfigs},
		{3, g.describe},
	})()
}

// subsetOf draws up to four of the partitions.
func (g *generator) subsetOf(partitions []topicPartition) []topicPartition {
	partitions = slices.Clone(partitions)
	g.random.Shuffle(len(partitions), func(i, j int) { partitions[i], partitions[j] = partitions[j], partitions[i] })
	return partitions[:min(len(partitions), oneOf(g, 1, 1, 2, 4))]
}

// somePartitions draws partitions, of which one may not exist.
func (g *generator) somePartitions() []topicPartition {
	partitions := g.subsetOf(generatedPartitions())
	if g.chance(4) {
		partitions = append(partitions, oneOf(g, topicPartition{"unknown", 0}, topicPartition{"sync", 7}, topicPartition{"bad name", 0}))
	}
	return partitions
}

// byTopic groups partitions by their topics, in the order of their first occurrence.
func byTopic(partitions []topicPartition) (groups [][]topicPartition) {
	for _, p := range partitions {
		i := slices.IndexFunc(groups, func(group []topicPartition) bool { return group[0].topic == p.topic })
		if i < 0 {
			groups = append(groups, nil)
			i = len(groups) - 1
		}
		groups[i] = append(groups[i], p)
	}
	return groups
}

func (g *generator) logEnd(p topicPartition) int64 {
	return max(0, g.stock.latestOffsets(debuggingID, []topicPartition{p})[p])
}

// offset draws an offset that is usually near the end of a log, and sometimes out of its range.
func (g *generator) offset(p topicPartition) int64 {
	end := g.logEnd(p)
	return choose(g, []weighted[int64]{{6, max(0, end-g.random.Int64N(12))}, {1, g.random.Int64N(end + 1)}, {1, 0}, {1, -1}, {1, end + 50}})
}

// leaderEpoch draws no epoch, the leader's, or an unknown one.
func (g *generator) leaderEpoch() int32 {
	return choose(g, []weighted[int32]{{10, -1}, {10, 0}, {1, 3}})
}

func (g *generator) fetchRequest(partitions []topicPartition) *kmsg.FetchRequest {
	request := kmsg.NewPtrFetchRequest()
	request.Version = g.version(request, 4) // Kafka 3.9 converts the records for earlier versions.
	request.ReplicaID = consumerID
	request.MaxWaitMillis = oneOf[int32](g, 0, 0, 0, 4)
	request.MinBytes = oneOf[int32](g, 0, 1, 1, 99_999)
	request.MaxBytes = oneOf[int32](g, 10, 900, 1_000_000)
	request.IsolationLevel = oneOf[int8](g, 0, 1)
	request.Rack = oneOf(g, "", "zone-a", followerRack, followerRack)
	for _, group := range byTopic(partitions) {
		t := kmsg.FetchRequestTopic{Topic: group[0].topic}
		for _, p := range group {
			fetched := kmsg.NewFetchRequestTopicPartition()
			fetched.Partition, fetched.FetchOffset, fetched.CurrentLeaderEpoch = p.partition, g.offset(p), g.leaderEpoch()
			fetched.LastFetchedEpoch = choose(g, []weighted[int32]{{18, -1}, {4, 0}, {1, 2}})
			fetched.PartitionMaxBytes = oneOf[int32](g, 0, 50, 400, 2000)
			t.Partitions = append(t.Partitions, fetched)
		}
		request.Topics = append(request.Topics, t)
	}
	return request
}

func (g *generator) fetchInSession() {
	if g.chance(5) {
		g.sessionEpoch = oneOf[int32](g, 0, 0, 77)
	}
	isNew := g.sessionEpoch == 0
	request := g.fetchRequest(g.subsetOf(generatedPartitions()))
	if isNew {
		g.sessionVersion = g.version(request, 7)
	} else if g.chance(50) {
		request.Topics = nil
	} else if g.chance(50) {
		forgotten := oneOf(g, generatedPartitions()...)
		request.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: forgotten.topic, Partitions: []int32{forgotten.partition}}}
	}
	request.Version, request.SessionEpoch = g.sessionVersion, g.sessionEpoch

	g.sessionEpoch++
	if response := g.send(request).(*kmsg.FetchResponse); response.ErrorCode != 0 || response.SessionID == 0 {
		g.sessionEpoch = 0
	}
}

func (g *generator) fetchAsFollower() {
	partitions := []topicPartition{{replicatedTopic, 0}, {replicatedTopic, 1}}
	if g.chance(10) {
		partitions = g.somePartitions()
	}
	request := g.fetchRequest(partitions)
	request.ReplicaID = choose(g, []weighted[int32]{{20, followerID}, {1, 3}, {1, 1}, {1, debuggingID}})
	if request.Version >= 15 {
		request.ReplicaState.ID = request.ReplicaID
	}
	request.IsolationLevel, request.Rack = 0, ""
	for _, t := range request.Topics {
		for i := range t.Partitions {
			if p := &t.Partitions[i]; g.chance(90) {
				end := g.logEnd(topicPartition{t.Topic, p.Partition})
				p.FetchOffset, p.CurrentLeaderEpoch, p.LastFetchedEpoch = max(0, end-oneOf[int64](g, 0, 0, 1, 3)), 0, -1
			}
		}
	}
	g.send(request)
}

func (g *generator) listOffsetsRequest() *kmsg.ListOffsetsRequest {
	const latest, earliest, maxTimestamp, earliestLocal, latestTiered = -1, -2, -3, -4, -5
	request := kmsg.NewPtrListOffsetsRequest()
	request.Version = g.version(request, 1)
	request.ReplicaID = oneOf[int32](g, consumerID, consumerID, consumerID, debuggingID, followerID)
	request.IsolationLevel, request.TimeoutMillis = oneOf[int8](g, 0, 1), responseTimeoutMillis
	for _, group := range byTopic(g.somePartitions()) {
		t := kmsg.ListOffsetsRequestTopic{Topic: group[0].topic}
		timestamps := []int64{latest, latest, earliest, earliestLocal, latestTiered, 0, generatedTime + g.random.Int64N(g.batches+1)}
		if t.Topic == replicatedTopic { // In the other logs, the broker's clock can decide which record that is.
			timestamps = append(timestamps, maxTimestamp)
		}
		for _, p := range group {
			t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{
				Partition: p.partition, CurrentLeaderEpoch: g.leaderEpoch(), Timestamp: oneOf(g, timestamps...),
			})
		}
		request.Topics = append(request.Topics, t)
	}
	return request
}

func (g *generator) deleteRecords() {
	// The request would wait for the follower.
	p := oneOf(g, slices.DeleteFunc(generatedPartitions(), func(p topicPartition) bool { return p.topic == replicatedTopic })...)
	offset := oneOf(g, g.offset(p), g.logEnd(p)/3)
	g.sendAnyVersion(&kmsg.DeleteRecordsRequest{TimeoutMillis: responseTimeoutMillis, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: p.topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: p.partition, Offset: offset}}},
	}})
}

type configChange struct {
	resourceType          kmsg.ConfigResourceType
	resource, name, value string
}

func (c configChange) incremental(op kmsg.IncrementalAlterConfigOp, validateOnly bool) kmsg.Request {
	return &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: validateOnly, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: c.resourceType, ResourceName: c.resource,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: c.name, Op: op, Value: &c.value}},
	}}}
}

func (c configChange) legacy(validateOnly bool) kmsg.Request {
	return &kmsg.AlterConfigsRequest{ValidateOnly: validateOnly, Resources: []kmsg.AlterConfigsRequestResource{{
		ResourceType: c.resourceType, ResourceName: c.resource,
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: c.name, Value: &c.value}},
	}}}
}

const topicConfig, brokerConfig = kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker

var (
	appliedChanges = []configChange{
		{topicConfig, "sync", "compression.type", "gzip"},
		{topicConfig, "sync", "compression.type", "producer"},
		{topicConfig, "plain", "compression.type", "uncompressed"},
		{topicConfig, "plain", "max.message.bytes", "3000"},
		{brokerConfig, "", "log.retention.ms", "1000000000"},
		{brokerConfig, "1", "log.retention.ms", "2000000000"},
		{brokerConfig, "1", "some.plugin.key", "x"},
	}
	// validatedChanges are invalid, or have one of Walbridge's names.
	validatedChanges = []configChange{
		{topicConfig, "sync", "no.such.name", "1"},
		{topicConfig, "sync", "retention.ms", "x"},
		{topicConfig, "unknown", "retention.ms", "1"},
		{brokerConfig, "1", "log.dirs", "x"},
		{brokerConfig, "", "num.io.threads", "-1"},
		{brokerConfig, "9", "x", "y"},
		{kmsg.ConfigResourceTypeBrokerLogger, "1", "kafka", "LOUD"},
		{topicConfig, "plain", "remote.wal.storage.enable", "false"},
		{brokerConfig, "", "walbridge.relay.topics", "("},
		{brokerConfig, "1", "walbridge.no.such.name", "1"},
	}
)

func (g *generator) alterConfig() {
	validateOnly := g.chance(60)
	change := oneOf(g, appliedChanges...)
	if validateOnly {
		change = oneOf(g, validatedChanges...)
	}
	op := oneOf(g, kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOpDelete)
	g.sendAnyVersion(oneOf(g, change.incremental(op, validateOnly), change.legacy(validateOnly)))
	if !validateOnly {
		for _, b := range g.brokers {
			b.awaitMetadata()
		}
	}
}

func (g *generator) describeConfigs() {
	resource := oneOf(g,
		kmsg.DescribeConfigsRequestResource{ResourceType: topicConfig, ResourceName: oneOf(g, "sync", "compacted", "unknown")},
		kmsg.DescribeConfigsRequestResource{ResourceType: brokerConfig, ResourceName: oneOf(g, "", "1", "1", "9")})
	if g.chance(40) {
		resource.ConfigNames = []string{"log.retention.ms", "retention.ms", "some.plugin.key", "compression.type", "ssl.key.password"}
	}
	g.sendAnyVersion(&kmsg.DescribeConfigsRequest{
		IncludeSynonyms: g.chance(50), IncludeDocumentation: g.chance(30), Resources: []kmsg.DescribeConfigsRequestResource{resource},
	})
}

// describe sends one of the other requests that read the broker's state.
func (g *generator) describe() {
	p := g.somePartitions()[0]
	cluster := &kmsg.DescribeClusterRequest{IncludeClusterAuthorizedOperations: g.chance(50), EndpointType: oneOf[int8](g, 1, 1, 2)}
	if g.chance(50) {
		cluster.UnknownTags.Set(9, []byte("x"))
	}
	epochs := kmsg.OffsetForLeaderEpochRequestTopicPartition{Partition: p.partition, CurrentLeaderEpoch: g.leaderEpoch(), LeaderEpoch: oneOf[int32](g, 0, 1)}
	g.sendAnyVersion(oneOf[kmsg.Request](g,
		cluster,
		&kmsg.ApiVersionsRequest{ClientSoftwareName: "apache-kafka-java", ClientSoftwareVersion: "4.4.0"},
		&kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: &p.topic}}},
		describeProducersRequest(p),
		&kmsg.OffsetForLeaderEpochRequest{ReplicaID: consumerID, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{
			{Topic: p.topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{epochs}},
		}}))
}

func describeProducersRequest(p topicPartition) kmsg.Request {
	return &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: p.topic, Partitions: []int32{p.partition}}}}
}
