// Package doctor diagnoses an installation: the host, the daemon, the agent and the buckets.
//
// Each check adds findings to a checker. A finding has a verdict, a description and usually a remedy. A check never returns
// an error, so that one failure does not hide the others. [Run] performs all checks, and `walbridge trial` uses those in
// contract.go.
package doctor

import (
	"context"
	"fmt"
	"slices"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/client/daemonclient"
	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/server/config"
)

// Options configure [Run].
type Options struct {
	// Version is the expected version of the daemon and the agent.
	Version string
	// AgentJar is the path of the installed agent.
	AgentJar string
	// Daemon is the daemon to query. Its target defaults to the configured listen address.
	Daemon daemonclient.Target
	// Progress, if set, is called with a description of each stage.
	Progress func(string)
}

// Run performs all checks on a validated configuration. It writes small objects under <cluster>/doctor/ in each bucket.
// If c has no identity, it uses that of the daemon.
// Failures, including the cancellation of ctx, are reported as findings.
func Run(ctx context.Context, c *config.Config, opts Options) []backends.Finding {
	configCopy := *c // checkDaemon adds the daemon's identity to it.
	ck := &checker{Options: opts, config: &configCopy}
	ck.pass("configuration", "%s, quorum %d", human.Count(len(c.Zones), "zone"), c.Quorum)
	if len(c.Zones) > 1 && len(c.Zones) == c.Quorum {
		ck.warn("configuration", "add a zone to tolerate an outage",
			"the quorum requires all %d zones: backup uploads fail if one is down", len(c.Zones))
	}
	ck.checkHost()
	ck.checkSocket()
	ck.progress("checking the daemon")
	status := ck.checkDaemon(ctx)
	ck.checkAgentVersion(status)
	ck.progress("checking the buckets")
	areUsable := ck.checkBuckets(ctx, status)
	if !areUsable && status.GetWaitingFor() != "" { // That the daemon waits for its buckets is no further problem.
		for _, i := range slices.Backward(ck.bucketFaults) {
			ck.findings = slices.Delete(ck.findings, i, i+1)
		}
	}
	return ck.findings
}

// CountProblems returns the number of findings with the verdict [backends.Problem].
func CountProblems(findings []backends.Finding) int {
	problems := 0
	for _, finding := range findings {
		if finding.Verdict == backends.Problem {
			problems++
		}
	}
	return problems
}

// checker runs checks and collects their findings. It is not safe for concurrent use.
//
// The methods pass, skip, warn and fail each add one finding. Their parameter check is the finding's subject, and the format
// with its arguments is the finding's detail.
type checker struct {
	Options
	config   *config.Config
	findings []backends.Finding
	// bucketFaults has the indexes of the findings with the code [fault.BucketUnusable], in ascending order.
	bucketFaults []int
}

func (ck *checker) progress(stage string) {
	if ck.Progress != nil {
		ck.Progress(stage)
	}
}

func (ck *checker) add(v backends.Verdict, check, remedy, detail string) {
	ck.findings = append(ck.findings, backends.Finding{Verdict: v, Check: check, Detail: detail, Remedy: remedy})
}

func (ck *checker) pass(check, format string, args ...any) {
	ck.add(backends.OK, check, "", fmt.Sprintf(format, args...))
}

func (ck *checker) skip(check, format string, args ...any) {
	ck.add(backends.Skipped, check, "", fmt.Sprintf(format, args...))
}

func (ck *checker) warn(check, remedy, format string, args ...any) {
	ck.add(backends.Warning, check, remedy, fmt.Sprintf(format, args...))
}

func (ck *checker) fail(check, remedy, format string, args ...any) {
	ck.add(backends.Problem, check, remedy, fmt.Sprintf(format, args...))
}
