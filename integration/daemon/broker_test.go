//go:build integration

package daemon_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

func TestBrokerDiagnostics(t *testing.T) {
	t.Parallel()
	spans, yaml := startCollector(t)
	c := fixture.Start(t, testbed.Config{
		Zones: 1, ZonesDir: socketdir.New(t), Upload: "orders", DaemonYAML: yaml,
		Kafka: kafka.Config{Properties: map[string]string{"rwsm.config.trace.sample": "1"}},
	})
	d := c.Zones[0].Daemon
	require.NoError(t, c.CreateTopic(t.Context(), "orders", 1, nil))
	producer := c.Produce(t, load.SteadyConfig{Topic: "orders", Partitions: 1, Rate: 10})
	require.NoError(t, producer.AwaitAcks(t.Context(), 1))
	require.NoError(t, producer.Stop(t.Context()))
	require.NoError(t, upload.AwaitEnd(t.Context(), d, c.Admin(), []load.Partition{{Topic: "orders"}}))

	t.Run("doctor reports a healthy broker", func(t *testing.T) {
		jar, err := artifact.AgentJar()
		require.NoError(t, err)
		statusCommand(d.Target()).await(t, 0, "walbridge.backup.topics: orders")
		require.NotContains(t, doctorCommand(d).with("--agent", jar).await(t, 0, "running: traffic accounting, backup"), "warning  broker")
	})
	t.Run("trace starts in the shim", func(t *testing.T) {
		stopDaemon(t, d) // flushes the spans
		all := spans.Spans()
		// A frame is the child of its first upload. The other uploads only link to it.
		i := slices.IndexFunc(all, func(span *tracev1.Span) bool {
			return span.GetName() == uploadSpan && spans.ChildSpan(span.GetSpanId(), "combine.frame") != nil
		})
		require.GreaterOrEqual(t, i, 0, "no upload span with a frame in %v", all)
		require.NotEmpty(t, all[i].GetParentSpanId())
		for _, span := range all {
			require.NotEqual(t, span.GetSpanId(), all[i].GetParentSpanId(), "the daemon started the trace")
		}
		requireSpanPath(t, spans, all[i].GetSpanId(), "combine.frame", "zone.append")
	})
}
