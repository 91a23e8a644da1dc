package replay

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestFindConflicts(t *testing.T) {
	now := time.Now()
	defaults := map[string]string{
		"cleanup.policy": "delete", "message.timestamp.type": "CreateTime", "max.message.bytes": "1048588", "retention.bytes": "-1",
		"retention.ms": "604800000", "message.timestamp.before.max.ms": "9223372036854775807", "message.timestamp.after.max.ms": "3600000",
	}
	for _, tc := range []struct {
		name   string
		record kgo.Record
		config map[string]string
		want   string
	}{
		{"the Java producer's largest record", kgo.Record{Timestamp: now, Value: make([]byte, 1<<20-87)}, defaults, ""},
		{"no timestamp", kgo.Record{Timestamp: time.UnixMilli(-1)}, defaults, ""},
		{"large", kgo.Record{Timestamp: now, Value: make([]byte, 1<<20)}, defaults, "max.message.bytes"},
		{"larger than a segment", kgo.Record{Timestamp: now, Value: make([]byte, 1<<20)}, map[string]string{"segment.bytes": "1048576"}, "segment.bytes"},
		{"expired", kgo.Record{Timestamp: now.AddDate(0, 0, -8)}, defaults, "retention.ms"},
		{"in microseconds", kgo.Record{Timestamp: time.UnixMilli(now.UnixMicro())}, defaults, "message.timestamp.after.max.ms"},
		{"old", kgo.Record{Timestamp: now.Add(-time.Hour)}, map[string]string{"message.timestamp.before.max.ms": "1"}, "message.timestamp.before.max.ms"},
		{"Kafka 3", kgo.Record{Timestamp: now.Add(time.Hour)}, map[string]string{"message.timestamp.difference.max.ms": "1"}, "message.timestamp.difference.max.ms"},
		{"both policies", kgo.Record{Timestamp: now}, map[string]string{"cleanup.policy": "delete,compact"}, "cleanup.policy"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var records stats
			records.add(&tc.record)
			conflicts := findConflicts(tc.config, records, now)
			if tc.want == "" {
				require.Empty(t, conflicts)
				return
			}
			require.Len(t, conflicts, 1)
			require.Equal(t, tc.want, conflicts[0].Key)
			require.Empty(t, findConflicts(map[string]string{tc.want: conflicts[0].Value}, records, now), "the remedy must work")
		})
	}
}

// Kafka 3 allows segments that are smaller than a client's default batch.
func TestBatchesFitIntoASegment(t *testing.T) {
	config := map[string]string{"max.message.bytes": "1048588", "segment.bytes": "100000"}
	require.EqualValues(t, 100_000, batchLimit(config, stats{}))
	config["compression.type"] = "gzip"
	require.LessOrEqual(t, batchLimit(config, stats{})+maxGrowth(100_000), int64(100_000))
}
