package routing_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/routing"
)

func TestProducerRemedy(t *testing.T) {
	for producer, want := range map[string]string{
		`window: 5 partition_bytes_per_second: 2e6`:  "set at least batch.size=65536, with linger.ms=10",
		`window: 5 partition_bytes_per_second: 20e6`: "set at least batch.size=524288, with linger.ms=10",
		`window: 5 bytes_per_second: 150e6`: "set at least batch.size=32768, " +
			"and use 3 producer instances or compression",
		`window: 1 partition_bytes_per_second: 1e6`: "if it waits for each response, send asynchronously; " +
			"otherwise set at least batch.size=131072, and select its topics",
		`window: 1 partition_bytes_per_second: 2e6 transactional: true`: "set at least batch.size=262144, " +
			"and commit at most every 400 ms (Streams: commit.interval.ms)",
		`window: 5 requests_per_second: 3000`: "set at least batch.size=32768, with linger.ms=30",
		`window: 1 throttled: true`:           "raise its quota: throttling suspends produce pipelining",
	} {
		var p walbridgev1.Producer
		require.NoError(t, prototext.Unmarshal([]byte("load: 1 latency_seconds: 0.032 "+producer), &p))
		require.Equal(t, want, routing.Remedy(&p), producer)
	}
	require.Contains(t, routing.Remedy(&walbridgev1.Producer{Window: 1, Transactional: true, Load: 0.1}), "none")
}
