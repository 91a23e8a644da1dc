package relay

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
)

const (
	// activeHeartbeat is the interval of the responses while writes or reads may be in progress. It lets the agent tell a
	// hung daemon from a slow bucket.
	activeHeartbeat = 100 * time.Millisecond
	// idleHeartbeat is the interval at other times. It is long, because wakeups dominate an idle daemon's CPU time.
	idleHeartbeat = time.Second
	// activePeriod is how long activeHeartbeat applies after a write or read has begun. It exceeds their timeouts.
	activePeriod = 3 * time.Second

	// maxFetchBytes bounds a relayed fetch. A fetcher has one fetch in flight, which has about 10 MB at 200 MB/s.
	maxFetchBytes = 32 << 20
	// minFetchesPerBuffer bounds a relayed fetch to a fraction of relay.buffer_size.
	minFetchesPerBuffer = 4
)

// metadata is an immutable snapshot of the agent's view of its broker and the cluster.
type metadata struct {
	// isEnabled is set if the broker has the relay enabled.
	isEnabled bool
	// rack is this broker's broker.rack, or empty if that is not set.
	rack string
	// racks has the racks of all known brokers, by broker id.
	racks         map[int32]string
	routingConfig *walbridgev1.RoutingConfig
}

// isCrossAZ reports whether the other broker is known to be in another rack.
func (md *metadata) isCrossAZ(other int32) bool {
	return md.rack != "" && md.racks[other] != "" && md.racks[other] != md.rack
}

// isSameRack reports whether the other broker is known to be in this broker's rack.
func (md *metadata) isSameRack(other int32) bool { return md.rack != "" && md.racks[other] == md.rack }

// Session serves the Session stream of walbridge.v1.AgentService until it ends or ctx is done. It sends a response whenever the
// pacing may have changed, and otherwise as a heartbeat.
func (r *Relay) Session(ctx context.Context, stream walbridgev1.AgentService_SessionServer) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() { cancel(r.receive(stream)) }()
	for {
		if err := stream.Send(r.pacing()); err != nil {
			return err
		}
		select {
		case <-r.responseDue:
		case <-time.After(r.heartbeatInterval()):
		case <-ctx.Done():
			cause := context.Cause(ctx)
			if errors.Is(cause, io.EOF) {
				return nil // The agent has closed the stream.
			}
			return cause
		}
	}
}

func (r *Relay) heartbeatInterval() time.Duration {
	lastActive := time.Unix(0, r.lastActiveNanos.Load())
	if time.Since(lastActive) < activePeriod {
		return activeHeartbeat
	}
	return idleHeartbeat
}

// pacing returns the sizes and the intervals with which the agent should currently upload and fetch.
func (r *Relay) pacing() *walbridgev1.SessionResponse {
	plan := r.plan()
	fetchBytes := min(r.opts.BufferSize/minFetchesPerBuffer, maxFetchBytes)
	return &walbridgev1.SessionResponse{
		CopyIntervalMicros: uint32(plan.Interval.Microseconds()),
		ObjectBytes:        uint32(plan.ObjectSize),
		CopyPerReader:      plan.PerReader,
		WithholdMillis:     uint32(r.opts.Policy.Withhold().Milliseconds()),
		InlineReason:       string(r.inlineReason()),
		FetchBytes:         uint32(fetchBytes),
	}
}

// inlineReason returns why followers should not wait for uploads, or "" if they should.
func (r *Relay) inlineReason() health.Reason {
	suspension := r.suspension()
	if suspension.Reason != "" {
		return suspension.Reason
	}
	store := r.store.Load()
	if store == nil {
		return health.StoreUnavailable
	}
	return store.InlineReason()
}

// notifyAgent makes the session send a response now. It never blocks.
func (r *Relay) notifyAgent() {
	select {
	case r.responseDue <- struct{}{}:
	default: // A response is already due.
	}
}

// markActive records the start of a write or a read. After an idle period, it starts the frequent heartbeats at once.
func (r *Relay) markActive(now time.Time) {
	previousNanos := r.lastActiveNanos.Swap(now.UnixNano())
	idleTime := now.Sub(time.Unix(0, previousNanos))
	if idleTime >= activePeriod {
		r.notifyAgent()
	}
}

// receive applies the agent's requests until the stream ends, and returns why it has ended.
func (r *Relay) receive(stream walbridgev1.AgentService_SessionServer) error {
	var md *metadata
	// Clear the metadata at the end, unless a newer session has replaced it.
	defer func() { r.metadata.CompareAndSwap(md, nil) }()
	for {
		request, err := stream.Recv()
		if err != nil {
			return err
		}
		md = &metadata{
			isEnabled:     request.GetEnabled(),
			rack:          request.GetRacks()[r.opts.BrokerID],
			racks:         request.GetRacks(),
			routingConfig: request.GetRoutingConfig(),
		}
		r.metadata.Store(md)
		r.changes.observe(time.Now(), request)
		r.clients.Store(request.GetClients())
		r.recordServed(md, request.GetFollowers())
		report := request.GetTraffic()
		if report != nil {
			r.markNeeded()
			if err := r.topics.update(time.Now(), md, report); err != nil {
				return status.Errorf(codes.InvalidArgument, "traffic: %v", err)
			}
		}
		r.notifyAgent()
	}
}
