package daemon_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/walbridge/walbridge/backends/gcs/gcstest"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/config"
)

// maxReopenLatency is the limit for an ack that must wait until the pool has created a new object and checked the fence.
const maxReopenLatency = 120 * time.Millisecond

func TestBackendsHeal(t *testing.T) {
	run := func(name string, test func(*testing.T)) {
		t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
	}
	run("dead connections", testDeadConnections)
	run("vanished bucket", testVanishedBucket)
	for _, tc := range []struct {
		code                  codes.Code
		timeout, pause, limit time.Duration
	}{
		// The SDK reconnects these streams.
		{codes.Aborted, time.Minute, 2 * time.Second, appendLatency},
		{codes.Aborted, time.Minute, 100 * time.Second, appendLatency},
		// The SDK gives these streams up, after a few reconnects or at once.
		{codes.Aborted, 5 * time.Second, 100 * time.Second, maxReopenLatency},
		{codes.Canceled, 30 * time.Second, 2 * time.Second, maxReopenLatency},
		{codes.Unknown, 30 * time.Second, 100 * time.Second, maxReopenLatency},
		{codes.Unauthenticated, 30 * time.Second, 100 * time.Second, maxReopenLatency},
	} {
		run(fmt.Sprintf("streams expire with %v after %v, upload every %v", tc.code, tc.timeout, tc.pause), func(t *testing.T) {
			d := startOnFake(t, gcstest.Options{IdleTimeout: tc.timeout, IdleCode: tc.code})
			var latencies []time.Duration
			for start := time.Now(); time.Since(start) < 5*time.Minute; {
				time.Sleep(tc.pause)
				latencies = append(latencies, d.timeUpload(t))
			}
			t.Logf("the slowest ack took %v; %d objects were created", slices.Max(latencies), d.server.Count(gcstest.Create))
			require.LessOrEqual(t, slices.Max(latencies), tc.limit)
			require.NoError(t, d.stop())
			require.NotContains(t, d.warnings.String(), "bucket is down")
		})
	}
}

func testDeadConnections(t *testing.T) {
	d := startOnGCS(t)
	d.server.DropConnections()
	tryUpload := func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := d.tryUpload(ctx)
		return err
	}
	start := time.Now()
	require.Error(t, tryUpload())
	for tryUpload() != nil {
		require.Less(t, time.Since(start), 2*time.Minute, "uploads still fail")
		time.Sleep(time.Second)
	}
	t.Logf("the first upload succeeded after %v", time.Since(start))

	time.Sleep(time.Minute)
	for range 20 {
		require.LessOrEqual(t, d.timeUpload(t), maxReopenLatency)
	}
	require.Empty(t, d.downZones(t))

	// An object whose check of the fence has failed needs a read for each ack, but only until it expires.
	time.Sleep(config.Default().MaxObjectOpenTime())
	for range 20 {
		require.Equal(t, appendLatency, d.timeUpload(t))
	}
}

func testVanishedBucket(t *testing.T) {
	d := startOnGCS(t)
	d.server.DeleteBucket("b")
	for range 10 {
		d.upload(t)
		time.Sleep(time.Second)
	}
	require.Equal(t, []string{"b"}, d.downZones(t))
}

func (d gcsDaemon) downZones(t *testing.T) (names []string) {
	for _, z := range d.status(t).GetZones() {
		if z.GetState() == walbridgev1.ZoneState_ZONE_STATE_DOWN {
			names = append(names, z.GetName())
		}
	}
	return names
}
