package relay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"syscall"
	"time"

	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	"github.com/walbridge/walbridge/server/relay/health"
	"github.com/walbridge/walbridge/server/relay/peerauth"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// dialPeer connects to the leader's daemon, authenticates it and completes the handshake.
func (r *Relay) dialPeer(ctx context.Context, leader int32, address string, heartbeats bool) (*wire.Conn, error) {
	md := r.metadata.Load()
	if err := md.checkLeader(leader); err != nil {
		return nil, err
	}
	return r.dial(ctx, md, address, &relayv1.Handshake{Leader: leader, Heartbeats: heartbeats})
}

// dial is like dialPeer for the daemon of handshake.Leader. It adds this daemon's fields to the handshake.
func (r *Relay) dial(
	ctx context.Context, md *clusterMetadata, address string, handshake *relayv1.Handshake,
) (_ *wire.Conn, err error) {
	if md.credentialsErr != nil {
		return nil, md.credentialsErr
	}
	leader := handshake.GetLeader()
	defer func() {
		if err != nil {
			err = fmt.Errorf("daemon of broker %d at %s%s: %w", leader, address, md.sharedHostHint(leader), err)
		}
	}()
	dialCtx, cancel := context.WithTimeout(ctx, peerauth.LookupTimeout)
	defer cancel()
	c, err := r.opts.Network.Dial(dialCtx, r.source, address)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	defer func() {
		if err != nil {
			_ = c.Close()
		}
	}()
	_ = c.SetDeadline(time.Now().Add(handshakeTimeout))
	secured, err := r.auth.Client(ctx, md.credentials, c, md.self, md.brokers[leader])
	if isTimeout(err) {
		return nil, err
	}
	if err != nil {
		return nil, health.Authentication.Wrap(explainDisconnect(err))
	}
	handshake.Version, handshake.SecurityProtocol = protocolVersion, md.protocol
	handshake.ClusterId, handshake.Follower = r.opts.ClusterID, r.opts.BrokerID
	for _, z := range r.opts.Zones {
		handshake.Zones = append(handshake.Zones, z.Name)
	}
	w := wire.New(secured)
	_ = c.SetDeadline(time.Now().Add(handshakeTimeout))
	var ack relayv1.Ack
	if err = w.Send(wire.KindHandshake, handshake); err == nil {
		err = w.Expect(wire.KindAck, &ack)
	}
	switch {
	case err != nil:
		return nil, explainDisconnect(err)
	case ack.GetError() != "":
		return nil, rejectionIn(&ack)
	case ack.GetVersion() != protocolVersion:
		return nil, health.Incompatible.Errorf("unsupported relay protocol version %d, want %d",
			ack.GetVersion(), protocolVersion)
	}
	_ = c.SetDeadline(time.Time{})
	return w, nil
}

// explainDisconnect lists the likely causes if the leader's daemon closed the connection without a response.
func explainDisconnect(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		return health.PeerRejected.Errorf("%w: its agent may be disconnected, or its broker may have another security "+
			"protocol or no walbridge.relay.secret", err)
	}
	return err
}

// acceptPeer secures a connection from a follower's daemon, reads its handshake and authenticates it.
func (r *Relay) acceptPeer(ctx context.Context, c net.Conn) (*wire.Conn, *relayv1.Handshake, error) {
	md := r.metadata.Load()
	if err := md.checkReady(); err != nil {
		return nil, nil, err
	}
	_ = c.SetDeadline(time.Now().Add(handshakeTimeout))
	c, err := r.auth.Server(ctx, md.credentials, c, md.self)
	if err != nil {
		return nil, nil, err
	}
	w, h := wire.New(c), &relayv1.Handshake{}
	if err = w.Expect(wire.KindHandshake, h); err != nil {
		return nil, nil, err
	}
	if follower := md.brokers[h.GetFollower()]; follower == nil {
		err = errUnknownBroker
	} else if err = health.Authentication.Wrap(r.auth.Verify(ctx, md.credentials, c, follower)); err == nil {
		err = r.checkHandshake(h)
	} else if !follower.GetFenced() { // The certificate of a restarting broker cannot be verified yet.
		r.limits.reject(c.RemoteAddr(), "unauthenticated", "follower", h.GetFollower(), "err", err)
	}
	_ = c.SetDeadline(time.Now().Add(2 * handshakeTimeout)) // Includes the connection to the broker.
	if err != nil {
		_ = w.Send(wire.KindAck, newAck(h, err))
		return nil, nil, fmt.Errorf("follower %d: %w", h.GetFollower(), err)
	}
	return w, h, nil
}

// checkHandshake validates the handshake of an authenticated follower.
func (r *Relay) checkHandshake(h *relayv1.Handshake) error {
	switch {
	case h.GetVersion() == 0:
		return errors.New("handshake has no protocol version")
	case h.GetClusterId() != r.opts.ClusterID || h.GetLeader() != r.opts.BrokerID:
		return health.IdentityMismatch.Errorf("identity mismatch: this daemon serves broker %d of cluster %s",
			r.opts.BrokerID, r.opts.ClusterID)
	case h.GetStatus(): // The checks below apply to fetches.
		return nil
	}
	for _, z := range r.opts.Zones {
		if !slices.Contains(h.GetZones(), z.Name) {
			return health.ZoneMismatch.Errorf("zone %s is not configured on the follower", z.Name)
		}
	}
	return r.checkFollower(h)
}

// checkFollower returns an error if the follower's fetches cannot currently be served.
func (r *Relay) checkFollower(h *relayv1.Handshake) error {
	if r.stopping.Load() {
		return errStopping
	}
	md := r.metadata.Load()
	if err := md.checkPeer(h.GetFollower()); err != nil {
		return err
	}
	if h.GetSecurityProtocol() != md.protocol {
		return health.Incompatible.Errorf("security protocol mismatch: broker %d uses %s, broker %d uses %s",
			h.GetFollower(), h.GetSecurityProtocol(), r.opts.BrokerID, md.protocol)
	}
	rejected, ok := r.rejections.Load(h.GetFollower())
	if ok && time.Since(rejected.(*brokerRejectedError).at) < retryDelay {
		return health.BrokerRejected.Wrap(rejected.(*brokerRejectedError))
	}
	return nil
}
