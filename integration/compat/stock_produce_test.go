//go:build integration

package compat_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/format/recordbatch"
)

// The first versions of these APIs with the transactions of KIP-890.
const produceV2, endTxnV2 = 12, 5

// A rawProducer remembers the batches that it has sent in its epoch.
type rawProducer struct {
	// id is -1 while a transactional producer must be initialized.
	id                 int64
	epoch              int16
	transactionalID    *string
	usesTransactionsV2 bool
	hasAddedPartitions bool
	sent               map[topicPartition][]batchSpec
}

func (p *rawProducer) startEpoch(epoch int16) {
	p.epoch = epoch
	p.sent = nil
}

// A batchSpec determines the bytes of a batch.
type batchSpec struct {
	producerID int64
	epoch      int16
	sequence   int32
	attributes int16
	timestamp  int64
	records    int32
	key, value []byte
}

func (s batchSpec) encode() []byte { return encodeBatch(s.batch()) }

func (s batchSpec) batch() kmsg.RecordBatch {
	var records []byte
	for i := range s.records {
		record := kmsg.Record{OffsetDelta: i, Key: s.key, Value: s.value}
		record.Length = int32(len(record.AppendTo(nil)) - 1)
		records = record.AppendTo(records)
	}
	if s.attributes&gzipBit != 0 {
		var compressed bytes.Buffer
		writer := gzip.NewWriter(&compressed)
		_, _ = writer.Write(records) // A buffer does not fail.
		_ = writer.Close()
		records = compressed.Bytes()
	}
	return kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, Attributes: s.attributes, LastOffsetDelta: s.records - 1,
		FirstTimestamp: s.timestamp, MaxTimestamp: s.timestamp,
		ProducerID: s.producerID, ProducerEpoch: s.epoch, FirstSequence: s.sequence, NumRecords: s.records, Records: records,
	}
}

func encodeBatch(batch kmsg.RecordBatch) []byte {
	encoded := batch.AppendTo(nil)
	batch.Length = int32(len(encoded) - recordbatch.LogOverhead)
	batch.CRC = int32(backends.Checksum(encoded[recordbatch.AttributesAt:]))
	return batch.AppendTo(nil)
}

// newBatch returns a batch without idempotence, whose value and timestamp no other batch has.
func (g *generator) newBatch() batchSpec {
	g.batches++
	return batchSpec{
		producerID: -1, epoch: -1, sequence: -1, attributes: oneOf[int16](g, 0, 0, 0, gzipBit), timestamp: generatedTime + g.batches,
		records: oneOf[int32](g, 1, 1, 1, 2, 3), key: []byte("key"), value: fmt.Appendf(nil, "value %8d", g.batches),
	}
}

// A produceStep builds the Produce requests of one step.
type produceStep struct {
	*generator
	// next has the sequence numbers that follow the step's batches so far.
	next map[producerPartition]int32
	// reuses has the batches with new records and old sequence numbers.
	reuses map[*kmsg.ProduceRequest][]topicPartition
}

type producerPartition struct {
	*rawProducer
	topicPartition
}

func (g *generator) newProduceStep() produceStep {
	return produceStep{generator: g, next: map[producerPartition]int32{}, reuses: map[*kmsg.ProduceRequest][]topicPartition{}}
}

// nextSequence starts with the sequence number that the stock broker expects. A new producer can start shortly before the wrap.
func (s produceStep) nextSequence(p producerPartition) int32 {
	if next, ok := s.next[p]; ok {
		return next
	}
	described := s.stock.call(describeProducersRequest(p.topicPartition)).(*kmsg.DescribeProducersResponse)
	for _, known := range described.Topics[0].Partitions[0].ActiveProducers {
		if known.ProducerID == p.id && known.ProducerEpoch == int32(p.epoch) {
			return (known.LastSequence + 1) & math.MaxInt32
		}
	}
	return oneOf[int32](s.generator, 0, 0, math.MaxInt32-5)
}

type batchKind int

const (
	nextBatch batchKind = iota
	skippedSequence
	retry
	reusedSequence
	earlierEpoch
	withoutIdempotence
	invalidBatch
)

var batchKinds = []weighted[batchKind]{
	{62, nextBatch}, {2, skippedSequence}, {12, retry}, {14, reusedSequence}, {2, earlierEpoch}, {4, withoutIdempotence}, {4, invalidBatch},
}

