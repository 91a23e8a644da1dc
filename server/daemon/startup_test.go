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
	listening, alive := make(chan struct{}), make(chan struct{}, 1)
	outage := faulty.NewPlan(0)
	outage.Outage(faulty.Faults{Fail: 1})
	r := launch(t, listenUnix(t), func(o *daemon.Options) {
		for i := range o.Zones[1:] {
			o.Zones[i].Bucket = faulty.Wrap(o.Zones[i].Bucket, outage)
		}
		o.OnListening = func() { close(listening) }
		o.HeartbeatInterval = time.Millisecond
		o.OnHeartbeat = func() {
			select {
			case alive <- struct{}{}:
			default:
			}
		}
	})
	<-listening
	for range 3 { // The watchdog pings do not wait for zones.
		<-alive
	}
	var st *walbridgev1.GetStatusResponse
	eventually(t, "status names zone a", func() bool {
		st = r.status(t)
		return strings.Contains(st.GetWaitingFor(), "zone a")
	})
	if st.GetHealthy() || !strings.Contains(st.GetWaitingFor(), "a quorum of buckets") {
		t.Errorf("got %v", st)
	}
	service := walbridgev1.WalService_ServiceDesc.ServiceName
	r.wantHealth(t, service, grpc_health_v1.HealthCheckResponse_NOT_SERVING)
	r.wantHealth(t, "", grpc_health_v1.HealthCheckResponse_SERVING)
	s := section(100)
	_, err := r.copySections(t.Context(), header(s), 100, s)
	wantError(t, err, codes.Unavailable, "UNAVAILABLE")
	require.ErrorContains(t, err, "waiting for a quorum of buckets")
	outage.Recover()
	<-r.ready
	if _, err = r.copySections(t.Context(), header(s), 100, s); err != nil {
		t.Error(err)
	}
	r.wantHealth(t, service, grpc_health_v1.HealthCheckResponse_SERVING)
	st, err = r.client.GetStatus(t.Context(), &walbridgev1.GetStatusRequest{})
	if err != nil || st.GetWaitingFor() != "" || st.GetIncarnation() == 0 {
		t.Errorf("got %v, %v", st, err)
	}
}

func TestStopWithoutQuorum(t *testing.T) {
	listening := make(chan struct{})
	r := launch(t, listenUnix(t), func(o *daemon.Options) {
		outage := faulty.NewPlan(0)
		outage.Outage(faulty.Faults{Fail: 1})
		for i := range o.Zones {
			o.Zones[i].Bucket = faulty.Wrap(o.Zones[i].Bucket, outage)
		}
		o.OnListening = func() { close(listening) }
	})
	<-listening
	if err := r.stop(); err != nil {
		t.Error(err)
	}
}
