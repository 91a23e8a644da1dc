package doctor

import (
	"cmp"
	"context"
	"time"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/daemonclient"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// checkDaemon checks the running daemon and returns its status, or nil if it is unreachable.
func (ck *checker) checkDaemon(ctx context.Context) *walbridgev1.GetStatusResponse {
	c := cmp.Or(ck.Daemon, daemonclient.Target(ck.config.Listen))
	conn, err := c.Dial()
	if err != nil {
		ck.fail("daemon", "correct --target", "%v", err)
		return nil
	}
	defer conn.Close()
	s, latency, err := statusAfterStartup(ctx, walbridgev1.NewWalServiceClient(conn))
	if err != nil {
		ck.fail("daemon", "see systemctl status walbridge and journalctl -u walbridge", "%v", c.Explain(err))
		return nil
	}
	ck.pass("daemon", "%s responded in %v, incarnation %d, up %v",
		s.GetVersion(), latency.Round(100*time.Microsecond),
		s.GetIncarnation(), s.GetUptime().AsDuration().Round(time.Second))
	if s.GetVersion() != ck.Version {
		ck.warn("daemon", "restart the daemon after an upgrade",
			"running %s, but this binary is %s", s.GetVersion(), ck.Version)
	}
	if s.GetBrokerId() < 0 { // The daemon is waiting for the agent.
		ck.checkBroker(s.GetAgent(), false)
		return s
	}
	ck.checkDaemonIdentity(s)
	if s.GetWaitingFor() != "" {
		ck.fail("daemon", "see the zones' findings below; no restart is needed", "waiting for %s", s.GetWaitingFor())
	}
	for _, z := range s.GetZones() {
		if z.GetState() == walbridgev1.ZoneState_ZONE_STATE_DOWN {
			ck.fail("daemon", "see the zone's findings below; no restart is needed",
				"zone %s is down: %s", z.GetName(), z.GetLastError())
		}
	}
	ck.checkBroker(s.GetAgent(), s.GetRelay().GetAgentConnected())
	ck.checkRelay(s.GetRelay())
	return s
}

// statusAfterStartup returns the daemon's status and the latency of that call. systemd reports a daemon as started before
// it has opened its buckets, so the call is repeated while a new daemon waits for them.
func statusAfterStartup(
	ctx context.Context, client walbridgev1.WalServiceClient,
) (s *walbridgev1.GetStatusResponse, latency time.Duration, err error) {
	const startupTime, callTimeout = 5 * time.Second, 5 * time.Second
	ctx, cancel := context.WithTimeout(ctx, startupTime+callTimeout)
	defer cancel()
	for ; ; time.Sleep(100 * time.Millisecond) {
		start := time.Now()
		s, err = client.GetStatus(ctx, &walbridgev1.GetStatusRequest{})
		if s.GetWaitingFor() == "" || s.GetBrokerId() < 0 || s.GetUptime().AsDuration() >= startupTime {
			return s, time.Since(start), err
		}
	}
}
