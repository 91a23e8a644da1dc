package topics

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"reflect"
	"testing"
	"time"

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

func newKafka(t *testing.T, replicas int16) *kafka {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(3))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DefaultProduceTopic(topic),
		kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	k := &kafka{t: t, client: client, admin: kadm.NewClient(client)}
	created, err := k.admin.CreateTopic(t.Context(), 1, replicas, nil, topic)
	if err != nil {
		t.Fatal(err)
	}
	k.id = created.ID
	for i := range 10 {
		var records []*kgo.Record
		for j := range 3 {
			records = append(records, kgo.StringRecord(fmt.Sprintf("record %d of batch %d", j, i)))
		}
		if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	s := &section{partition: partition{k.id, 0}, last: 29, limit: 1 << 20}
	if err := newLogs(client).read(t.Context(), []*section{s}); err != nil {
		t.Fatal(err)
	}
	for b := range recordbatch.All(s.log) {
		k.log = append(k.log, bytes.Clone(b))
	}
	if len(k.log) != 10 {
		t.Fatalf("the log has %d batches", len(k.log))
	}
	return k
}

// frame makes a frame of sections of so many batches each.
func (k *kafka) frame(each int, batches ...[]byte) *frame.Frame {
	var sections []frame.Section
	for ; len(batches) > 0; batches = batches[min(each, len(batches)):] {
		of := batches[:min(each, len(batches))]
		first, _ := recordbatch.Parse(of[0])
		last, _ := recordbatch.Parse(of[len(of)-1])
		b := bytes.Join(of, nil)
		id := bytes.Repeat([]byte{1}, 16)
		sections = append(sections, frame.Section{Chunks: [][]byte{b}, Entry: &framev1.Entry{
			TopicId: k.id[:], Topic: topic, SegmentId: id, Restorable: true, Lineage: []*framev1.EpochStart{{}},
			BaseOffset: first.BaseOffset, LastOffset: last.LastOffset, LogDirId: id, SegmentBytes: 1, Length: uint32(len(b)),
			Crc32C: backends.Checksum(b),
		}})
	}
	f, err := frame.Encode(frame.Identity{ClusterID: "c"}, sections)
	if err != nil {
		k.t.Fatal(err)
	}
	return f
}

// changed returns a batch with another last byte, and the checksum for it.
func changed(batch []byte) []byte {
	b := bytes.Clone(batch)
	b[len(b)-1]++
	binary.BigEndian.PutUint32(b[recordbatch.CRCAt:], backends.Checksum(b[recordbatch.AttributesAt:]))
	return b
}

// ofEpoch returns a batch as a leader of that epoch would have written it.
func ofEpoch(epoch uint32, batch []byte) []byte {
	b := changed(batch)
	binary.BigEndian.PutUint32(b[recordbatch.LeaderEpochAt:], epoch)
	return b
}

func TestStoredBatchesAreComparedWithTheLeaders(t *testing.T) {
	everything := storedlog.Ranges{{First: 0, Last: 2}, {First: 15, Last: 20}}
	for _, tc := range []struct {
		name     string
		replicas int16
		put      func(k *kafka, c *Comparison) error
		want     Report
		missing  storedlog.Ranges
	}{
		{name: "all is there", replicas: 1, want: Report{Matched: 10}, put: func(k *kafka, c *Comparison) error {
			return c.CompareFrame(k.t.Context(), k.frame(3, k.log...), true)
		}},
		{name: "gaps", replicas: 1, want: Report{Matched: 7, Missing: 9}, missing: everything, put: func(k *kafka, c *Comparison) error {
			return c.CompareFrame(k.t.Context(), k.frame(1, append(k.log[1:5:5], k.log[7:]...)...), true)
		}},
		{name: "only some zones have a part", replicas: 1, want: Report{Matched: 10, Missing: 9}, missing: everything,
			put: func(k *kafka, c *Comparison) error {
				if err := c.CompareFrame(k.t.Context(), k.frame(1, k.log[0], k.log[5], k.log[6]), false); err != nil {
					return err
				}
				return c.CompareFrame(k.t.Context(), k.frame(1, append(k.log[1:5:5], k.log[7:]...)...), true)
			}},
		{name: "followers may skip", replicas: 3, want: Report{Matched: 7}, missing: everything[1:], put: func(k *kafka, c *Comparison) error {
			return c.CompareFrame(k.t.Context(), k.frame(1, append(k.log[1:5:5], k.log[7:]...)...), true)
		}},
		{name: "other bytes", replicas: 1, want: Report{Matched: 10, Mismatched: 1}, put: func(k *kafka, c *Comparison) error {
			return c.CompareFrame(k.t.Context(), k.frame(2, append(k.log[:10:10], changed(k.log[4]))...), true)
		}},
		{name: "a compacted topic", replicas: 1, want: Report{Matched: 10, NotInLog: 1}, put: func(k *kafka, c *Comparison) error {
			compact := "compact"
			if _, err := k.admin.AlterTopicConfigs(k.t.Context(),
				[]kadm.AlterConfig{{Name: "cleanup.policy", Value: &compact}}, topic); err != nil {
				return err
			}
			return c.CompareFrame(k.t.Context(), k.frame(2, append(k.log[:10:10], changed(k.log[4]))...), true)
		}},
		{name: "truncated under another leader", replicas: 1, want: Report{Matched: 10, NotInLog: 1}, put: func(k *kafka, c *Comparison) error {
			return c.CompareFrame(k.t.Context(), k.frame(2, append(k.log[:10:10], ofEpoch(9, k.log[4]))...), true)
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
			if err := tc.put(k, c); err != nil {
				t.Fatal(err)
			}
			got, err := c.Finish(t.Context(), true)
			if err != nil {
				t.Fatal(err)
			}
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

func TestADeletedTopic(t *testing.T) {
	k := newKafka(t, 1)
	c := New(k.client)
	f := k.frame(1, k.log...)
	if err := c.CompareFrame(t.Context(), f, true); err != nil {
		t.Fatal(err)
	}
	if _, err := k.admin.DeleteTopic(t.Context(), topic); err != nil {
		t.Fatal(err)
	}
	if err := c.CompareFrame(t.Context(), f, true); err != nil {
		t.Fatal(err)
	}
	r, err := c.Finish(t.Context(), true)
	if err != nil || r.Matched != 10 || r.NotInLog != 10 || len(r.Partitions) != 0 {
		t.Errorf("%+v, %v", r, err)
	}
}
