// Package trial implements `walbridge trial`, which measures the relay on real buckets without Kafka.
//
// A trial has four stages:
//
//  1. It checks the network route to the buckets, and stops before it spends money on an expensive one.
//  2. It checks each bucket's permissions, settings and storage semantics.
//  3. It generates load. A modeled leader (leader.go) and two modeled followers (follower.go) each use the daemon's own
//     relay.Relay, so pacing, encryption, hedging and timeouts are those of production. Meanwhile, sampler.go measures
//     the latency of four object sizes for `walbridge savings`.
//  4. It deletes its objects (objects.go), regardless of how the earlier stages ended.
//
// The result is a [Report], which contains no identifiers and can be published. Errors and findings do contain them.
// The report is built from an allow-list, because a server can put any name into the text of an error.
package trial

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/command/doctor"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/cost"
	"github.com/walbridge/walbridge/server/cost/costmodel"
)

const (
	// requestTimeout limits opening a bucket, one latency sample, and one attempt to delete objects.
	requestTimeout = 30 * time.Second
)

// Options configure a trial.
type Options struct {
	// Config supplies the zones and the relay's settings. Its cluster id and broker id are not used.
	Config *config.Config
	// Storage is the class and the prices of the buckets.
	Storage cost.Storage
	// Zone names the zone whose bucket receives the load. The default is Config.LocalZone, or else the first zone. The
	// other buckets receive only hedged writes, and the load while the first bucket fails.
	Zone string
	// Rate is the leader's produce rate, in bytes per second.
	Rate float64
	// Duration is how long the trial generates load.
	Duration time.Duration
	// IgnoreRoute runs the trial even if the route check finds a problem.
	IgnoreRoute bool
	// Version is the version of Walbridge, for the report.
	Version string
}

// Observer receives a trial's progress. Both functions are required.
type Observer struct {
	// OnStage receives a line that describes the current activity.
	OnStage func(string)
	// OnFinding receives the result of each check.
	OnFinding func(backends.Finding)
}

// environment holds a trial's dependencies on the host and the network, which tests in virtual time replace.
type environment struct {
	open        func(ctx context.Context, bucketURL string) (backends.Bucket, error)
	checkRoutes func(context.Context, *config.Config) []backends.Finding
	checkBucket func(context.Context, *config.Config, config.Zone) []backends.Finding
	// cpuTime returns the CPU time that the process has used.
	cpuTime func() time.Duration
}

func openBucket(ctx context.Context, bucketURL string) (backends.Bucket, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return registry.Open(ctx, bucketURL, slog.New(slog.DiscardHandler))
}

// Trial is one run. Create it with [New], and call Run once.
type Trial struct {
	opts   Options
	env    environment
	policy costmodel.Policy
	// dir is the directory of this trial's objects in every bucket. It also serves as the modeled cluster's id, because
	// the relay's object names start with that id.
	dir string
	// zones lists the configured zones, starting with the zone that receives the load.
	zones []config.Zone

	// buckets has an element for each zone whose bucket has been opened, in the order of zones.
	buckets []*bucket
	// relayRequests measures the relay's requests, and otherRequests those of the checks, the sampler and the cleanup.
	relayRequests meter
	otherRequests meter
}

// New returns a trial that has not started.
func New(opts Options) *Trial {
	t := &Trial{
		opts:   opts,
		policy: costmodel.New(opts.Storage, time.Duration(opts.Config.Relay.LatencyTarget), costmodel.DefaultRetention),
		dir:    newDir(),
		zones:  slices.Clone(opts.Config.Zones),
		env: environment{
			open:        openBucket,
			checkRoutes: doctor.CheckRoutes,
			checkBucket: doctor.CheckBucket,
			cpuTime:     processCPUTime,
		},
	}
	loaded := cmp.Or(opts.Zone, opts.Config.LocalZone)
	for i, z := range t.zones {
		if z.Name == loaded {
			t.zones[0], t.zones[i] = t.zones[i], t.zones[0]
			break
		}
	}
	return t
}

// Dir returns the directory in each bucket that holds the trial's objects.
func (t *Trial) Dir() string { return t.dir }

// Plan describes what Run will do and what it will cost, in lines that end with a newline.
func (t *Trial) Plan() string {
	var text strings.Builder
	gigabytes := t.opts.Rate * t.opts.Duration.Seconds() / gigabyte
	fmt.Fprintf(&text, "The trial writes %.4g MB/s for %v (%.1f GB) to the bucket of zone %s, and reads it twice.\n",
		t.opts.Rate/1e6, t.opts.Duration, gigabytes, t.zones[0].Name)
	fmt.Fprintf(&text, "Estimated cost: $%.3f, excluding any charge for the route, such as a NAT gateway.", t.EstimatedCost())
	if t.hasAssumedPrices() {
		text.WriteString(" Unknown prices are assumed to be those of AWS us-east-1.")
	}
	text.WriteString("\n")
	return text.String()
}

