package relay

import (
	"bytes"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/cost"
	"github.com/walbridge/walbridge/server/cost/costmodel"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
	"github.com/walbridge/walbridge/server/relay/buffer"
	"github.com/walbridge/walbridge/server/relay/pointer"
)

// storeBatches writes one encrypted frame to the bucket of zone a, and returns a pointer to each batch.
func storeBatches(t *testing.T, bucket backends.Bucket, batches [][]byte) []pointer.Pointer {
	var sections []frame.Section
	for i, batch := range batches {
		entry := &framev1.Entry{TopicId: bytes.Repeat([]byte{1}, 16), Partition: int32(i), Relayed: true}
		sections = append(sections, frame.Section{Entry: entry, Chunks: [][]byte{batch}})
	}
	f, key, err := frame.EncodeEncrypted(frame.Identity{ClusterID: "c", BrokerID: 1, Incarnation: 1}, sections)
	require.NoError(t, err)
	object := &pointer.Object{Zone: "a", Key: key, DataPosition: int64(len(f.Bytes))}
	require.NoError(t, backends.Write(t.Context(), bucket, object.ID.Name("c"), f.Bytes))

	var pointers []pointer.Pointer
	dataLength := 0
	for _, batch := range batches {
		length := len(batch) + frame.EncryptionOverhead
		pointers = append(pointers, pointer.Pointer{Object: object, Position: dataLength, Length: length})
		dataLength += length
	}
	object.DataPosition -= int64(dataLength) // The data is at the end of the frame.
	return pointers
}

// A part of a read can begin and end anywhere: within a batch, between two batches, or in a gap that no pointer covers.
func TestReadIsIndependentOfPartSize(t *testing.T) {
	var batches [][]byte
	for i, size := range []int{3000, 1, 40, 700, 5000} {
		batches = append(batches, segmenttest.BatchOf(bytes.Repeat([]byte{byte(i + 1)}, size), 0, 1, 0, 0))
	}
	for _, partSize := range []int{7, 100, 1000, 4000, 1 << 20} {
		t.Run(strconv.Itoa(partSize), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				bucket := mem.New(mem.Options{})
				stored := storeBatches(t, bucket, batches)
				opts := Options{
					ClusterID: "c", Zones: []backends.Zone{{Name: "a", Bucket: bucket}},
					Policy: costmodel.New(cost.Storage{}, 0, time.Hour),
				}
				r := newReader(opts, &stats{}, buffer.NewBudget(16<<20))
				defer r.stop()
				r.partSize = partSize

				pointers := []pointer.Pointer{stored[4], stored[0], stored[1], stored[3]}
				got, err := r.fetch(t.Context(), pointers, opts.Policy.Coalescing().Reads(pointers))
				require.NoError(t, err)
				defer got.Free()
				require.Equal(t, slices.Concat(batches[4], batches[0], batches[1], batches[3]), got.Bytes)
			})
		})
	}
}
