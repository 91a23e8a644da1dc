//go:build integration

package compat_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/server/format/recordbatch"
)

// fields are the values of a response by their paths, such as .Topics[orders].Partitions[0].ErrorCode. They are the same for two
// stock brokers, because they have no random ids, addresses, or times that a broker has set.
type fields map[string]string

// A missing response has only this field.
const connectionField, connectionClosed = "connection", "closed"

// number returns the value of a numeric field, or 0.
func (f fields) number(field string) int64 {
	n, _ := strconv.ParseInt(f[field], 10, 64)
	return n
}

func differingFields(a, b fields) []string {
	all := maps.Clone(a)
	maps.Copy(all, b)
	var differing []string
	for field := range all {
		inA, isInA := a[field]
		inB, isInB := b[field]
		if inA != inB || isInA != isInB {
			differing = append(differing, field)
		}
	}
	slices.Sort(differing)
	return differing
}

// flatten returns the fields of one of the broker's responses, which may be nil.
func (b *rawBroker) flatten(response kmsg.Response) fields {
	if response == nil {
		return fields{connectionField: connectionClosed}
	}
	f := fields{}
	b.addFields(f, "", reflect.ValueOf(response))
	if fetch, ok := response.(*kmsg.FetchResponse); ok {
		// Only here the order matters, because Kafka fills a response in that order up to its size limit.
		for _, t := range fetch.Topics {
			for _, p := range t.Partitions {
				f["order"] += fmt.Sprintf("%s%s-%d ", t.Topic, b.topicNames[t.TopicID], p.Partition)
			}
		}
	}
	return f
}

// randomFields differ between two stock brokers. Only whether they are set is compared.
var randomFields = []string{".SessionID", ".ControllerID", ".FinalizedFeaturesEpoch", ".Port"}

