package daemon_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/walbridge/walbridge/backends/faulty"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/daemon"
)

// Until a quorum is available, the daemon is live, reports the cause in its status, and rejects uploads.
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
