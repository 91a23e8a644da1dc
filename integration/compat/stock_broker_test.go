//go:build integration

package compat_test

import (
	"context"
	"encoding/binary"
	"io"
	"maps"
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

const (
	followerID   = 2
	followerRack = "zone-b"
	// debuggingID is the replica ID with which a client reads beyond the high watermark.
	debuggingID = -2
	consumerID  = -1

	// replicatedTopic is the only topic with a follower.
	replicatedTopic = "replicated"
	// barrierTopic has no records. Changes of its configuration show how much metadata a broker has applied.
	barrierTopic = "barrier"
)

// generatedTopics are the topics of TestSameAsStock.
var generatedTopics = []struct {
	name       string
	partitions int32
	config     map[string]string
}{
	{"sync", 2, nil},
	{"sync-append-time", 1, map[string]string{"message.timestamp.type": "LogAppendTime"}},
	{"sync-gzip", 1, map[string]string{"compression.type": "gzip", "max.message.bytes": "3000"}},
	{"plain", 1, nil},
	{"compacted", 1, map[string]string{"cleanup.policy": "compact"}},
	{replicatedTopic, 2, nil},
}

func isSyncTopic(name string) bool { return strings.HasPrefix(name, "sync") }

type topicPartition struct {
	topic     string
	partition int32
}

func generatedPartitions() (all []topicPartition) {
	for _, t := range generatedTopics {
		for p := range t.partitions {
			all = append(all, topicPartition{t.name, p})
		}
	}
	return all
}

// A rawBroker is a cluster of one broker, and a connection on which the test writes requests without a client library.
type rawBroker struct {
	t       *testing.T
	cluster *fixture.Cluster
	broker  *kafka.Broker
	dir     string
	// conn is nil after the broker has closed it.
	conn *net.TCPConn

	topicIDs   map[string][16]byte
	topicNames map[[16]byte]string
	// sessionID is that of the latest fetch session.
	sessionID int32
	barriers  int
}

func startRawBroker(t *testing.T, version string, properties map[string]string, isStock bool) *rawBroker {
	const hour = "3600000"
	all := map[string]string{
		// The follower stays in the ISR without heartbeats.
		"broker.session.timeout.ms": hour,
		"replica.lag.time.max.ms":   hour,
		// It is the default from Kafka 4.0. A later timestamp would roll a segment, which the cleaner then compacts at any time.
		"log.message.timestamp.after.max.ms":   hour,
		"transaction.state.log.num.partitions": "1",
	}
	maps.Copy(all, properties)
	_, hasDaemon := properties[relayEnable]
	c := fixture.Start(t, testbed.Config{
		Zones: 1, NoProxies: true, Stock: !hasDaemon, Kafka: kafka.Config{Version: version, Properties: all},
		// Each step waits for the backup, so the default linger would take most of the test's time.
		DaemonYAML: "combine: {linger: 0s}\n",
		Prepare: func(z *testbed.Zone) error {
			if !isStock {
				z.Broker.Options = []string{agentOption(t)}
			}
			return nil
		},
	})
	b := &rawBroker{t: t, cluster: c, broker: c.Zones[0].Broker, dir: c.Dir}
	t.Cleanup(b.disconnect)
	return b
}

// prepare registers the follower, creates the topics, and waits until the broker can serve every kind of request.
func (b *rawBroker) prepare() {
	b.startTransactionCoordinator() // Later, Kafka could assign its topic to the follower.
	b.registerFollower()
	b.createTopic(barrierTopic, 1, nil)
	for _, t := range generatedTopics {
		b.createTopic(t.name, t.partitions, t.config)
	}
	b.awaitMetadata()

	b.topicIDs, b.topicNames = map[string][16]byte{}, map[[16]byte]string{}
	for _, t := range b.call(&kmsg.MetadataRequest{Version: 12}).(*kmsg.MetadataResponse).Topics {
		b.topicIDs[*t.Topic], b.topicNames[t.TopicID] = t.TopicID, *t.Topic
	}
}

func (b *rawBroker) startTransactionCoordinator() {
	b.call(&kmsg.FindCoordinatorRequest{Version: 1, CoordinatorKey: "any", CoordinatorType: 1})
	fixture.Eventually(b.t, "the transaction coordinator has loaded", func(context.Context) error {
		code := b.describeTransaction("any").ErrorCode
		return fixture.ErrorUnless(code == kerr.TransactionalIDNotFound.Code, "error %d", code)
	})
	fixture.Eventually(b.t, "the broker has producer IDs", func(context.Context) error {
		return kerr.ErrorForCode(b.call(&kmsg.InitProducerIDRequest{Version: 1}).(*kmsg.InitProducerIDResponse).ErrorCode)
	})
}

func (b *rawBroker) registerFollower() {
	registration := kmsg.NewPtrBrokerRegistrationRequest()
	registration.Version, registration.BrokerID, registration.ClusterID = 4, followerID, b.cluster.Testbed.Cluster.ID
	registration.IncarnationID, registration.LogDirs = [16]byte{1}, [][16]byte{{2}}
	registration.Rack = kmsg.StringPtr(followerRack)
	for _, listener := range []string{"PLAINTEXT", "BROKERS"} {
		registration.Listeners = append(registration.Listeners, kmsg.BrokerRegistrationRequestListener{Name: listener, Host: "127.0.0.1", Port: 1})
	}
	for _, f := range b.apiVersions().SupportedFeatures {
		registration.Features = append(registration.Features,
			kmsg.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.MinVersion, MaxSupportedVersion: f.MaxVersion})
	}

	b.connect(b.broker.ControllerAddress())
	defer b.disconnect()
	registered := b.call(registration).(*kmsg.BrokerRegistrationResponse)
	require.NoError(b.t, kerr.ErrorForCode(registered.ErrorCode))
	heartbeat := &kmsg.BrokerHeartbeatRequest{BrokerID: followerID, BrokerEpoch: registered.BrokerEpoch, CurrentMetadataOffset: math.MaxInt32}
	require.False(b.t, b.call(heartbeat).(*kmsg.BrokerHeartbeatResponse).IsFenced)
}

