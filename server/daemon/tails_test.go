package daemon_test

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
)

// tail is the result of ReadTails for one log.
type tail struct {
	from, durableEnd int64
	batches          []byte
}

func (r *testDaemon) tail(t *testing.T, oldest []byte, end int64) (got tail) {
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
		got.from, got.durableEnd = max(got.from, m.GetStartOffset()), max(got.durableEnd, m.GetDurableEndOffset())
		got.batches = append(got.batches, m.GetChunk()...)
	}
	if !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	return got
}

// ReadTails returns the records missing from the end of a log. Without a checkpoint, objects of earlier incarnations
// are retained, so they count as durable and need not be uploaded again.
func TestReadTails(t *testing.T) {
	origin := time.Now().Add(-time.Hour)
	id := frame.ObjectID{Broker: broker, Incarnation: uint32(origin.Sub(incarnation.Time(0)).Seconds())}
	id.ULID = ulid.MustNew(ulid.Timestamp(origin.Add(time.Minute)), ulid.DefaultEntropy())
	s := section(100)
	r := start(t, func(o *daemon.Options) {
		var before testDaemon
		for _, z := range o.Zones {
			before.zones = append(before.zones, z.Bucket)
		}
		before.put(t, id)
	})
	if got := r.tail(t, nil, 100); got.from != 100 || !bytes.Equal(got.batches, s) || got.durableEnd != 110 {
		t.Errorf("empty log: %+v", got)
	}
	if got := r.tail(t, nil, 110); len(got.batches) > 0 || got.durableEnd != 110 {
		t.Errorf("complete log: %+v", got)
	}
	extent, err := frame.Extent{Object: id, Length: 200}.AppendBinary(nil)
	require.NoError(t, err)
	if got := r.tail(t, extent, 100); !bytes.Equal(got.batches, s) || got.durableEnd != 0 {
		t.Errorf("with a checkpoint: %+v", got)
	}
	if _, err := r.copySections(t.Context(), header(s), 100, s); err != nil {
		t.Fatal(err)
	}
	if got := r.tail(t, nil, 110); got.durableEnd != 0 {
		t.Errorf("after an upload by this incarnation: %+v", got)
	}
}

// If the only intact replica of a section is unreachable, ReadTails fails only for that log.
func TestReadTailsIsolatesFailures(t *testing.T) {
	r := start(t, nil)
	s := section(100)
	resp, err := r.copySections(t.Context(), header(s, s), 100, s, s)
	require.NoError(t, err)
	extent, err := frame.ParseExtent(resp.GetExtent())
	require.NoError(t, err)
	name := extent.Object.Name(cluster)
	for _, zone := range r.zones[:2] {
		object := make([]byte, extent.Length)
		eventually(t, "the zone has the frame", func() bool { return zone.ReadAt(t.Context(), name, object, 0) == nil })
		_, err = zone.Delete(t.Context(), []string{name})
		require.NoError(t, err)
		require.NoError(t, backends.Write(t.Context(), zone, name, flipLastBit(object))) // corrupts the second section
	}
	r.plans[2].Set(faulty.Faults{Fail: 1}, faulty.Read)
	stream, err := r.client.ReadTails(t.Context(), &walbridgev1.ReadTailsRequest{
		ClusterId: cluster, BrokerId: broker, Logs: []*walbridgev1.LocalLog{
			{TopicId: id16, Partition: 0, StartOffset: 100, EndOffset: 100},
			{TopicId: id16, Partition: 1, StartOffset: 100, EndOffset: 100},
		},
	})
	require.NoError(t, err)
	var bytes, problems [2]int
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		require.NoError(t, err)
		bytes[m.GetLog()] += len(m.GetChunk())
		problems[m.GetLog()] += min(len(m.GetError()), 1)
	}
	if bytes != [2]int{100, 0} || problems != [2]int{0, 1} {
		t.Errorf("got %d bytes and %d problems", bytes, problems)
	}
}
