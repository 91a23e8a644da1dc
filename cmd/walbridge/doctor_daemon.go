package main

import (
	"context"
	"net"
	"net/url"
	"strings"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// daemon checks the running daemon, and what it knows about the broker. It returns nil if the daemon does not answer.
func (e *examination) daemon(ctx context.Context) *walbridgev1.GetStatusResponse {
	c := e.client
	if c.target == "" {
		c.target = reachable(e.config.Listen)
	}
	if e.config.TLS.Enabled() && !c.tls() && !strings.HasPrefix(c.target, "unix:") { // On a unix socket, tls is for the relay.
		e.warn("daemon", "pass --cacert, --cert and --key, with a certificate signed by tls.ca",
			"not checked: it listens on %s with TLS, and this command has no certificate", e.config.Listen)
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	conn, err := c.dial()
	if err != nil {
		e.wrong("daemon", "correct --target, --cacert, --cert or --key", "%v", err)
		return nil
	}
	defer conn.Close()
	began := time.Now()
	s, err := walbridgev1.NewWalServiceClient(conn).GetStatus(ctx, &walbridgev1.GetStatusRequest{})
	if err != nil {
		e.wrong("daemon", "see systemctl status walbridge and journalctl -u walbridge; if permission is denied, join the "+
			"socket's group", "no answer at %s: %v%s", c.target, err, c.hint(err))
		return nil
	}
	e.fine("daemon", "%s answers within %v, incarnation %d, up %v", s.GetVersion(),
		time.Since(began).Round(100*time.Microsecond), s.GetIncarnation(), s.GetUptime().AsDuration().Round(time.Second))
	if s.GetClusterId() != e.config.ClusterID || s.GetBrokerId() != e.config.BrokerID {
		e.wrong("daemon", "restart it, if its configuration has changed", "it serves broker %d of cluster %s, not the "+
			"configured one", s.GetBrokerId(), s.GetClusterId())
	}
	if s.GetVersion() != buildVersion() {
		e.warn("daemon", "restart it after an upgrade", "it runs %s, this command is %s", s.GetVersion(), buildVersion())
	}
	if s.GetWaitingFor() != "" {
		e.wrong("daemon", "fix the zones below; it starts to serve by itself", "it waits for %s", s.GetWaitingFor())
	}
	for _, z := range s.GetZones() {
		if z.GetState() == walbridgev1.ZoneState_ZONE_STATE_DOWN {
			e.wrong("daemon", "fix the zone below; the daemon then uses it again by itself",
				"zone %s is down: %s", z.GetName(), z.GetLastError())
		}
	}
	e.broker(s.GetAgent(), s.GetRelay().GetAgentConnected())
	e.relay(s.GetRelay())
	return s
}

// reachable returns the address of a listener for clients on the same host.
func reachable(listen string) string {
	u, err := url.Parse(listen)
	if err != nil || u.Scheme != "tcp" {
		return listen
	}
	if ip := net.ParseIP(u.Hostname()); u.Hostname() == "" || ip != nil && ip.IsUnspecified() {
		return "tcp://" + net.JoinHostPort("localhost", u.Port())
	}
	return listen
}
