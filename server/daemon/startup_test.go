package daemon_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/test/bufconn"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/rpc/agenttest"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// Until a quorum is available, the daemon is live, reports the cause in its status, and rejects backup uploads.
func TestStartWithoutQuorum(t *testing.T) {
	alive := make(chan struct{}, 1)
	outage := faulty.NewPlan(0)
	outage.Outage(faulty.Faults{Fail: 1})
	r := launch(t, listenUnix(t), func(o *daemon.Options) {
		for i := range o.Zones[1:] {
			o.Zones[i].Bucket = faulty.Wrap(o.Zones[i].Bucket, outage)
		}
		o.HeartbeatInterval = time.Millisecond
		o.OnHeartbeat = func() {
			select {
			case alive <- struct{}{}:
			default:
			}
		}
	})
	<-r.listening
	for range 3 { // The watchdog pings do not wait for zones.
		<-alive
	}
	var st *walbridgev1.GetStatusResponse
	eventually(t, "status names zone a", func() bool {
		st = r.status(t)
		return strings.Contains(st.GetWaitingFor(), "zone a")
	})
	require.False(t, st.GetHealthy())
	require.Contains(t, st.GetWaitingFor(), "a quorum of buckets")
	service := walbridgev1.WalService_ServiceDesc.ServiceName
	r.wantHealth(t, service, grpc_health_v1.HealthCheckResponse_NOT_SERVING)
	r.wantHealth(t, "", grpc_health_v1.HealthCheckResponse_SERVING)
	_, err := r.tryUpload(t.Context())
	wantError(t, err, codes.Unavailable, "UNAVAILABLE")
	require.ErrorContains(t, err, "waiting for a quorum of buckets")
	outage.Recover()
	<-r.ready
	r.upload(t)
	r.wantHealth(t, service, grpc_health_v1.HealthCheckResponse_SERVING)
	require.Empty(t, r.status(t).GetWaitingFor())
	require.NotZero(t, r.status(t).GetIncarnation())
}

func TestRelayStartsWithOneBucket(t *testing.T) {
	for name, faults := range map[string]faulty.Faults{"the others fail": {Fail: 1}, "the others hang": {Hang: 1}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				outage := faulty.NewPlan(0)
				outage.Outage(faults)
				f := connectAgent(t, launch(t, bufconn.Listen(1<<20), func(o *daemon.Options) {
					o.Zones[1].Bucket = faulty.Wrap(o.Zones[1].Bucket, outage)
					o.Zones[2].Bucket = faulty.Wrap(o.Zones[2].Bucket, outage)
				}))
				requireRelayWithoutQuorum(t, f)
				require.Contains(t, f.status(t).GetWaitingFor(), "a quorum of buckets")
			})
		})
	}
}

func TestRelayContinuesWithOneBucket(t *testing.T) {
	withRelay(t, func(t *testing.T, f relayFixture) {
		f.plans[1].Outage(faulty.Faults{Fail: 1})
		f.plans[2].Outage(faulty.Faults{Fail: 1})
		requireRelayWithoutQuorum(t, f)
		require.NotEmpty(t, f.status(t).GetGc().GetHaltReason())
	})
}

// requireRelayWithoutQuorum checks a daemon that reaches only zone a. It must store, serve and delete relayed records, and
// must neither store nor delete any backup data.
func requireRelayWithoutQuorum(t *testing.T, f relayFixture) {
	oldBackup := objectAt(time.Now().Add(-24*time.Hour), 0)
	oldBackup.Incarnation = 1
	beforeCrash := objectAt(time.Now(), 0)
	beforeCrash.Incarnation = incarnation.Relay
	f.put(t, oldBackup)
	f.put(t, beforeCrash)

	batch := agenttest.Batch(300_000)
	stored := f.store(t, batch)
	time.Sleep(2 * time.Minute)
	got, err := f.Fetch(t.Context(), stored)
	require.NoError(t, err)
	require.Equal(t, batch, got)

	time.Sleep(4*time.Minute + 30*time.Second)
	_, err = f.Fetch(t.Context(), stored)
	wantError(t, err, codes.NotFound, "NOT_FOUND")
	require.ErrorIs(t, f.zones[0].ReadAt(t.Context(), beforeCrash.Name(cluster), make([]byte, 1), 0), backends.ErrNotFound)
	require.NoError(t, f.zones[0].ReadAt(t.Context(), oldBackup.Name(cluster), make([]byte, 1), 0))

	_, err = f.tryUpload(t.Context())
	require.ErrorContains(t, err, "quorum")
	require.False(t, f.status(t).GetHealthy())
}

func TestStopWithoutQuorum(t *testing.T) {
	r := launch(t, listenUnix(t), func(o *daemon.Options) {
		outage := faulty.NewPlan(0)
		outage.Outage(faulty.Faults{Fail: 1})
		for i := range o.Zones {
			o.Zones[i].Bucket = faulty.Wrap(o.Zones[i].Bucket, outage)
		}
	})
	<-r.listening
	require.NoError(t, r.stop())
}
