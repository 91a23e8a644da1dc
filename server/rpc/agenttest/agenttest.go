// Package agenttest makes the relay's calls to a daemon, in place of a broker's agent.
package agenttest

import (
	"bytes"
	"context"

	"google.golang.org/grpc"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
)

// Topic is the only topic's name.
const Topic = "orders"

var id = bytes.Repeat([]byte{0xa1}, 16)

// Agent leads Topic, which is selected for the relay.
type Agent struct {
	Conn   grpc.ClientConnInterface
	Broker int32
}

// Report returns a SessionRequest with followers, each in another rack and with the relay enabled. It completes their
// topics with Topic's name and id.
func (a Agent) Report(followers ...*walbridgev1.FollowerTraffic) *walbridgev1.SessionRequest {
	topic := &walbridgev1.TopicTraffic{TopicId: id, Name: Topic, Rule: walbridgev1.TopicRule_TOPIC_RULE_LISTED, Relayed: true}
	r := &walbridgev1.SessionRequest{
		Enabled: true, Racks: map[int32]string{a.Broker: "a"}, Followers: followers,
		Traffic: &walbridgev1.TrafficReport{IntervalMillis: 500, Topics: []*walbridgev1.TopicTraffic{topic}},
	}
	for _, f := range followers {
		r.Racks[f.BrokerId], f.State = "b", &walbridgev1.FollowerState{}
		topic.Followers = append(topic.Followers, &walbridgev1.TopicFollower{BrokerId: f.BrokerId})
		for _, served := range f.Topics {
			served.TopicId, served.Name = id, Topic
		}
	}
	return r
}

// Batch returns a record batch of the given size for Copy.
func Batch(size int) []byte {
	return segmenttest.BatchOf(bytes.Repeat([]byte("s"), size-segmenttest.Overhead), 100, 10, 4, 0)
}

// Copy uploads each batch for its own partition, with two readers.
func (a Agent) Copy(ctx context.Context, batches ...[]byte) (*walbridgev1.CopyLogSegmentDataResponse, error) {
	return a.upload(ctx, walbridgev1.Durability_DURABILITY_RELAY, batches)
}

// BackUp uploads a batch for the backup.
func (a Agent) BackUp(ctx context.Context, batch []byte) error {
	_, err := a.upload(ctx, walbridgev1.Durability_DURABILITY_BACKUP, [][]byte{batch})
	return err
}

func (a Agent) upload(
	ctx context.Context, durability walbridgev1.Durability, batches [][]byte,
) (*walbridgev1.CopyLogSegmentDataResponse, error) {
	type request = walbridgev1.CopyLogSegmentDataRequest
	isRelayed := durability == walbridgev1.Durability_DURABILITY_RELAY
	header := &walbridgev1.CopyHeader{
		CombinedSegmentId: id,
		Durability:        durability,
	}
	trailer := &walbridgev1.CopyTrailer{}
	requests := []*request{{Payload: &walbridgev1.CopyLogSegmentDataRequest_Header{Header: header}}}
	for i, b := range batches {
		if isRelayed {
			header.Readers = append(header.Readers, &walbridgev1.Readers{Ids: []int32{1, 2}})
		}
		header.Entries = append(header.Entries, &framev1.Entry{
			TopicId: id, Topic: Topic, Partition: int32(i), SegmentId: id, LeaderEpoch: 4, BaseOffset: 100, LastOffset: 109,
			Lineage: []*framev1.EpochStart{{Epoch: 4}}, LogDirId: id, Length: uint32(len(b)),
		})
		trailer.Crc32C = append(trailer.Crc32C, backends.Checksum(b))
		requests = append(requests, &request{Payload: &walbridgev1.CopyLogSegmentDataRequest_Chunk{Chunk: b}})
	}
	stream, err := walbridgev1.NewWalServiceClient(a.Conn).CopyLogSegmentData(ctx)
	if err != nil {
		return nil, err
	}
	for _, r := range append(requests, &request{Payload: &walbridgev1.CopyLogSegmentDataRequest_Trailer{Trailer: trailer}}) {
		_ = stream.Send(r) // The response has the error.
	}
	return stream.CloseAndRecv()
}

// Fetch returns the batches of a stored copy.
func (a Agent) Fetch(ctx context.Context, stored *walbridgev1.CopyLogSegmentDataResponse) ([]byte, error) {
	return NewClient(a.Conn).Fetch(ctx, Whole(stored.GetLocation(), stored.GetSections()...))
}
