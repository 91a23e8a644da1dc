package daemon_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/backup/groupstore"
)

func TestGroupsAreStoredOnlyBesideAcceptedPins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, "old")
		d, original := s.startOriginal()
		store := func(startedAtMs int64) error {
			// The part is as large as the agent's.
			request := &walbridgev1.StoreGroupsRequest{StartedAtMs: startedAtMs, Part: 2, Content: make([]byte, 4<<20-1024)}
			_, err := d.client.StoreGroups(t.Context(), request)
			return err
		}
		require.NoError(t, store(5))
		wantError(t, store(-1), codes.InvalidArgument, "INVALID")

		original.Report.RetentionPins = nil // The controller has fenced the broker.
		original.run(d, time.Second)
		wantError(t, store(6), codes.Unavailable, "UNAVAILABLE")

		s.register("clone", forkOf(original, 30*time.Second)).run(d, 2*time.Second)
		wantError(t, store(7), codes.Unavailable, "UNAVAILABLE")

		want := groupstore.ID{Broker: broker, StartedAtMs: 5}.PartName(cluster, 2)
		require.Equal(t, []string{want}, s.objects(groupstore.Dir(cluster)))
	})
}