func (b *rawBroker) createTopic(name string, partitions int32, config map[string]string) {
	t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for p := range partitions {
		replicas := []int32{1}
		if name == replicatedTopic {
			replicas = append(replicas, followerID)
		}
		t.ReplicaAssignment = append(t.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: replicas})
	}
	for key, value := range config {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	request := &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: responseTimeoutMillis, Topics: []kmsg.CreateTopicsRequestTopic{t}}
	require.NoError(b.t, kerr.ErrorForCode(b.call(request).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode))
}

func (b *rawBroker) apiVersions() *kmsg.ApiVersionsResponse {
	return b.call(&kmsg.ApiVersionsRequest{Version: 4, ClientSoftwareName: "test", ClientSoftwareVersion: "1"}).(*kmsg.ApiVersionsResponse)
}

// awaitMetadata returns when the broker has applied all earlier changes of the metadata. Kafka describes a change before it has
// applied the change, so only the second one shows that the first is complete.
func (b *rawBroker) awaitMetadata() {
	for range 2 {
		b.barriers++
		change := configChange{kmsg.ConfigResourceTypeTopic, barrierTopic, "retention.ms", strconv.Itoa(b.barriers)}
		b.call(change.incremental(kmsg.IncrementalAlterConfigOpSet, false))
		describe := &kmsg.DescribeConfigsRequest{Version: 1, Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: change.resourceType, ResourceName: change.resource, ConfigNames: []string{change.name}},
		}}
		fixture.Eventually(b.t, "the broker has the metadata", func(context.Context) error {
			configs := b.call(describe).(*kmsg.DescribeConfigsResponse).Resources[0].Configs
			return fixture.ErrorUnless(len(configs) == 1 && *configs[0].Value == change.value, "an earlier value")
		})
	}
}

// awaitBackup returns when the high watermarks of the synchronous topics have reached the ends of their logs.
func (b *rawBroker) awaitBackup() {
	partitions := slices.DeleteFunc(generatedPartitions(), func(p topicPartition) bool { return !isSyncTopic(p.topic) })
	logEnds := b.latestOffsets(debuggingID, partitions)
	fixture.Eventually(b.t, "the backup has stored all records", func(context.Context) error {
		highWatermarks := b.latestOffsets(consumerID, partitions)
		return fixture.ErrorUnless(maps.Equal(highWatermarks, logEnds), "%v of %v", highWatermarks, logEnds)
	})
}

// awaitMarkers returns when the markers of a transaction that has ended are in the logs.
func (b *rawBroker) awaitMarkers(transactionalID string) {
	fixture.Eventually(b.t, "the transaction is complete", func(context.Context) error {
		state := b.describeTransaction(transactionalID).State
		return fixture.ErrorUnless(!strings.HasPrefix(state, "Prepare"), "state %s", state)
	})
}

func (b *rawBroker) describeTransaction(id string) kmsg.DescribeTransactionsResponseTransactionState {
	return b.call(&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}}).(*kmsg.DescribeTransactionsResponse).TransactionStates[0]
}

