package doctor

import (
	"cmp"
	"context"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/client/daemonclient"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/fault"
)

const (
	// startupTime is how long a new daemon may wait for its buckets and its agent before that counts as a problem.
	startupTime = 5 * time.Second
	// statusTimeout is the time that remains for a status request after startupTime.
	statusTimeout = 5 * time.Second
	// statusPollInterval is the time between two status requests to a daemon that is starting.
	statusPollInterval = 100 * time.Millisecond
)

// checkDaemon checks the running daemon and returns its status, or nil if it is unreachable.
func (ck *checker) checkDaemon(ctx context.Context) *walbridgev1.GetStatusResponse {
	status := ck.queryDaemon(ctx)
	if status == nil {
		return nil
	}
	if status.GetVersion() != ck.Version {
		ck.warn("daemon", "restart the daemon after an upgrade",
			"running %s, but this binary is %s", status.GetVersion(), ck.Version)
	}
	ck.checkFindings(status)
	if !isWaitingForAgent(status) {
		ck.checkDaemonIdentity(status)
	}
	ck.checkBroker(status)
	ck.checkRelay(status.GetRelay())
	return status
}

// checkFindings reports the faults and the warnings that status shows.
func (ck *checker) checkFindings(status *walbridgev1.GetStatusResponse) {
	for _, f := range fault.Find(status) {
		ck.addFault(backends.Problem, f, f.Summary+": "+f.Detail)
	}
	for _, warning := range fault.FindWarnings(status) {
		ck.addFault(backends.Warning, warning, warning.Detail)
	}
}

func (ck *checker) addFault(v backends.Verdict, f fault.Fault, detail string) {
	if f.Code == fault.BucketUnusable {
		ck.bucketFaults = append(ck.bucketFaults, len(ck.findings))
	}
	ck.add(v, "status", f.Remedy, detail)
}

// queryDaemon adds a finding about whether the daemon responds, and returns its status or nil.
func (ck *checker) queryDaemon(ctx context.Context) *walbridgev1.GetStatusResponse {
	target := cmp.Or(ck.Daemon, daemonclient.Target(ck.config.Listen))
	conn, err := target.Dial()
	if err != nil {
		ck.fail("daemon", "correct --target", "%v", err)
		return nil
	}
	defer conn.Close()
	response, err := statusAfterStartup(ctx, walbridgev1.NewAdminServiceClient(conn))
	if err != nil {
		ck.fail("daemon", "start the daemon, or read its log; with the packages, see systemctl status walbridge", "%v", target.Explain(err))
		return nil
	}
	status := response.status
	latency := response.latency.Round(100 * time.Microsecond)
	uptime := status.GetUptime().AsDuration().Round(time.Second)
	ck.pass("daemon", "%s responded in %v, incarnation %d, up %v", status.GetVersion(), latency, status.GetIncarnation(), uptime)
	return status
}

// isWaitingForAgent reports whether the daemon has yet to learn its broker's identity.
func isWaitingForAgent(status *walbridgev1.GetStatusResponse) bool { return status.GetBrokerId() < 0 }

// timedStatus is a daemon's status, with the latency of the request for it.
type timedStatus struct {
	status  *walbridgev1.GetStatusResponse
	latency time.Duration
}

// statusAfterStartup requests the daemon's status. systemd reports a daemon as started before it has opened its buckets, so
// the request is repeated while a new daemon waits for them, for the agent, or for the relay's session.
func statusAfterStartup(ctx context.Context, client walbridgev1.AdminServiceClient) (timedStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, startupTime+statusTimeout)
	defer cancel()
	for {
		start := time.Now()
		status, err := client.GetStatus(ctx, &walbridgev1.GetStatusRequest{})
		if err != nil {
			return timedStatus{}, err
		}
		isReady := status.GetWaitingFor() == "" && status.GetAgentConnected() && len(status.GetFaults()) == 0
		isNew := status.GetUptime().AsDuration() < startupTime
		if isReady || !isNew {
			return timedStatus{status: status, latency: time.Since(start)}, nil
		}
		time.Sleep(statusPollInterval)
	}
}
