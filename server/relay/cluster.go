package relay

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
	"github.com/walbridge/walbridge/server/relay/peerauth"
	"github.com/walbridge/walbridge/server/relay/wire"
)

const (
	// peerStatusTimeout and brokerCheckTimeout add up to the bound in walbridge.v1.RelayScope.
	peerStatusTimeout  = 2 * time.Second
	brokerCheckTimeout = time.Second
)

// StatusOf is like Status, but its health covers the scope. It queries the daemons of all unfenced brokers in parallel.
func (r *Relay) StatusOf(ctx context.Context, scope walbridgev1.RelayScope) *walbridgev1.RelayStatus {
	s, md := r.Status(), r.metadata.Load()
	if md == nil || scope == walbridgev1.RelayScope_RELAY_SCOPE_UNSPECIFIED {
		return s
	}
	wholeCluster := scope == walbridgev1.RelayScope_RELAY_SCOPE_CLUSTER
	reports := map[int32]health.Report{r.opts.BrokerID: {Status: s}}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for id, broker := range md.brokers {
		if id == r.opts.BrokerID || broker.GetFenced() {
			continue
		}
		wg.Go(func() {
			var report health.Report
			var err error
			if report.Status, err = r.requestStatus(ctx, md, id); err != nil {
				report.Failure = causeOf(err)
				report.IsExpected = (wholeCluster || !md.isSameRack(id)) && r.isListening(ctx, broker)
			}
			mu.Lock()
			defer mu.Unlock()
			reports[id] = report
		})
	}
	wg.Wait()
	s.Health = health.Merge(r.opts.BrokerID, reports, wholeCluster)
	return s
}

// isListening distinguishes a broker without a daemon from one that has crashed and is not fenced yet.
func (r *Relay) isListening(ctx context.Context, broker *walbridgev1.BrokerEndpoint) bool {
	ctx, cancel := context.WithTimeout(ctx, brokerCheckTimeout)
	defer cancel()
	c, err := r.auth.Dial(ctx, peerauth.Address(broker))
	if err == nil {
		_ = c.Close()
	}
	return err == nil
}

func (r *Relay) requestStatus(ctx context.Context, md *clusterMetadata, peer int32) (*walbridgev1.RelayStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, peerStatusTimeout)
	defer cancel()
	c, err := r.dial(ctx, md, net.JoinHostPort(md.host(peer), r.port), &relayv1.Handshake{Leader: peer, Status: true})
	if errors.Is(err, net.ErrClosed) { // dial closes the connection when ctx is done.
		return nil, health.Slow.Errorf("the daemon of broker %d did not respond within %v", peer, peerStatusTimeout)
	}
	if err != nil {
		return nil, err
	}
	defer c.Close()
	deadline, _ := ctx.Deadline()
	_ = c.SetDeadline(deadline)
	var ack relayv1.Ack
	if err := c.Expect(wire.KindAck, &ack); err != nil {
		return nil, fmt.Errorf("status of the daemon of broker %d: %w", peer, err)
	}
	return ack.GetStatus(), nil
}

// serveStatus responds to an authenticated status request.
func (r *Relay) serveStatus(w *wire.Conn, h *relayv1.Handshake) {
	_ = w.SetDeadline(time.Now().Add(peerStatusTimeout))
	s := r.Status()
	s.Peers, s.Zones = nil, nil
	if w.Send(wire.KindAck, newAck(h, nil)) == nil {
		_ = w.Send(wire.KindAck, &relayv1.Ack{Status: s})
	}
}