func (s produceStep) records(request *kmsg.ProduceRequest, p producerPartition) []byte {
	g := s.generator
	batch := g.newBatch()
	batch.producerID, batch.epoch, batch.sequence = p.id, p.epoch, s.nextSequence(p)
	if p.transactionalID != nil {
		batch.attributes |= transactionalBit
	}
	kind := choose(g, batchKinds)
	sent := p.sent[p.topicPartition]
	// With acks=0, an error closes the connection. After an old retry, only the agent would append the step's later requests.
	cannotRetry := kind == retry && request.Acks == 0
	if cannotRetry || len(sent) == 0 {
		kind = nextBatch
	}
	earlier := func() batchSpec { return oneOf(g, sent[max(0, len(sent)-oneOf(g, 3, 8, 40, len(sent))):]...) }

	switch kind {
	case nextBatch:
		if p.sent == nil {
			p.sent = map[topicPartition][]batchSpec{}
		}
		p.sent[p.topicPartition] = append(sent, batch)
		s.next[p] = (batch.sequence + batch.records) & math.MaxInt32
	case skippedSequence:
		batch.sequence = (batch.sequence + 1 + g.random.Int32N(9)) & math.MaxInt32
	case retry:
		batch = earlier()
	case reusedSequence:
		batch = g.changeContent(earlier())
		s.reuses[request] = append(s.reuses[request], p.topicPartition)
	case earlierEpoch:
		batch.epoch = max(0, batch.epoch-1)
	case withoutIdempotence:
		batch = g.newBatch()
	case invalidBatch:
		return g.corrupt(batch)
	}
	return batch.encode()
}

// changeContent returns a batch with the same base sequence, and other content.
func (g *generator) changeContent(batch batchSpec) batchSpec {
	other := g.newBatch()
	oneOf(g,
		func() { batch.value, batch.timestamp = other.value, other.timestamp },
		func() { batch.value = other.value },
		func() { batch.timestamp = other.timestamp },
		func() { batch.value, batch.records = other.value, batch.records+1 },
	)()
	return batch
}

// corrupt returns a batch that is invalid for some or all topics.
func (g *generator) corrupt(batch batchSpec) []byte {
	encoded := batch.encode()
	change := func(edit func()) []byte {
		edit()
		return batch.encode()
	}
	return oneOf(g,
		func() []byte { return append(encoded[:len(encoded)-1], 'x') },
		func() []byte { return slices.Concat(encoded, encoded) },
		func() []byte { return encoded[:g.random.IntN(len(encoded))] },
		func() []byte { return change(func() { batch.attributes |= controlBit }) },
		func() []byte { return change(func() { batch.timestamp *= 2 }) },
		func() []byte { return change(func() { batch.value = make([]byte, 4000) }) },
		func() []byte { return change(func() { batch.key = nil }) },
		func() []byte { return change(func() { batch.sequence = -5 }) },
		func() []byte {
			miscounted := batch.batch()
			miscounted.NumRecords++
			return encodeBatch(miscounted)
		},
	)()
}

// request returns a Produce request. It may leave out some of the partitions.
func (s produceStep) request(p *rawProducer, acks int16, partitions []topicPartition) *kmsg.ProduceRequest {
	request := &kmsg.ProduceRequest{TransactionID: p.transactionalID, Acks: acks, TimeoutMillis: responseTimeoutMillis}
	request.Version = s.version(request, 3)
	if p.usesTransactionsV2 {
		request.Version = s.version(request, produceV2)
	} else if p.transactionalID != nil {
		request.Version = s.between(3, produceV2-1)
	}
	// The follower does not fetch during the request, so the request times out. It must not also wait for the backup.
	if acks == -1 && slices.ContainsFunc(partitions, func(p topicPartition) bool { return p.topic == replicatedTopic }) {
		partitions = slices.DeleteFunc(partitions, func(p topicPartition) bool { return isSyncTopic(p.topic) })
		request.TimeoutMillis = 5
	}
	for _, group := range byTopic(partitions) {
		t := kmsg.ProduceRequestTopic{Topic: group[0].topic}
		for _, partition := range group {
			records := s.records(request, producerPartition{p, partition})
			t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: partition.partition, Records: records})
		}
		request.Topics = append(request.Topics, t)
	}
	return request
}

// idempotentRequest returns a request of an idempotent producer, which sometimes starts a new epoch.
func (s produceStep) idempotentRequest(acks int16) *kmsg.ProduceRequest {
	p := oneOf(s.generator, s.idempotent...)
	if s.random.IntN(300) == 0 {
		p.startEpoch(p.epoch + 1)
	}
	return s.request(p, acks, s.somePartitions())
}

func (g *generator) anyAcks() int16 {
	const invalid = 2
	return choose(g, []weighted[int16]{{60, -1}, {30, 1}, {8, 0}, {1, invalid}})
}

// finish runs the step.
func (s produceStep) finish(requests step) {
	if last, ok := requests.requests[len(requests.requests)-1].(*kmsg.ProduceRequest); ok && last.Acks == 0 {
		// Its response shows that the broker has handled the last request.
		requests.requests = append(requests.requests, kmsg.NewPtrApiVersionsRequest())
	}
	for i, response := range s.run(requests) {
		request, _ := requests.requests[i].(*kmsg.ProduceRequest)
		flat := s.stock.flatten(response)
		for _, p := range s.reuses[request] {
			if flat.number(producePath(p.topic, p.partition)+".ErrorCode") == int64(kerr.OutOfOrderSequenceNumber.Code) {
				s.rejectedReuses++
			}
		}
	}
	s.awaitBackups()
}

