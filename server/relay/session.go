package relay

import (
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
)

// agentGracePeriod is how long a heartbeat may be overdue before the agent falls back to direct fetches.
const agentGracePeriod = 200 * time.Millisecond

// Session implements walbridge.v1.RelayService.
func (r *Relay) Session(stream walbridgev1.RelayService_SessionServer) error {
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	go func() { cancel(r.receiveMetadata(stream)) }()
	var sent map[int32]*walbridgev1.Routes
	sentLocal := &walbridgev1.Routes{}
	for timer := (heartbeatTimer{activity: &r.activity}); ; {
		leaders, changed := r.links.leaders()
		next := timer.next(time.Now())
		response := &walbridgev1.SessionResponse{
			Leaders:                slices.Sorted(maps.Keys(leaders)),
			HeartbeatTimeoutMillis: uint32((next + agentGracePeriod).Milliseconds()),
			Routes:                 maps.Clone(leaders),
			ReportTraffic:          r.router.hasFollowers(time.Now()),
			UploadIntervalMicros:   uint32(r.opts.Policy.Interval(r.measurements()).Microseconds()),
		}
		maps.DeleteFunc(response.Routes, func(leader int32, routes *walbridgev1.Routes) bool {
			return sent[leader] == routes
		})
		sent = leaders
		if local := r.router.localRoutes(time.Now()); !proto.Equal(local, sentLocal) {
			response.LocalRoutes, sentLocal = local, local
		}
		if err := stream.Send(response); err != nil {
			return err
		}
		select {
		case <-changed:
		case <-time.After(next):
		case <-r.drained:
			return status.Error(codes.Unavailable, errStopping.Error())
		case <-ctx.Done():
			if err := context.Cause(ctx); !errors.Is(err, io.EOF) {
				return err
			}
			return nil
		}
	}
}

// receiveMetadata applies the agent's updates until the stream ends. It then clears the metadata, so that the daemon
// rejects new fetchers.
func (r *Relay) receiveMetadata(stream walbridgev1.RelayService_SessionServer) error {
	var last *clusterMetadata
	defer func() {
		if last != nil && r.metadata.CompareAndSwap(last, nil) {
			r.links.notify()
		}
	}()
	for {
		m, err := stream.Recv()
		if err != nil {
			return err
		}
		if m.GetClusterId() != r.opts.ClusterID || m.GetBrokerId() != r.opts.BrokerID {
			return status.Errorf(codes.FailedPrecondition,
				"identity mismatch: agent is broker %d of cluster %q, but this daemon serves broker %d of cluster %q",
				m.GetBrokerId(), m.GetClusterId(), r.opts.BrokerID, r.opts.ClusterID)
		}
		last = newClusterMetadata(m, last)
		r.metadata.Store(last)
		r.recordFetched(time.Now(), last, m.GetFetched())
		if m.GetTraffic() != nil {
			if err := r.router.update(time.Now(), last, m.GetTraffic(), r.storeState(last, m.GetTraffic())); err != nil {
				return status.Error(codes.InvalidArgument, err.Error())
			}
		}
		r.links.notify()
	}
}

// storeState returns the inputs of the routing policy that depend on the buckets.
func (r *Relay) storeState(md *clusterMetadata, report *walbridgev1.TrafficReport) storeState {
	readers := map[int32]bool{}
	for _, t := range report.GetTopics() {
		for _, f := range t.GetFollowers() {
			if md.checkPeer(f.GetBrokerId()) == nil {
				readers[f.GetBrokerId()] = true
			}
		}
	}
	policy := r.opts.Policy
	measured, load := r.measurements()
	return storeState{
		hasBucket: r.hasBucket(), latency: max(policy.Target, policy.Added(measured, policy.Interval(measured, load))),
		minRate: func(followers float64) float64 {
			return policy.MinRate(inlinepolicy.Load{Followers: followers, Reads: float64(len(readers))})
		},
	}
}

// Connect implements walbridge.v1.RelayService.
func (r *Relay) Connect(_ context.Context, m *walbridgev1.ConnectRequest) (*walbridgev1.ConnectResponse, error) {
	if err := r.links.check(m.GetLeader()); err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	id, t := r.tickets.issue(m.GetLeader())
	return &walbridgev1.ConnectResponse{
		Port: uint32(r.fetcherListener.Addr().(*net.TCPAddr).Port), Ticket: id[:], Proof: t.proof[:],
	}, nil
}
