package relay

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	"github.com/walbridge/walbridge/server/relay/kafkaproto"
)

// authenticate validates a handshake. It accepts only the cluster's brokers, connecting from their advertised hosts
// and, with mTLS, presenting a certificate for that host.
func (r *Relay) admit(ctx context.Context, h *relayv1.Handshake, c net.Conn) error {
	switch {
	case h.GetVersion() == 0:
		return errors.New("the greeting names no version of the relay's protocol")
	case h.GetClusterId() != r.opts.ClusterID || h.GetLeader() != r.opts.BrokerID:
		return fmt.Errorf("this is the daemon of broker %d of cluster %s", r.opts.BrokerID, r.opts.ClusterID)
	}
	if err := r.serves(h); err != nil {
		return err
	}
	for _, z := range r.opts.Zones {
		if !slices.Contains(h.GetZones(), z.Name) {
			return fmt.Errorf("the follower's daemon has no zone named %s", z.Name)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, r.opts.Silence)
	defer cancel()
	host := r.view.Load().host(h.GetFollower())
	known, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	if err != nil {
		return fmt.Errorf("host of broker %d: %w", h.GetFollower(), err)
	}
	from := c.RemoteAddr()
	remote, ok := from.(*net.TCPAddr)
	if !ok || !slices.ContainsFunc(known, func(a net.IPAddr) bool { return a.IP.Equal(remote.IP) }) {
		return fmt.Errorf("broker %d is at %s, not at %s", h.GetFollower(), host, from)
	}
	if err := certified(c, host, r.opts.Subjects); err != nil {
		return fmt.Errorf("certificate of the daemon of broker %d: %w", h.GetFollower(), err)
	}
	return nil
}

// checkFollower returns an error if the follower's fetches cannot currently be served.
func (r *Relay) serves(h *relayv1.Handshake) error {
	if r.stopping.Load() {
		return errStopping
	}
	v := r.view.Load()
	if err := v.connected(h.GetFollower()); err != nil {
		return err
	}
	if h.GetSecurityProtocol() != v.protocol {
		return fmt.Errorf("broker %d speaks %s to other brokers, broker %d %s", h.GetFollower(), h.GetSecurityProtocol(),
			r.opts.BrokerID, v.protocol)
	}
	if turned, ok := r.turnedAway.Load(h.GetFollower()); ok && time.Since(turned.(*turnedAwayError).at) < retryDelay {
		return turned.(*turnedAwayError)
	}
	return nil
}

// authorize rejects any request that the given broker's replica fetcher would not send.
func allowed(r kafkaproto.Request, broker int32) error {
	switch r.API {
	case kafkaproto.Fetch:
		if r.Replica != broker {
			return fmt.Errorf("fetch by replica %d over a connection of broker %d", r.Replica, broker)
		}
		return nil
	case kafkaproto.ListOffsets, kafkaproto.SaslHandshake, kafkaproto.ApiVersions, kafkaproto.OffsetForLeaderEpoch,
		kafkaproto.SaslAuthenticate:
		return nil
	}
	return fmt.Errorf("request with api key %d, which no replica fetcher sends", r.API)
}
