package relay

import (
	"testing"

	"github.com/walbridge/walbridge/server/relay/kafkaproto"
	"github.com/walbridge/walbridge/server/segment/segmenttest"
)

func TestFullResponses(t *testing.T) {
	const maxBytes = 1000
	batch := segmenttest.BatchOf(make([]byte, 600-segmenttest.Overhead), 0, 1, 0, 0)
	long := segmenttest.BatchOf(make([]byte, 2*maxBytes), 0, 1, 0, 0)
	f := fullStreaks{}
	for i, c := range []struct {
		records []byte
		want    int
	}{
		{batch, 0},
		{append(batch, batch[:400]...), 1}, // Kafka truncates at the limit,
		{long, 2},                          // except for the first batch.
		{append(batch, batch[:10]...), 3},
		{batch, 0},
		{long, 1},
	} {
		if got := f.observe(kafkaproto.Partition{To: len(c.records)}, c.records, maxBytes); got != c.want {
			t.Errorf("response %d: streak = %d, want %d", i, got, c.want)
		}
	}
}
