package relay

import (
	"testing"

	"github.com/walbridge/walbridge/server/relay/kafkaproto"
	"github.com/walbridge/walbridge/server/segment/segmenttest"
)

func TestFullResponses(t *testing.T) {
	const most = 1000
	batch := segmenttest.BatchOf(make([]byte, 600-segmenttest.Overhead), 0, 1, 0, 0)
	long := segmenttest.BatchOf(make([]byte, 2*most), 0, 1, 0, 0)
	f := full{}
	for i, c := range []struct {
		records []byte
		want    int
	}{
		{batch, 0},
		{append(batch, batch[:400]...), 1}, // Kafka cuts off what is too much,
		{long, 2},                          // but not the first batch.
		{append(batch, batch[:10]...), 3},
		{batch, 0},
		{long, 1},
	} {
		if got := f.next(kafkaproto.Partition{To: len(c.records)}, c.records, most); got != c.want {
			t.Errorf("response %d: %d full ones in a row, want %d", i, got, c.want)
		}
	}
}
