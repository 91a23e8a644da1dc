package relay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
)

const (
	// Heartbeats are frequent for activePeriod after a write or read has begun, which exceeds its timeout. The agent can
	// then tell a hung daemon from a slow bucket. Otherwise they are rare, because wakeups dominate an idle daemon's CPU.
	activeHeartbeat, idleHeartbeat = 100 * time.Millisecond, time.Second
	activePeriod                   = 3 * time.Second
	// maxFetchBytes bounds a relayed fetch. A fetcher has one in flight, and at 200 MB/s it has about 10 MB.
	maxFetchBytes = 32 << 20
)

// metadata is an immutable snapshot of the agent's state. It is nil while no agent is connected.
type metadata struct {
	enabled       bool
	rack          string
	racks         map[int32]string
	routingConfig *walbridgev1.RoutingConfig
}

// isCrossAZ reports whether the other broker is known to be in another rack, and isSameRack the opposite.
func (md *metadata) isCrossAZ(other int32) bool {
	return md.rack != "" && md.racks[other] != "" && md.racks[other] != md.rack
}

func (md *metadata) isSameRack(other int32) bool { return md.rack != "" && md.racks[other] == md.rack }

// Session serves the stream of walbridge.v1.RelayService until it ends or ctx is done.
func (r *Relay) Session(ctx context.Context, stream walbridgev1.RelayService_SessionServer) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() { cancel(r.receive(stream)) }()
	for {
		if err := stream.Send(r.pacing()); err != nil {
			return err
		}
		next := idleHeartbeat
		if time.Since(time.Unix(0, r.activeAt.Load())) < activePeriod {
			next = activeHeartbeat
		}
		select {
		case <-r.changed:
		case <-time.After(next):
		case <-ctx.Done():
			if err := context.Cause(ctx); !errors.Is(err, io.EOF) {
				return err
			}
			return nil
		}
	}
}

// pacing returns the policy's current sizes and intervals.
func (r *Relay) pacing() *walbridgev1.SessionResponse {
	policy, reason := r.opts.Policy, health.StoreUnavailable
	if s := r.store.Load(); s != nil {
		reason = s.InlineReason()
	}
	if cause := r.suspension(); cause.Reason != "" {
		reason = cause.Reason
	}
	plan := r.plan()
	return &walbridgev1.SessionResponse{
		UploadIntervalMicros: uint32(plan.Interval.Microseconds()),
		ObjectBytes:          uint32(plan.ObjectSize),
		CopyPerReader:        plan.PerReader,
		WithholdMillis:       uint32(policy.Withhold().Milliseconds()),
		InlineReason:         string(reason),
		FetchBytes:           uint32(min(r.opts.BufferSize/4, maxFetchBytes)),
	}
}

func (r *Relay) notify() {
	select {
	case r.changed <- struct{}{}:
	default: // A response is already due.
	}
}

// markActive selects the frequent heartbeats, and returns the current time.
func (r *Relay) markActive() time.Time {
	now := time.Now()
	if now.Sub(time.Unix(0, r.activeAt.Swap(now.UnixNano()))) >= activePeriod {
		r.notify()
	}
	return now
}

// receive applies the agent's requests until the stream ends, and then clears the metadata.
func (r *Relay) receive(stream walbridgev1.RelayService_SessionServer) error {
	var md *metadata
	defer func() { r.metadata.CompareAndSwap(md, nil) }()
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
		md = &metadata{m.GetEnabled(), m.GetRacks()[r.opts.BrokerID], m.GetRacks(), m.GetRoutingConfig()}
		r.metadata.Store(md)
		r.clients.Store(m.GetClients())
		r.recordServed(md, m.GetFollowers())
		if report := m.GetTraffic(); report != nil {
			r.markNeeded()
			if err := r.topics.update(time.Now(), md, report); err != nil {
				return status.Error(codes.InvalidArgument, fmt.Sprint("traffic: ", err))
			}
		}
		r.notify()
	}
}
