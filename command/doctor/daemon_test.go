package doctor

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// startingDaemon waits for its buckets during its first openTime.
type startingDaemon struct {
	walbridgev1.AdminServiceClient
	started  time.Time
	openTime time.Duration
}

func (d startingDaemon) GetStatus(context.Context, *walbridgev1.GetStatusRequest, ...grpc.CallOption) (*walbridgev1.GetStatusResponse, error) {
	s := &walbridgev1.GetStatusResponse{Uptime: durationpb.New(time.Since(d.started)), AgentConnected: true}
	if time.Since(d.started) < d.openTime {
		s.WaitingFor = "a quorum of buckets"
	}
	return s, nil
}

func TestWaitsForANewDaemon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for openTime, wait := range map[time.Duration]time.Duration{0: 0, time.Second: time.Second, time.Hour: 5 * time.Second} {
			response, err := statusAfterStartup(t.Context(), startingDaemon{started: time.Now(), openTime: openTime})
			require.NoError(t, err)
			s := response.status
			require.Equal(t, wait, s.GetUptime().AsDuration())
			require.Equal(t, openTime > wait, s.GetWaitingFor() != "")
		}
	})
}