// Run runs the trial and deletes its objects. If ctx is canceled, Run stops the load, and still deletes the objects.
// The report is never nil. The error is nil only if the trial has completed and no object remains.
func (t *Trial) Run(ctx context.Context, observer Observer) (*Report, error) {
	report := t.newReport()
	runErr := t.runStages(ctx, observer, report)
	if runErr != nil && ctx.Err() != nil {
		report.Outcome = Interrupted
		runErr = fmt.Errorf("the trial was interrupted: %w", context.Cause(ctx))
	}

	observer.OnStage("deleting the trial's objects")
	deleteErr := t.deleteObjects(context.WithoutCancel(ctx))
	for _, b := range t.buckets {
		b.close()
	}

	report.ObjectsRemain = deleteErr != nil
	report.Passed = report.Outcome == Completed
	report.Errors = errorCounts(&t.relayRequests, &t.otherRequests)
	report.Bill = t.bill()
	return report, errors.Join(runErr, deleteErr)
}

// runStages runs the checks and the load, and records their results and the outcome in the report.
func (t *Trial) runStages(ctx context.Context, observer Observer, report *Report) error {
	observer.OnStage("checking the route to the buckets")
	report.Route = observer.observeFindings(t.env.checkRoutes(ctx, t.checkedConfig()))
	if report.Route == backends.Problem && !t.opts.IgnoreRoute {
		report.Outcome = RouteRejected
		return errors.New("the trial did not start, because the route to a bucket has a problem; " +
			"correct it, or accept its charges with --ignore-route")
	}

	for i, z := range t.zones {
		observer.OnStage("checking the bucket of zone " + z.Name)
		findings := t.openAndCheck(ctx, z)
		if ctx.Err() != nil { // The findings then describe the interruption, and not the bucket.
			return context.Cause(ctx)
		}
		verdict := observer.observeFindings(findings)
		report.Buckets[i].Checks = verdict
		if verdict == backends.Problem {
			report.Outcome = CheckFailed
			return fmt.Errorf("the trial did not start, because the bucket of zone %s failed a check", z.Name)
		}
	}

	if err := t.runLoad(ctx, observer, report); err != nil {
		report.Outcome = LoadFailed
		return err
	}
	report.Outcome = Completed
	return nil
}

// observeFindings passes the findings to OnFinding, and returns the most severe verdict. Without a finding, nothing was
// checked.
func (o Observer) observeFindings(findings []backends.Finding) backends.Verdict {
	if len(findings) == 0 {
		return backends.Skipped
	}
	worst := backends.OK
	for _, f := range findings {
		o.OnFinding(f)
		worst = max(worst, f.Verdict)
	}
	return worst
}

// checkedConfig returns the configuration for doctor's checks. Its cluster id keeps their objects out of a real
// cluster's directory. It omits the archive, which the relay does not use.
func (t *Trial) checkedConfig() *config.Config {
	c := *t.opts.Config
	c.ClusterID = t.dir
	c.Archive = ""
	return &c
}

// openAndCheck adds the zone's bucket to t.buckets if it can be opened, and returns the findings of its checks.
func (t *Trial) openAndCheck(ctx context.Context, z config.Zone) []backends.Finding {
	findings := t.env.checkBucket(ctx, t.checkedConfig(), z)

	// Open the bucket even after a problem or an interruption, because the check may have left objects to delete.
	b, err := openClients(context.WithoutCancel(ctx), t.env, z, t.dir)
	if err == nil {
		t.buckets = append(t.buckets, b)
	}
	if doctor.CountProblems(findings) > 0 {
		return findings
	}
	if err != nil {
		return append(findings, backends.Finding{Verdict: backends.Problem, Check: "zone " + z.Name, Detail: err.Error()})
	}

	writer := b.client(leaderIndex, &t.otherRequests)
	reader := b.client(firstFollowerIndex, &t.otherRequests)
	findings = append(findings, doctor.CheckContract(ctx, z, writer, reader, t.dir+"/checks")...)
	// A setting that could not be checked must not hide that the storage semantics were verified.
	return slices.DeleteFunc(findings, func(f backends.Finding) bool { return f.Verdict == backends.Skipped })
}

// deleteObjects deletes the trial's objects from all opened buckets in parallel.
func (t *Trial) deleteObjects(ctx context.Context) error {
	errs := make([]error, len(t.buckets))
	var group sync.WaitGroup
	for i, b := range t.buckets {
		group.Go(func() {
			if err := b.objects.deleteAll(ctx, b.client(leaderIndex, &t.otherRequests)); err != nil {
				errs[i] = remainingObjectsError(b.zone, t.dir, err)
			}
		})
	}
	group.Wait()
	return errors.Join(errs...)
}