func (g *generator) awaitBackups() {
	for _, p := range g.pairs {
		if slices.Contains(p.allowed, readInBurst) {
			p.agentBroker.awaitBackup()
		}
	}
}

func (g *generator) produceOnce() {
	s := g.newProduceStep()
	s.finish(step{requests: []kmsg.Request{s.idempotentRequest(g.anyAcks())}})
}

// burst writes several requests at once. A read may be among them, and the connection may end after them.
func (g *generator) burst() {
	s := g.newProduceStep()
	hasMixedAcks := g.chance(30)
	var burst step
	for range 2 + g.random.IntN(7) {
		acks := int16(-1)
		if hasMixedAcks {
			acks = g.anyAcks()
		}
		burst.requests = append(burst.requests, s.idempotentRequest(acks))
	}
	insert := func(read kmsg.Request) {
		burst.requests = slices.Insert(burst.requests, 1+g.random.IntN(len(burst.requests)), read)
	}
	choose(g, []weighted[func()]{
		{14, func() {}},
		{2, func() { insert(g.fetchRequest(g.somePartitions())) }},
		{2, func() { insert(g.listOffsetsRequest()) }},
		{1, func() { burst.endsConnection, burst.halfCloses = true, true }},
		{1, func() {
			burst.requests = append(burst.requests, malformedRequest{&kmsg.ProduceRequest{Version: 7}})
			burst.endsConnection = true
		}},
	})()
	s.finish(burst)
}

// A malformedRequest has a valid header, and a body that Kafka cannot parse.
type malformedRequest struct{ kmsg.Request }

func (malformedRequest) AppendTo(dst []byte) []byte { return append(dst, 0xff, 0xff, 0xff) }

var transactionalPartitions = []topicPartition{{"sync", 0}, {"sync-gzip", 0}, {"plain", 0}}

// transactionStep sends one request of a transactional producer. Some have an earlier epoch, or come out of order.
func (g *generator) transactionStep() {
	p := oneOf(g, g.transactional...)
	epoch := p.epoch
	if g.chance(12) {
		epoch = max(0, epoch-1)
	}
	mustAdd := !p.usesTransactionsV2 && !p.hasAddedPartitions
	switch {
	case p.id < 0 || g.chance(1):
		g.initProducer(p)
	case mustAdd && g.chance(60):
		g.addPartitions(p, epoch)
	case g.chance(8):
		g.endTransaction(p, epoch)
	default:
		s := g.newProduceStep()
		s.finish(step{requests: []kmsg.Request{s.request(p, -1, g.subsetOf(transactionalPartitions))}})
	}
}

func (g *generator) initProducer(p *rawProducer) {
	request := kmsg.NewPtrInitProducerIDRequest()
	request.Version = g.between(0, 5) // The next version is not stable.
	request.TransactionalID, request.TransactionTimeoutMillis = p.transactionalID, 900_000
	response := g.send(request).(*kmsg.InitProducerIDResponse)
	g.awaitTransaction(p)
	// After an error, the ID is -1.
	p.id, p.hasAddedPartitions = response.ProducerID, false
	p.startEpoch(response.ProducerEpoch)
}

func (g *generator) addPartitions(p *rawProducer, epoch int16) {
	request := &kmsg.AddPartitionsToTxnRequest{
		Version: g.between(0, 3), TransactionalID: *p.transactionalID, ProducerID: p.id, ProducerEpoch: epoch,
	}
	for _, partition := range transactionalPartitions[:oneOf(g, 1, 3, 3, 3)] {
		request.Topics = append(request.Topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: partition.topic, Partitions: []int32{partition.partition}})
	}
	g.send(request)
	p.hasAddedPartitions = epoch == p.epoch
}

func (g *generator) endTransaction(p *rawProducer, epoch int16) {
	request := &kmsg.EndTxnRequest{
		Version: g.between(0, endTxnV2-1), TransactionalID: *p.transactionalID, ProducerID: p.id, ProducerEpoch: epoch, Commit: g.chance(60),
	}
	if p.usesTransactionsV2 {
		request.Version = endTxnV2
	}
	response := g.send(request).(*kmsg.EndTxnResponse)
	g.awaitTransaction(p)
	p.hasAddedPartitions = false
	if response.ErrorCode == 0 && p.usesTransactionsV2 {
		p.id = response.ProducerID
		p.startEpoch(response.ProducerEpoch)
	}
}

func (g *generator) awaitTransaction(p *rawProducer) {
	for _, b := range g.brokers {
		b.awaitMarkers(*p.transactionalID)
	}
	g.awaitBackups()
}
