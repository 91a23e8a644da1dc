//go:build integration

package daemon_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc/metadata"

	"github.com/walbridge/walbridge/server/daemon/tracing/tracingtest"
	"github.com/walbridge/walbridge/server/rpc/agenttest"
)

const uploadSpan = "walbridge.v1.WalService/CopyLogSegmentData"

// The daemon continues a caller's trace down to the buckets, and exports no spans for unsampled calls.
func TestTracePropagation(t *testing.T) {
	t.Parallel()
	spans, yaml := startCollector(t)
	d := startDaemon(t, yaml)
	traceID, callerID := []byte("0123456789abcdef"), []byte("01234567")
	traced := metadata.AppendToOutgoingContext(t.Context(), "traceparent", fmt.Sprintf("00-%x-%x-01", traceID, callerID))
	stored, err := newUpload(1000).Do(traced, d.Client())
	require.NoError(t, err)
	mustUpload(t, d, newUpload(1000))
	_, err = d.Client().Fetch(traced, agenttest.Whole(stored.GetLocation(), stored.GetSections()[0]))
	require.NoError(t, err)
	stopDaemon(t, d) // flushes the spans

	requireSpanPath(t, spans, callerID, uploadSpan, "combine.frame", "zone.append")
	requireSpanPath(t, spans, callerID, "walbridge.v1.WalService/FetchLogSegment", "zone.read")
	count := map[string]int{}
	for _, span := range spans.Spans() {
		require.Equal(t, traceID, span.GetTraceId(), "span of an unsampled call: %v", span)
		count[span.GetName()]++
	}
	require.GreaterOrEqual(t, count["zone.append"], 2, "want an append span for each bucket of the quorum")
}

// startCollector returns a collector and a daemon configuration that exports only traces sampled by the caller.
func startCollector(t *testing.T) (spans *tracingtest.Collector, yaml string) {
	t.Helper()
	spans, err := tracingtest.Start()
	require.NoError(t, err)
	t.Cleanup(spans.Close)
	return spans, fmt.Sprintf("tracing: {endpoint: %q, sample_ratio: 0}\n", spans.Endpoint())
}

// requireSpanPath requires a chain of nested spans below parentID, the last of which identifies an object.
func requireSpanPath(t *testing.T, spans *tracingtest.Collector, parentID []byte, names ...string) {
	t.Helper()
	var span *tracev1.Span
	for _, name := range names {
		span = spans.ChildSpan(parentID, name)
		require.NotNil(t, span, "no span %s below %x in %v", name, parentID, spans.Spans())
		parentID = span.GetSpanId()
	}
	require.Contains(t, span.String(), "walbridge.object")
}
