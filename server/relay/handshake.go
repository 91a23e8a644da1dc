package relay

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	"github.com/walbridge/walbridge/server/relay/peerauth"
)

// authenticate validates a handshake. It accepts only the cluster's brokers, connecting from their advertised hosts
// and, with mTLS, presenting a certificate for that host.
func (r *Relay) authenticate(ctx context.Context, h *relayv1.Handshake, c net.Conn) error {
	switch {
	case h.GetVersion() == 0:
		return errors.New("handshake has no protocol version")
	case h.GetClusterId() != r.opts.ClusterID || h.GetLeader() != r.opts.BrokerID:
		return fmt.Errorf("identity mismatch: this daemon serves broker %d of cluster %s",
			r.opts.BrokerID, r.opts.ClusterID)
	}
	if err := r.checkFollower(h); err != nil {
		return err
	}
	for _, z := range r.opts.Zones {
		if !slices.Contains(h.GetZones(), z.Name) {
			return fmt.Errorf("zone %s is not configured on the follower", z.Name)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, heartbeatTimeout)
	defer cancel()
	host := r.metadata.Load().host(h.GetFollower())
	if err := peerauth.VerifyAddress(ctx, c, h.GetFollower(), host); err != nil {
		return err
	}
	if err := peerauth.VerifyCertificate(c, host, r.opts.Subjects); err != nil {
		return fmt.Errorf("certificate of the daemon of broker %d: %w", h.GetFollower(), err)
	}
	return nil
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
		return fmt.Errorf("security protocol mismatch: broker %d uses %s, broker %d uses %s",
			h.GetFollower(), h.GetSecurityProtocol(), r.opts.BrokerID, md.protocol)
	}
	rejected, ok := r.rejections.Load(h.GetFollower())
	if ok && time.Since(rejected.(*brokerRejectedError).at) < retryDelay {
		return rejected.(*brokerRejectedError)
	}
	return nil
}
