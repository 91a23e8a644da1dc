package replay

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A size that is too low would let retention.bytes delete records that a replay has reported as produced.
func TestSizeOfIsAnUpperBound(t *testing.T) {
	large := bytes.Repeat([]byte("x"), 1000)
	for name, r := range map[string]kgo.Record{
		"empty":        {},
		"key":          {Key: large},
		"value":        {Value: large},
		"header key":   {Headers: []kgo.RecordHeader{{Key: string(large)}}},
		"header value": {Headers: []kgo.RecordHeader{{Value: large}}},
		"many headers": {Headers: make([]kgo.RecordHeader, 1000)},
	} {
		encoded := kmsg.Record{Key: r.Key, Value: r.Value}
		for _, h := range r.Headers {
			encoded.Headers = append(encoded.Headers, kmsg.Header{Key: h.Key, Value: h.Value})
		}
		encoded.Length = int32(len(encoded.AppendTo(nil)))
		require.GreaterOrEqual(t, sizeOf(&r), int64(len(encoded.AppendTo(nil))), name)
	}
}

// Kafka's retention deletes a record of 1970 at once, but not one without a timestamp.
func TestTimestampZeroIsTheOldest(t *testing.T) {
	var s stats
	for _, ms := range []int64{5000, 0, -1} {
		s.add(&kgo.Record{Timestamp: time.UnixMilli(ms)})
	}
	require.Equal(t, time.UnixMilli(0), s.oldest)
	require.Equal(t, time.UnixMilli(5000), s.newest)
}
