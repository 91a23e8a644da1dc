package daemon_test

import (
	"bytes"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/test/bufconn"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/gcs"
	"github.com/walbridge/walbridge/backends/gcs/gcstest"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/server/backup/fence"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

const (
	gcsZones      = 3
	appendLatency = 5 * time.Millisecond
)

// gcsDaemon is a daemon with the default combiner and timeouts, on the fake of GCS. It needs a synctest bubble.
type gcsDaemon struct {
	*testDaemon
	server *gcstest.Server
	// warnings has the messages that the daemon has logged at WARN or above.
	warnings *bytes.Buffer
}

// startOnGCS starts a daemon on the buckets a, b and c, and fills its pool. The buckets are zonal, except for those named.
func startOnGCS(t *testing.T, regional ...string) gcsDaemon {
	return startOnFake(t, gcstest.Options{Regional: regional})
}

// startOnFake is like startOnGCS, with more options for the fake.
func startOnFake(t *testing.T, options gcstest.Options) gcsDaemon {
	options.Zonal = []string{"a", "b", "c"}
	options.Latency = gcstest.Rapid
	options.InMemory = true
	options.FencedCode = codes.FailedPrecondition
	// The tests assert latencies, so the fake's must not be random.
	options.Latency.Append = latency.Model{Base: appendLatency}
	options.Latency.Read = latency.Model{Base: gcstest.Rapid.Read.Base}
	server, err := gcstest.Start(options)
	require.NoError(t, err)
	t.Cleanup(server.Stop)
	d := gcsDaemon{server: server, warnings: new(bytes.Buffer)}
	d.testDaemon = startOn(t, bufconn.Listen(1<<20), func(o *daemon.Options) {
		o.Zones = d.openZones(t)
		o.Logger = slog.New(slog.NewTextHandler(d.warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
		o.Config.Combine = config.Default().Combine
		o.Config.Pool.MinDepth = 8 // As many failures in a row would open a circuit breaker.
		o.Config.Timeouts = config.Default().Timeouts
	})
	for range 8 { // Each writer takes an object.
		d.upload(t)
		time.Sleep(200 * time.Millisecond)
	}
	return d
}

func (d gcsDaemon) openZones(t *testing.T) (zones []backends.Zone) {
	for _, name := range []string{"a", "b", "c"} {
		b, err := gcs.Open(t.Context(), gcs.Options{Bucket: name, MaxWriters: 50, ClientOptions: d.server.ClientOptions()})
		require.NoError(t, err)
		zones = append(zones, backends.Zone{Name: name, Bucket: b})
	}
	return zones
}

// timeUpload returns the latency of an upload that does not wait for the combiner's interval.
func (d gcsDaemon) timeUpload(t *testing.T) time.Duration {
	time.Sleep(time.Duration(config.Default().Combine.Linger))
	start := time.Now()
	d.upload(t)
	elapsed := time.Since(start)
	synctest.Wait()
	return elapsed
}

func TestAckReadsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := startOnGCS(t)
		const uploads = 20
		calls, appends := d.server.Count(gcstest.Call), d.server.Count(gcstest.Append)
		for range uploads {
			require.Equal(t, appendLatency, d.timeUpload(t))
		}
		require.Equal(t, uploads*gcsZones, d.server.Count(gcstest.Append)-appends)
		require.Equal(t, calls, d.server.Count(gcstest.Call), "requests other than appends")

		// The pool replaces full objects, and checks the fence for them, while no ack waits.
		created := d.server.Count(gcstest.Create)
		for range 300 {
			require.Equal(t, appendLatency, d.timeUpload(t))
		}
		require.Greater(t, d.server.Count(gcstest.Create), created)
	})
}

func TestAckReadsFenceWithMixedBuckets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := startOnGCS(t, "c")
		require.GreaterOrEqual(t, d.timeUpload(t), appendLatency+gcstest.Rapid.Open)
	})
}

// After the loss of a disk, the restore seals the warm objects of the daemon that will serve the restored broker.
func TestDaemonContinuesAfterSeal(t *testing.T) {
	t.Run("the objects are used", func(t *testing.T) { testUploadsAfterSeal(t, 0) })
	t.Run("the objects expire", func(t *testing.T) { testUploadsAfterSeal(t, config.Default().MaxObjectOpenTime()) })
}

func testUploadsAfterSeal(t *testing.T, pause time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		d := startOnGCS(t)
		restorer, err := quorum.New(d.openZones(t), quorum.Options{})
		require.NoError(t, err)
		defer restorer.Close()
		markers := fence.Broker{Zones: restorer, Cluster: cluster, ID: broker}
		require.NoError(t, markers.Fence(t.Context(), 8, incarnation.Owner{}, restorer))
		time.Sleep(pause)

		_, err = d.tryUpload(t.Context())
		wantError(t, err, codes.FailedPrecondition, "FENCED")
		s := section(100)
		h := header(s)
		h.Entries[0].BrokerEpoch = 8
		for range 8 {
			response, err := d.copySections(t.Context(), h, 100, s)
			require.NoError(t, err)
			d.wantStored(t, response, s)
		}
		require.NoError(t, d.stop())
		require.NotContains(t, d.warnings.String(), "bucket is down")
	})
}