func (b *rawBroker) latestOffsets(replicaID int32, partitions []topicPartition) map[topicPartition]int64 {
	request := &kmsg.ListOffsetsRequest{Version: 2, ReplicaID: replicaID}
	for _, p := range partitions {
		request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{
			Topic: p.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: p.partition, Timestamp: -1}},
		})
	}
	offsets := map[topicPartition]int64{}
	for _, t := range b.call(request).(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			offsets[topicPartition{t.Topic, p.Partition}] = p.Offset
		}
	}
	return offsets
}

// readLog returns the content of a partition's segments.
func (b *rawBroker) readLog(p topicPartition) (log []byte) {
	segments, err := filepath.Glob(filepath.Join(b.broker.LogDirs[0], p.topic+"-"+strconv.Itoa(int(p.partition)), "*.log"))
	require.NoError(b.t, err)
	for _, segment := range segments {
		log = append(log, fixture.ReadFile(b.t, segment)...)
	}
	return log
}

const responseTimeoutMillis = 60_000

// call returns the response to a request that is not compared.
func (b *rawBroker) call(request kmsg.Request) kmsg.Response {
	s := step{requests: []kmsg.Request{request}}
	b.send(s)
	response := b.receive(s)[0]
	require.NotNil(b.t, response, "the broker has closed the connection after %s", kmsg.NameForKey(request.Key()))
	return response
}

func (b *rawBroker) connect(address string) {
	b.disconnect()
	conn, err := net.Dial("tcp", address)
	require.NoError(b.t, err)
	b.conn = conn.(*net.TCPConn)
}

func (b *rawBroker) disconnect() {
	if b.conn != nil {
		_ = b.conn.Close()
		b.conn = nil
	}
}

// send writes the requests of a step. Their correlation IDs are their indexes.
func (b *rawBroker) send(s step) {
	if b.conn == nil {
		b.connect(b.broker.Address())
	}
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID("raw"))
	var encoded []byte
	for i, request := range s.requests {
		b.setIDs(request)
		encoded = append(encoded, formatter.AppendRequest(nil, request, int32(i))...)
	}
	require.NoError(b.t, b.conn.SetDeadline(time.Now().Add(responseTimeoutMillis*time.Millisecond)))
	// The broker may close the connection after any request, which receive reports.
	_, _ = b.conn.Write(encoded)
	if s.halfCloses {
		_ = b.conn.CloseWrite()
	}
}

// setIDs puts this broker's topic IDs and session ID into a request.
func (b *rawBroker) setIDs(request kmsg.Request) {
	idOf := func(topic string) [16]byte {
		if id, ok := b.topicIDs[topic]; ok {
			return id
		}
		return [16]byte{0xff}
	}
	switch r := request.(type) {
	case *kmsg.ProduceRequest:
		for i := range r.Topics {
			r.Topics[i].TopicID = idOf(r.Topics[i].Topic)
		}
	case *kmsg.FetchRequest:
		for i := range r.Topics {
			r.Topics[i].TopicID = idOf(r.Topics[i].Topic)
		}
		for i := range r.ForgottenTopics {
			r.ForgottenTopics[i].TopicID = idOf(r.ForgottenTopics[i].Topic)
		}
		if r.SessionEpoch >= 0 {
			r.SessionID = b.sessionID
		}
	}
}

// receive returns a response for each request of a step. It is nil for acks=0, and after the broker has closed the connection.
func (b *rawBroker) receive(s step) []kmsg.Response {
	responses := make([]kmsg.Response, len(s.requests))
	for i, request := range s.requests {
		if produce, ok := request.(*kmsg.ProduceRequest); ok && produce.Acks == 0 {
			continue
		}
		response, err := b.readResponse(request, i)
		require.NotErrorIs(b.t, err, os.ErrDeadlineExceeded, "no response to %+v; the logs are in %s", request, b.dir)
		if err != nil {
			b.disconnect()
			break
		}
		if fetch, ok := response.(*kmsg.FetchResponse); ok && fetch.SessionID != 0 {
			b.sessionID = fetch.SessionID
		}
		responses[i] = response
	}
	if s.endsConnection {
		b.disconnect()
	}
	return responses
}

func (b *rawBroker) readResponse(request kmsg.Request, correlationID int) (kmsg.Response, error) {
	var header struct{ Size, CorrelationID int32 }
	if err := binary.Read(b.conn, binary.BigEndian, &header); err != nil {
		return nil, err
	}
	require.EqualValues(b.t, correlationID, header.CorrelationID, "correlation ID")
	body := make([]byte, header.Size-4)
	if _, err := io.ReadFull(b.conn, body); err != nil {
		return nil, err
	}
	response := request.ResponseKind()
	if response.IsFlexible() && request.Key() != kmsg.ApiVersions.Int16() {
		require.Zero(b.t, body[0], "the number of tagged fields in the header")
		body = body[1:]
	}
	require.NoError(b.t, response.ReadFrom(body))
	return response, nil
}