func (b *rawBroker) addFields(f fields, path string, v reflect.Value) {
	switch value := v.Interface().(type) {
	case kmsg.Tags:
		value.Each(func(tag uint32, content []byte) { f[fmt.Sprint(path, tag)] = fmt.Sprint(content) })
		return
	case []byte:
		f[path] = fmt.Sprint(value == nil, len(value), describeBatches(value))
		return
	case [16]byte:
		f[path] = b.topicNames[value]
		return
	}
	switch {
	case v.Kind() == reflect.Pointer:
		if !v.IsNil() {
			b.addFields(f, path, v.Elem())
		}
	case v.Kind() == reflect.Struct:
		for field, value := range v.Fields() {
			b.addFields(f, path+"."+field.Name, value)
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		b.addElements(f, path, v)
	case v.Kind() == reflect.String:
		f[path] = randomText.ReplaceAllString(strings.ReplaceAll(v.String(), b.dir, ""), "*")
	case slices.ContainsFunc(randomFields, func(name string) bool { return strings.HasSuffix(path, name) }):
		f[path] = fmt.Sprint(v.Int() > 0)
	case v.Kind() == reflect.Int64 && isBrokerTime(v.Int()):
		f[path] = "now"
	default:
		f[path] = fmt.Sprint(v)
	}
}

// randomText matches an address's port, a time in milliseconds, and a UUID in Kafka's format.
var randomText = regexp.MustCompile(`\.1:\d+|\d{13,}|[\w-]{21}[AQgw]\b`)

// keyFields identify an element of a list. Kafka returns many lists in the order of a hash table.
var keyFields = []string{"Name", "Topic", "TopicID", "Partition", "NodeID", "ApiKey", "ProducerID", "ResourceName"}

func (b *rawBroker) addElements(f fields, path string, list reflect.Value) {
	count := map[string]int{}
	for _, element := range list.Seq2() {
		key := b.keyOf(element)
		count[key]++
		if count[key] > 1 {
			key += fmt.Sprint(" #", count[key])
		}
		b.addFields(f, path+"["+key+"]", element)
	}
}

func (b *rawBroker) keyOf(element reflect.Value) string {
	for _, name := range keyFields {
		key := fields{}
		if field := element.FieldByName(name); field.IsValid() {
			b.addFields(key, "", field)
		}
		if key[""] != "" {
			return key[""]
		}
	}
	return ""
}

// generatedTime is the earliest timestamp of the generated records, in Unix milliseconds.
var generatedTime = time.Now().Add(-6 * time.Hour).UnixMilli()

func isBrokerTime(millis int64) bool { return time.Since(time.UnixMilli(millis)).Abs() < 3*time.Hour }

// Bits of a batch's attributes.
const (
	gzipBit          = 1 << 0
	transactionalBit = 1 << 4
	controlBit       = 1 << 5
)

// decodeBatches returns the complete batches of a log.
func decodeBatches(log []byte) (batches []kmsg.RecordBatch) {
	for encoded := range recordbatch.All(log) {
		var batch kmsg.RecordBatch
		if batch.ReadFrom(encoded) == nil {
			batches = append(batches, batch)
		}
	}
	return batches
}

// describeBatches returns the offset and a checksum of each complete batch, without the times that a broker has set.
func describeBatches(log []byte) (descriptions []string) {
	for _, batch := range decodeBatches(log) {
		for _, timestamp := range []*int64{&batch.FirstTimestamp, &batch.MaxTimestamp} {
			if isBrokerTime(*timestamp) {
				*timestamp, batch.CRC = 0, 0
			}
		}
		descriptions = append(descriptions, fmt.Sprintf("%d:%08x", batch.FirstOffset, crc32.ChecksumIEEE(batch.AppendTo(nil))))
	}
	return descriptions
}

// contentOf returns what a producer has put into a batch. A broker can recompress the records.
func contentOf(batch kmsg.RecordBatch) string {
	records := batch.Records
	if batch.Attributes&gzipBit != 0 {
		reader, err := gzip.NewReader(bytes.NewReader(records))
		if err == nil {
			records, err = io.ReadAll(reader)
		}
		if err != nil {
			return err.Error()
		}
	}
	return fmt.Sprint(batch.ProducerID, batch.ProducerEpoch, batch.FirstSequence, batch.FirstTimestamp, records)
}

// A difference is one field in which the responses of two brokers differ.
type difference struct {
	step step
	// index is that of the request in the step.
	index        int
	field        string
	stock, agent fields
	stockBroker  *rawBroker
}

func (d difference) request() kmsg.Request { return d.step.requests[d.index] }

func (d difference) String() string {
	return fmt.Sprintf("%s v%d, number %d of %d on its connection: %s is %q on the stock broker, and %q with the agent\nstock: %.1000s\nagent: %.1000s",
		kmsg.NameForKey(d.request().Key()), d.request().GetVersion(), d.index+1, len(d.step.requests),
		d.field, d.stock[d.field], d.agent[d.field], fmt.Sprint(d.stock), fmt.Sprint(d.agent))
}

func producePath(topic string, partition int32) string {
	return fmt.Sprintf(".Topics[%s].Partitions[%d]", topic, partition)
}

// isRetryOfStoredBatch reports whether the field belongs to a batch whose sequence number the stock broker has rejected, and for
// which the other broker has returned an offset at which the stock broker's log has the same content.
func (d difference) isRetryOfStoredBatch() bool {
	produce, ok := d.request().(*kmsg.ProduceRequest)
	if !ok {
		return false
	}
	for _, t := range produce.Topics {
		for _, p := range t.Partitions {
			path := producePath(t.Topic, p.Partition)
			if strings.HasPrefix(d.field, path) {
				return d.isTakenForRetry(path) && d.isStored(topicPartition{t.Topic, p.Partition}, p.Records, d.agent.number(path+".BaseOffset"))
			}
		}
	}
	return false
}

// isTakenForRetry accepts a timeout, because a retry waits for the follower like its original.
func (d difference) isTakenForRetry(path string) bool {
	stockError := int16(d.stock.number(path + ".ErrorCode"))
	agentError := int16(d.agent.number(path + ".ErrorCode"))
	hasResponded := d.agent[connectionField] == ""
	return hasResponded && stockError == kerr.OutOfOrderSequenceNumber.Code && (agentError == 0 || agentError == kerr.RequestTimedOut.Code)
}

func (d difference) isStored(partition topicPartition, sent []byte, offset int64) bool {
	content := contentOf(decodeBatches(sent)[0])
	return slices.ContainsFunc(decodeBatches(d.stockBroker.readLog(partition)), func(stored kmsg.RecordBatch) bool {
		return stored.FirstOffset == offset && contentOf(stored) == content
	})
}

// followsSyncProduce reports whether an earlier request of the step writes to a topic that can be synchronous.
func (d difference) followsSyncProduce() bool {
	return slices.ContainsFunc(d.step.requests[:d.index], func(request kmsg.Request) bool {
		produce, ok := request.(*kmsg.ProduceRequest)
		return ok && slices.ContainsFunc(produce.Topics, func(t kmsg.ProduceRequestTopic) bool { return isSyncTopic(t.Topic) })
	})
}

// alteredName returns the configuration that a request changes, or "".
func alteredName(request kmsg.Request) string {
	switch r := request.(type) {
	case *kmsg.AlterConfigsRequest:
		return r.Resources[0].Configs[0].Name
	case *kmsg.IncrementalAlterConfigsRequest:
		return r.Resources[0].Configs[0].Name
	}
	return ""
}
