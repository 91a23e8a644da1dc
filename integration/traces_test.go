package integration_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/collector"
	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

// A trace that the shim begins in a broker's JVM goes on in the daemon, in the copy's frame, and in the zones.
func TestTraceFromBrokerToZone(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a real broker")
	}
	spans, err := collector.Start()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(spans.Close)
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	d := uploadOneRecord(ctx, t, spans.Endpoint())
	t.Run("doctor", func(t *testing.T) { doctorFindsTheBrokerWell(ctx, t, d) })
	if err := d.Stop(ctx); err != nil { // It sends what it still has.
		t.Fatal(err)
	}
	ours := map[string]bool{}
	for _, s := range spans.Spans() {
		ours[string(s.GetSpanId())] = true
	}
	for _, s := range spans.Spans() {
		if s.GetName() != "walbridge.v1.WalService/CopyLogSegmentData" {
			continue
		}
		if len(s.GetParentSpanId()) == 0 || ours[string(s.GetParentSpanId())] {
			t.Errorf("the shim did not begin the trace of a copy: %v", s)
		}
		frame := spans.Under(s.GetSpanId(), "combine.frame")
		if frame == nil || spans.Under(frame.GetSpanId(), "zone.append") == nil {
			t.Errorf("the trace of a copy does not go on to a zone: %v", spans.Spans())
		}
		return
	}
	t.Errorf("no span of a copy: %v", spans.Spans())
}

// uploadOneRecord produces a record to a broker whose shim traces every call, and returns the daemon once it is stored.
// The configuration samples nothing by itself.
func uploadOneRecord(ctx context.Context, t *testing.T, endpoint string) *daemon.Daemon {
	t.Helper()
	dir := socketdir.New(t)
	bed, err := testbed.Start(ctx, testbed.Config{
		Dir: dir, Zones: 1, ZonesDir: filepath.Join(dir, "zones"), Upload: "orders",
		Kafka:   kafka.Config{Properties: map[string]string{"rwsm.config.trace.sample": "1"}},
		Daemons: fmt.Sprintf("tracing: {endpoint: %q, sample_ratio: 0}\n", endpoint),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(bed.Close)
	if err := bed.CreateTopic(ctx, "orders", 1, nil); err != nil {
		t.Fatal(err)
	}
	client, err := kgo.NewClient(bed.Client()...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	produced := client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("traced")})
	if err := produced.FirstErr(); err != nil {
		t.Fatal(err)
	}
	d := bed.Zones[0].Daemon
	if err := upload.AwaitEnd(ctx, d, bed.Admin(), []load.Partition{{Topic: "orders"}}); err != nil {
		t.Fatal(err)
	}
	return d
}

// doctorFindsTheBrokerWell fails unless the doctor has the agent's report, and finds nothing in it to warn of.
func doctorFindsTheBrokerWell(ctx context.Context, t *testing.T, d *daemon.Daemon) {
	var report string
	jar, err := artifact.AgentJar()
	if err != nil {
		t.Fatal(err)
	}
	err = await.Until(ctx, time.Minute, "the doctor has heard of the agent", func(ctx context.Context) error {
		out, err := d.Run(ctx, "doctor", "--agent", jar)
		if err == nil && strings.Contains(string(out), "no agent has reported") {
			err = errors.New(string(out))
		}
		report = string(out)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(report, "warning  broker") || !strings.Contains(report, " is readable") {
		t.Fatalf("the doctor has something against the broker: %s", report)
	}
}
