package topics

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/recordbatch"
)

// kafka is a fake cluster with a topic of one partition that has ten batches of three records.
type kafka struct {
	t      *testing.T
	client *kgo.Client
	admin  *kadm.Client
	id     kadm.TopicID
	log    [][]byte
}

const topic = "orders"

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
	if len(k.log) != 10 {
		t.Fatalf("the log has %d batches", len(k.log))
	}
	return k
}

// frame encodes the batches with perSection batches in each section.
func (k *kafka) frame(perSection int, batches ...[]byte) *frame.Frame {
	var sections []frame.Section
	for ; len(batches) > 0; batches = batches[min(perSection, len(batches)):] {
		group := batches[:min(perSection, len(batches))]
		first, _ := recordbatch.Parse(group[0])
		last, _ := recordbatch.Parse(group[len(group)-1])
		b := bytes.Join(group, nil)
		id := bytes.Repeat([]byte{1}, 16)
		sections = append(sections, frame.Section{Chunks: [][]byte{b}, Entry: &framev1.Entry{
			TopicId: k.id[:], Topic: topic, SegmentId: id, Restorable: true, Lineage: []*framev1.EpochStart{{}},
			BaseOffset: first.BaseOffset, LastOffset: last.LastOffset, LogDirId: id, SegmentBytes: 1, Length: uint32(len(b)),
			Crc32C: backends.Checksum(b),
		}})
	}
	f, err := frame.Encode(frame.Identity{ClusterID: "c"}, sections)
	require.NoError(k.t, err)
	return f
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
	for _, tc := range []struct {
		name     string
		replicas int16
		put      func(k *kafka, c *Comparison) error
		want     Report
		missing  storedlog.Ranges
	}{
		{name: "complete", replicas: 1, want: Report{Matched: 10}, put: func(k *kafka, c *Comparison) error {
			return c.CompareFrame(k.t.Context(), k.frame(3, k.log...), true)
		}},
		{name: "gaps", replicas: 1, want: Report{Matched: 7, Missing: 9}, missing: gaps,
			put: func(k *kafka, c *Comparison) error {
				return c.CompareFrame(k.t.Context(), k.frame(1, append(k.log[1:5:5], k.log[7:]...)...), true)
			}},
		{name: "below quorum", replicas: 1, want: Report{Matched: 10, Missing: 9}, missing: gaps,
			put: func(k *kafka, c *Comparison) error {
				if err := c.CompareFrame(k.t.Context(), k.frame(1, k.log[0], k.log[5], k.log[6]), false); err != nil {
					return err
				}
				return c.CompareFrame(k.t.Context(), k.frame(1, append(k.log[1:5:5], k.log[7:]...)...), true)
			}},
		{name: "replicated with gaps", replicas: 3, want: Report{Matched: 7}, missing: gaps[1:],
			put: func(k *kafka, c *Comparison) error {
				return c.CompareFrame(k.t.Context(), k.frame(1, append(k.log[1:5:5], k.log[7:]...)...), true)
			}},
		{name: "mismatch", replicas: 1, want: Report{Matched: 10, Mismatched: 1}, put: func(k *kafka, c *Comparison) error {
			return c.CompareFrame(k.t.Context(), k.frame(2, append(k.log[:10:10], modified(k.log[4]))...), true)
		}},
		{name: "a compacted topic", replicas: 1, want: Report{Matched: 10, NotInLog: 1},
			put: func(k *kafka, c *Comparison) error {
				compact := "compact"
				if _, err := k.admin.AlterTopicConfigs(k.t.Context(),
					[]kadm.AlterConfig{{Name: "cleanup.policy", Value: &compact}}, topic); err != nil {
					return err
				}
				return c.CompareFrame(k.t.Context(), k.frame(2, append(k.log[:10:10], modified(k.log[4]))...), true)
			}},
		{name: "truncated under another leader", replicas: 1, want: Report{Matched: 10, NotInLog: 1},
			put: func(k *kafka, c *Comparison) error {
				return c.CompareFrame(k.t.Context(), k.frame(2, append(k.log[:10:10], withEpoch(9, k.log[4]))...), true)
			}},
		{name: "expired", replicas: 1, want: Report{Matched: 6, NotInLog: 4}, put: func(k *kafka, c *Comparison) error {
			offsets := kadm.Offsets{}
			offsets.AddOffset(topic, 0, 12, -1)
			if _, err := k.admin.DeleteRecords(k.t.Context(), offsets); err != nil {
				return err
			}
			return c.CompareFrame(k.t.Context(), k.frame(1, k.log...), true)
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			k := newKafka(t, tc.replicas)
			c := New(k.client)
			require.NoError(t, tc.put(k, c))
			got, err := c.Finish(t.Context(), true)
			require.NoError(t, err)
			if len(got.Partitions) != 1 || !reflect.DeepEqual(got.Partitions[0].Missing, tc.missing) {
				t.Errorf("partitions %+v, want missing %v", got.Partitions, tc.missing)
			}
			if int64(len(got.Problems)) != got.Mismatched {
				t.Errorf("%d different batches: %q", got.Mismatched, got.Problems)
			}
			if got.Partitions, got.Problems = nil, nil; !reflect.DeepEqual(got, tc.want) {
				t.Errorf("got %+v, want %+v", got, tc.want)
			}
		})
	}
}

func TestDeletedTopic(t *testing.T) {
	k := newKafka(t, 1)
	c := New(k.client)
	f := k.frame(1, k.log...)
	require.NoError(t, c.CompareFrame(t.Context(), f, true))
	if _, err := k.admin.DeleteTopic(t.Context(), topic); err != nil {
		t.Fatal(err)
	}
	require.NoError(t, c.CompareFrame(t.Context(), f, true))
	r, err := c.Finish(t.Context(), true)
	if err != nil || r.Matched != 10 || r.NotInLog != 10 || len(r.Partitions) != 0 {
		t.Errorf("%+v, %v", r, err)
	}
}
