package topics

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/recordbatch"
	"github.com/walbridge/walbridge/server/wal/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/wal/catalog/storedlog"
)

// kafka is a fake cluster with a topic of one partition that has ten batches of three records.
type kafka struct {
	t      *testing.T
	client *kgo.Client
	admin  *kadm.Client
	id     kadm.TopicID
	log    [][]byte
}

const topic = catalogtest.Topic

// partitioned is a client hook that signals each record that has been added to a batch.
type partitioned chan struct{}

func (p partitioned) OnProduceRecordPartitioned(*kgo.Record, int32) { p <- struct{}{} }

func newKafka(t *testing.T, replicas int16) *kafka {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(3))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	batched := make(partitioned, 1)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DefaultProduceTopic(topic),
		kgo.MetadataMinAge(10*time.Millisecond), kgo.ManualFlushing(), kgo.WithHooks(batched))
	require.NoError(t, err)
	t.Cleanup(client.Close)
	k := &kafka{t: t, client: client, admin: kadm.NewClient(client)}
	created, err := k.admin.CreateTopic(t.Context(), 1, replicas, nil, topic)
	require.NoError(t, err)
	k.id = created.ID
	for i := range 10 {
		results := kgo.AbortingFirstErrPromise(client)
		for j := range 3 {
			client.Produce(t.Context(), kgo.StringRecord(fmt.Sprintf("record %d of batch %d", j, i)), results.Promise())
			<-batched // An earlier flush could split the batch.
		}
		require.NoError(t, client.Flush(t.Context()))
		require.NoError(t, results.Err())
	}
	s := &section{partition: partition{k.id, 0}, last: 29, maxBytes: 1 << 20}
	require.NoError(t, newLogReader(client).read(t.Context(), []*section{s}))
	for b := range recordbatch.All(s.log) {
		k.log = append(k.log, bytes.Clone(b))
	}
	require.Len(t, k.log, 10)
	return k
}

// compare passes the batches to c as one frame, with perSection batches in each section.
func (k *kafka) compare(c *Comparison, durable bool, perSection int, batches ...[]byte) {
	var sections []frame.Section
	for group := range slices.Chunk(batches, perSection) {
		first, _ := recordbatch.Parse(group[0])
		last, _ := recordbatch.Parse(group[len(group)-1])
		s := catalogtest.New(k.t).Section(0, slices.Concat(group...), first.BaseOffset, last.LastOffset)
		s.Entry.TopicId = k.id[:]
		sections = append(sections, s)
	}
	f, err := frame.Encode(frame.Identity{ClusterID: "c"}, sections)
	require.NoError(k.t, err)
	require.NoError(k.t, c.CompareFrame(k.t.Context(), f, durable))
}

// modified changes a batch's last byte and updates its checksum.
func modified(batch []byte) []byte {
	b := bytes.Clone(batch)
	b[len(b)-1]++
	binary.BigEndian.PutUint32(b[recordbatch.CRCAt:], backends.Checksum(b[recordbatch.AttributesAt:]))
	return b
}

// withEpoch returns a batch as a leader of that epoch would have written it.
func withEpoch(epoch uint32, batch []byte) []byte {
	b := modified(batch)
	binary.BigEndian.PutUint32(b[recordbatch.LeaderEpochAt:], epoch)
	return b
}

func TestComparison(t *testing.T) {
	gaps := storedlog.Ranges{{First: 0, Last: 2}, {First: 15, Last: 20}}
	withGaps := func(k *kafka, c *Comparison) { k.compare(c, true, 1, slices.Concat(k.log[1:5], k.log[7:])...) }
	withMismatch := func(k *kafka, c *Comparison) { k.compare(c, true, 2, append(k.log, modified(k.log[4]))...) }
	for name, tc := range map[string]struct {
		replicas int16
		put      func(k *kafka, c *Comparison)
		want     Report
		missing  storedlog.Ranges
	}{
		"complete": {1, func(k *kafka, c *Comparison) { k.compare(c, true, 3, k.log...) }, Report{Matched: 10}, nil},
		"gaps":     {1, withGaps, Report{Matched: 7, Missing: 9}, gaps},
		"below quorum": {1, func(k *kafka, c *Comparison) {
			k.compare(c, false, 1, k.log[0], k.log[5], k.log[6])
			withGaps(k, c)
		}, Report{Matched: 10, Missing: 9}, gaps},
		"replicated with gaps": {3, withGaps, Report{Matched: 7}, gaps[1:]},
		"mismatch":             {1, withMismatch, Report{Matched: 10, Mismatched: 1}, nil},
		"a compacted topic": {1, func(k *kafka, c *Comparison) {
			compact := []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}
			_, err := k.admin.AlterTopicConfigs(k.t.Context(), compact, topic)
			require.NoError(k.t, err)
			withMismatch(k, c)
		}, Report{Matched: 10, NotInLog: 1}, nil},
		"truncated under another leader": {1, func(k *kafka, c *Comparison) {
			k.compare(c, true, 2, append(k.log, withEpoch(9, k.log[4]))...)
		}, Report{Matched: 10, NotInLog: 1}, nil},
		"expired": {1, func(k *kafka, c *Comparison) {
			_, err := k.admin.DeleteRecords(k.t.Context(), kadm.Offsets{topic: {0: {Topic: topic, At: 12}}})
			require.NoError(k.t, err)
			k.compare(c, true, 1, k.log...)
		}, Report{Matched: 6, NotInLog: 4}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			k := newKafka(t, tc.replicas)
			c := New(k.client)
			tc.put(k, c)
			got, err := c.Finish(t.Context(), true)
			require.NoError(t, err)
			require.Len(t, got.Partitions, 1)
			require.Equal(t, tc.missing, got.Partitions[0].Missing)
			require.Len(t, got.Problems, int(got.Mismatched))
			got.Partitions, got.Problems = nil, nil
			require.Equal(t, tc.want, got)
		})
	}
}

func TestDeletedTopic(t *testing.T) {
	k := newKafka(t, 1)
	c := New(k.client)
	k.compare(c, true, 1, k.log...)
	_, err := k.admin.DeleteTopic(t.Context(), topic)
	require.NoError(t, err)
	k.compare(c, true, 1, k.log...)
	got, err := c.Finish(t.Context(), true)
	require.NoError(t, err)
	require.Equal(t, Report{Matched: 10, NotInLog: 10, Partitions: []Partition{}}, got)
}
