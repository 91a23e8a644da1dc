package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/server/config"
)

// verdict is how bad a finding is.
type verdict string

const (
	fine    verdict = "ok"
	warning verdict = "warning"
	problem verdict = "problem"
)

// finding is the result of one check.
type finding struct {
	Verdict verdict `json:"verdict"`
	Check   string  `json:"check"`
	Detail  string  `json:"detail"`
	// Do is how to fix it; empty if there is nothing to fix.
	Do string `json:"remedy,omitempty"`
}

// examination collects findings.
type examination struct {
	config   *config.Config
	agent    string
	client   client
	findings []finding
}

func (e *examination) fine(check, format string, args ...any) {
	e.findings = append(e.findings, finding{Verdict: fine, Check: check, Detail: fmt.Sprintf(format, args...)})
}

func (e *examination) warn(check, do, format string, args ...any) {
	e.findings = append(e.findings, finding{Verdict: warning, Check: check, Detail: fmt.Sprintf(format, args...), Do: do})
}

func (e *examination) wrong(check, do, format string, args ...any) {
	e.findings = append(e.findings, finding{Verdict: problem, Check: check, Detail: fmt.Sprintf(format, args...), Do: do})
}

func (e *examination) problems() (n int) {
	for _, f := range e.findings {
		if f.Verdict == problem {
			n++
		}
	}
	return n
}

func doctorCommand() *cobra.Command {
	var path string
	var output outputFormat
	var e examination
	var timeout time.Duration
	var times bool
	c := &cobra.Command{
		Use:   "doctor --config FILE",
		Short: "Find problems in the setup, and say how to fix them",
		Long: `Doctor checks the configuration, the host's clock, disks and limits, the daemon and its socket, the broker's agent and
log directories, and each zone. To test a zone, it writes, reads, lists and deletes one small object.

Run it as the daemon's user, to check that user's permissions. Run it on every broker's host: it records the names of the
zones in their buckets, so that it can find swapped zones. The daemon may be running.

With --measure it checks nothing, but measures how long appends and reads take in each zone, by size. It says first what that
costs, takes at most 15 seconds per zone, and deletes what it has written.

It exits with 0 if there is no problem, 1 if there is one, and 2 if the configuration is wrong.`,
		Example: `  runuser -u walbridge -- walbridge doctor --config /etc/walbridge/walbridge.yaml
  walbridge doctor --measure --output json`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			if times {
				return measure(ctx, path, cmd.OutOrStdout(), cmd.ErrOrStderr(), output)
			}
			configured := e.all(ctx, path)
			if err := printFindings(cmd.OutOrStdout(), e.findings, output); err != nil {
				return err
			}
			switch n := e.problems(); {
			case !configured:
				return usageErrorf("%s is not valid", path)
			case n > 0:
				return fmt.Errorf("%d of %d findings are problems", n, len(e.findings))
			}
			return nil
		},
	}
	c.Flags().StringVar(&path, "config", "/etc/walbridge/walbridge.yaml", "the configuration file")
	c.Flags().BoolVar(&times, "measure", false, "measure how long the zones take, instead of checking the setup")
	c.Flags().StringVar(&e.agent, "agent", agentJar, "the jar of the brokers' agent")
	addDaemonFlags(c, &e.client, "")
	output.addFlag(c)
	c.Flags().DurationVar(&timeout, "timeout", time.Minute, "timeout of all checks together")
	return c
}

// all runs every check. It returns false if the configuration is invalid and nothing else could be checked.
func (e *examination) all(ctx context.Context, path string) (configured bool) {
	c, err := config.Load(path, checkZone)
	if err != nil {
		e.wrong("configuration", "correct it; walbridge config reference explains every key", "%v", err)
		return false
	}
	e.config = c
	e.fine("configuration", "%s: broker %d of cluster %s, %d zones, quorum %d", path, c.BrokerID, c.ClusterID,
		len(c.Zones), c.Quorum)
	if len(c.Zones) == c.Quorum {
		e.warn("configuration", "add a zone, or accept that writes stop when one is down",
			"the quorum of %d needs all %d zones: if one is down, writes fail", c.Quorum, len(c.Zones))
	}
	e.host()
	e.access()
	status := e.daemon(ctx)
	e.agentVersion()
	e.zones(ctx, status)
	return true
}

func printFindings(w io.Writer, findings []finding, output outputFormat) error {
	if output == "json" {
		enc := json.NewEncoder(w)
		enc.SetIndent("", "  ")
		return enc.Encode(findings)
	}
	for _, f := range findings {
		indented := strings.ReplaceAll(f.Detail, "\n", "\n    ")
		if _, err := fmt.Fprintf(w, "%-8s %s: %s\n", f.Verdict, f.Check, indented); err != nil {
			return err
		}
		if f.Do != "" {
			if _, err := fmt.Fprintf(w, "         -> %s\n", f.Do); err != nil {
				return err
			}
		}
	}
	return nil
}
