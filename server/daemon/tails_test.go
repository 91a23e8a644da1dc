package daemon_test

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
)

// tail is what the daemon says of a log.
type tail struct {
	from, heldTo int64
	batches      []byte
}

func (r *running) tail(t *testing.T, oldest []byte, end int64) (got tail) {
	t.Helper()
	log := &walbridgev1.LocalLog{TopicId: id16, StartOffset: 100, EndOffset: end}
	if end > 100 {
		log.Lineage = []*framev1.EpochStart{{Epoch: 4, StartOffset: 50}}
	}
	stream, err := r.client.ReadTails(t.Context(), &walbridgev1.ReadTailsRequest{
		ClusterId: cluster, BrokerId: broker, OldestExtent: oldest, Logs: []*walbridgev1.LocalLog{log},
	})
	for err == nil {
		var m *walbridgev1.ReadTailsResponse
		m, err = stream.Recv()
		got.from, got.heldTo = max(got.from, m.GetStartOffset()), max(got.heldTo, m.GetDurableEndOffset())
		got.batches = append(got.batches, m.GetChunk()...)
	}
	if !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	return got
}

// A log gets the end that it lacks. What an earlier start of the daemon has stored needs no upload again, if the agent remembers nothing:
// then the daemon keeps it.
func TestTails(t *testing.T) {
	began := time.Now().Add(-time.Hour)
	id := frame.ObjectID{Broker: broker, Incarnation: uint32(began.Sub(incarnation.Time(0)).Seconds())}
	id.ULID = ulid.MustNew(ulid.Timestamp(began.Add(time.Minute)), ulid.DefaultEntropy())
	s := section(100)
	r := start(t, func(o *daemon.Options) {
		var before running
		for _, z := range o.Zones {
			before.zones = append(before.zones, z.Bucket)
		}
		before.put(t, id)
	})
	if got := r.tail(t, nil, 100); got.from != 100 || !bytes.Equal(got.batches, s) || got.heldTo != 110 {
		t.Errorf("a log without records: %+v", got)
	}
	if got := r.tail(t, nil, 110); len(got.batches) > 0 || got.heldTo != 110 {
		t.Errorf("a log that is whole: %+v", got)
	}
	extent, err := frame.Extent{Object: id, Length: 200}.AppendBinary(nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := r.tail(t, extent, 100); !bytes.Equal(got.batches, s) || got.heldTo != 0 {
		t.Errorf("an agent that remembers something: %+v", got)
	}
	if _, err := r.copySections(t.Context(), header(s), 100, s); err != nil {
		t.Fatal(err)
	}
	if got := r.tail(t, nil, 110); got.heldTo != 0 {
		t.Errorf("a log of which this start has stored something: %+v", got)
	}
}

// One log waits for a zone that has its only good copy. The others do not.
func TestATailThatCannotBeReadNow(t *testing.T) {
	r := start(t, nil)
	s := section(100)
	if _, err := r.copySections(t.Context(), header(s, s), 100, s, s); err != nil {
		t.Fatal(err)
	}
	for _, zone := range r.zones[:2] {
		for o, err := range zone.List(t.Context(), cluster) {
			if err != nil {
				t.Fatal(err)
			}
			object := make([]byte, o.Size)
			if err := zone.ReadAt(t.Context(), o.Name, object, 0); err != nil || o.Size < 200 {
				continue // Not the frame.
			}
			object[len(object)-1] ^= 1 // of the last section
			_, err := zone.Delete(t.Context(), []string{o.Name})
			if err := errors.Join(err, backends.Write(t.Context(), zone, o.Name, object)); err != nil {
				t.Fatal(err)
			}
		}
	}
	r.plans[2].Set(faulty.Faults{Fail: 1}, faulty.Read)
	stream, err := r.client.ReadTails(t.Context(), &walbridgev1.ReadTailsRequest{ClusterId: cluster, BrokerId: broker, Logs: []*walbridgev1.LocalLog{
		{TopicId: id16, Partition: 0, StartOffset: 100, EndOffset: 100}, {TopicId: id16, Partition: 1, StartOffset: 100, EndOffset: 100},
	}})
	if err != nil {
		t.Fatal(err)
	}
	var bytes, problems [2]int
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		bytes[m.GetLog()] += len(m.GetChunk())
		problems[m.GetLog()] += min(len(m.GetError()), 1)
	}
	if bytes != [2]int{100, 0} || problems != [2]int{0, 1} {
		t.Errorf("got %d bytes and %d problems", bytes, problems)
	}
}
