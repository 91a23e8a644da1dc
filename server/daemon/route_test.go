package daemon_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/test/bufconn"

	"github.com/walbridge/walbridge/backends"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/relay/health"
	"github.com/walbridge/walbridge/server/rpc/agenttest"
)

// startWithRoutes starts a daemon with a connected agent. It returns a function that copies a batch for the relay, and returns
// the reason for which the copy was declined.
func startWithRoutes(t *testing.T, checks ...backends.RouteCheck) (d *testDaemon, inlineReason func() string) {
	d = startOn(t, bufconn.Listen(1<<20), func(o *daemon.Options) { o.RouteChecks = checks })
	agent := agenttest.Agent{Conn: d.conn, Broker: broker}
	session, err := walbridgev1.NewAgentServiceClient(d.conn).Session(t.Context())
	require.NoError(t, err)
	require.NoError(t, session.Send(agent.Report(&walbridgev1.FollowerTraffic{BrokerId: 2})))
	return d, func() string {
		synctest.Wait()
		response, copyErr := agent.Copy(t.Context(), agenttest.Batch(300_000))
		require.NoError(t, copyErr)
		return response.GetInlineReason()
	}
}

func TestRelayWaitsForFirstRouteCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, inlineReason := startWithRoutes(t, func(ctx context.Context) backends.Route {
			<-ctx.Done()
			return backends.Route{Kind: backends.RouteUnknown}
		})
		require.Equal(t, "route_check", inlineReason())
		d.upload(t) // The backup does not wait.
		time.Sleep(10 * time.Second)
		require.Empty(t, inlineReason())
	})
}

// One bucket behind a NAT gateway suspends the relay, until a check succeeds with another result.
func TestRouteIsCheckedPeriodically(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var kind atomic.Int64
		kind.Store(int64(backends.RouteFree))
		free := func(context.Context) backends.Route { return backends.Route{Kind: backends.RouteFree} }
		changing := func(context.Context) backends.Route {
			return backends.Route{Kind: backends.RouteKind(kind.Load()), Finding: backends.Finding{Remedy: "add an endpoint"}}
		}
		d, inlineReason := startWithRoutes(t, free, changing)
		require.Empty(t, inlineReason())

		for _, step := range []struct {
			kind  backends.RouteKind
			after time.Duration
			want  string
		}{
			{backends.RouteNAT, 5 * time.Minute, "nat_route"},
			{backends.RouteUnknown, 3 * time.Minute, "nat_route"},
			{backends.RouteMayCharge, time.Minute, ""},
			{backends.RouteNAT, 5 * time.Minute, "nat_route"},
		} {
			kind.Store(int64(step.kind))
			time.Sleep(step.after)
			require.Equal(t, step.want, inlineReason(), step)
		}

		// This is the view of status --cluster.
		merged := health.Merge(map[int32]health.Report{broker: {Status: d.status(t).GetRelay()}})
		require.Len(t, merged.GetProblems(), 1)
		require.Equal(t, "add an endpoint", merged.GetProblems()[0].GetCause().GetRemedy())
		require.Equal(t, walbridgev1.BucketRouteState_BUCKET_ROUTE_STATE_NAT, merged.GetBucketRoutes()[broker].GetState())
	})
}
