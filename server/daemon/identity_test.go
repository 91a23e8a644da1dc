package daemon_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/rpc"
)

// withIdentity configures the zones' names and an identity that may be incomplete.
func withIdentity(cluster string, broker int32, localZone string) func(*daemon.Options) {
	return func(o *daemon.Options) {
		c := o.Config
		c.ClusterID, c.BrokerID, c.LocalZone = cluster, broker, localZone
		c.Zones = []config.Zone{{Name: "a"}, {Name: "b"}, {Name: "c"}}
	}
}

func asBroker(t *testing.T, cluster string, broker int32, rack string) context.Context {
	t.Helper()
	b, err := proto.Marshal(&walbridgev1.BrokerIdentity{ClusterId: cluster, BrokerId: broker, Rack: rack})
	require.NoError(t, err)
	return metadata.AppendToOutgoingContext(t.Context(), rpc.BrokerKey, string(b))
}

// openSession makes the only call of an agent that uploads nothing.
func (r *testDaemon) openSession(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	session, err := walbridgev1.NewAgentServiceClient(r.conn).Session(ctx)
	if err == nil {
		_, err = session.Recv()
	}
	return err
}

func TestIdentityFromAgent(t *testing.T) {
	r := launch(t, listenUnix(t), withIdentity("", -1, ""))
	<-r.listening
	_, err := r.tryUpload(t.Context())
	wantError(t, err, codes.Unavailable, "UNAVAILABLE")
	wantError(t, r.openSession(asBroker(t, "../other", broker, "")), codes.InvalidArgument, "INVALID")
	wantError(t, r.openSession(asBroker(t, cluster, -1, "")), codes.InvalidArgument, "INVALID")
	st := r.status(t)
	require.False(t, st.GetHealthy())
	require.Contains(t, st.GetWaitingFor(), "the broker's agent")
	for object := range r.zones[0].List(t.Context(), cluster) {
		require.Equal(t, backends.Object{}, object, "written without an identity")
	}

	agent := asBroker(t, cluster, broker, "b")
	require.NoError(t, r.openSession(agent), "the first call must not need a retry")
	<-r.ready
	_, err = r.tryUpload(agent)
	require.NoError(t, err)
	st = r.status(t)
	require.Equal(t, []any{cluster, int32(broker), "b", "b", "b"},
		[]any{st.GetClusterId(), st.GetBrokerId(), st.GetRack(), st.GetLocalZone(), st.GetZones()[0].GetName()})

	wantError(t, r.openSession(asBroker(t, cluster, broker+1, "b")), codes.FailedPrecondition, "IDENTITY")
	require.NoError(t, r.openSession(agent))
	st = r.status(t)
	require.False(t, st.GetHealthy())
	require.Contains(t, st.GetAgent().GetIdentityMismatch(), "restart the daemon")
}

func TestConfiguredIdentity(t *testing.T) {
	for _, tc := range []struct {
		name      string
		configure func(*daemon.Options)
		rack      string
		rejected  bool
		mismatch  string
	}{
		{"all equal", withIdentity(cluster, broker, "b"), "b", false, ""},
		{"only the cluster", withIdentity(cluster, -1, ""), "b", false, ""},
		{"rack without a bucket", withIdentity("", -1, "a"), "z", false, ""},
		{"other cluster", withIdentity("other", -1, ""), "b", true, `cluster_id is "other"`},
		{"other broker", withIdentity("", 8, ""), "b", true, "broker_id is 8"},
		{"other broker, complete", withIdentity(cluster, 8, "b"), "b", true, "broker_id is 8"},
		{"other zone", withIdentity("", -1, "a"), "b", false, `broker.rack is "b", but local_zone is "a"`},
		{"no zone", withIdentity(cluster, broker, ""), "b", false, "set local_zone"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := launch(t, listenUnix(t), tc.configure)
			if err := r.openSession(asBroker(t, cluster, broker, tc.rack)); tc.rejected {
				wantError(t, err, codes.FailedPrecondition, "IDENTITY")
			} else {
				require.NoError(t, err)
				<-r.ready
			}
			st := r.status(t)
			require.Contains(t, st.GetAgent().GetIdentityMismatch(), tc.mismatch)
			require.Equal(t, tc.mismatch == "", st.GetAgent().GetIdentityMismatch() == "", st)
			require.False(t, tc.mismatch != "" && st.GetHealthy())
		})
	}
}

func TestRackChangeRestartsTheDaemon(t *testing.T) {
	r := launch(t, listenUnix(t), withIdentity("", -1, ""))
	for _, rack := range []string{"", "z"} {
		require.NoError(t, r.openSession(asBroker(t, cluster, broker, rack)))
	}
	<-r.ready
	_ = r.openSession(asBroker(t, cluster, broker, "c")) // It races with the shutdown.
	require.ErrorContains(t, r.awaitExit(), "broker.rack has changed")
}
