package doctor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/azure"
	"github.com/walbridge/walbridge/backends/gcs"
	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/backends/s3"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/config"
)

// checkBuckets checks every bucket. status is nil if the daemon is unreachable.
func (ck *checker) checkBuckets(ctx context.Context, status *walbridgev1.GetStatusResponse) {
	waitForRoutes := ck.startRouteChecks(ctx)
	buckets := ck.config.Buckets()
	results, usable := make([]checker, len(buckets)), make([]bool, len(buckets))
	var group sync.WaitGroup
	for i, z := range buckets { // In parallel, so that the timeouts of failing buckets do not add up.
		results[i] = checker{Options: ck.Options, config: ck.config}
		group.Go(func() { usable[i] = results[i].checkBucket(ctx, z) })
	}
	group.Wait()
	var last ownership
	for i, z := range buckets {
		ck.findings = append(ck.findings, results[i].findings...)
		if usable[i] && ck.config.HasIdentity() {
			last = mergeOwnership(last, ck.checkIdentity(ctx, z))
		}
	}
	waitForRoutes()
	ck.checkSharedDisks()
	ck.checkDuplicateDaemon(status, last)
	ck.checkRestored(last)
}

// isOneRegionalBucket reports whether the only bucket is an S3 general purpose or regional GCS bucket, which tolerates
// an AZ outage by itself.
func isOneRegionalBucket(zones []config.Zone) bool {
	if len(zones) != 1 {
		return false
	}
	u, _ := url.Parse(zones[0].URL) // validated by config.Load
	location, _ := registry.Parse(zones[0].URL)
	return u.Scheme == "s3" && location.ZoneID == "" || u.Scheme == "gs" && u.Query().Get("mode") == string(gcs.Regional)
}

// checkBucket reports whether a bucket is usable.
func (ck *checker) checkBucket(ctx context.Context, z config.Zone) bool {
	u, _ := url.Parse(z.URL) // validated by config.Load
	switch u.Scheme {
	case "s3":
		return ck.checkS3(ctx, z)
	case "file":
		ck.checkDisk(z.Name, u.Path)
	}
	check := "zone " + z.Name
	b, err := registry.Open(ctx, z.URL, slog.New(slog.DiscardHandler))
	if err != nil {
		ck.fail(check, "check that the bucket or directory exists and that the daemon's user can read and write it",
			"open %s: %v", backends.RedactURL(z.URL), err)
		return false
	}
	defer b.Close()
	switch b := b.(type) {
	case *gcs.Bucket:
		ck.checkGCSRules(check, b.Rules())
	case *azure.Bucket:
		if account, err := b.Account(ctx); err != nil {
			ck.skip(check, "storage account settings not checked: %v", err)
		} else {
			ck.checkAzureAccount(check, account)
		}
	}
	return ck.checkRoundTrip(ctx, check, b)
}

func (ck *checker) checkAzureAccount(check string, a azure.Account) {
	if !a.Premium {
		ck.warn(check, "use a premium block blob account", "SKU %s has a latency of tens of milliseconds", a.SKU)
	}
	if a.SoftDeleteRetention > 0 {
		ck.warn(check, "disable blob soft delete", "deleted objects are retained and billed for %v", a.SoftDeleteRetention)
	}
}

// checkS3 runs the S3 backend's own diagnostics, which include a round trip.
func (ck *checker) checkS3(ctx context.Context, z config.Zone) bool {
	o, err := s3.ParseURL(z.URL)
	if err != nil {
		ck.fail("zone "+z.Name, "correct the zone's url", "%v", err)
		return false
	}
	findings := s3.Diagnose(ctx, o, time.Duration(ck.config.Retention))
	for _, f := range findings {
		f.Check = "zone " + z.Name + ": " + f.Check
		ck.findings = append(ck.findings, f)
	}
	return CountProblems(findings) == 0
}

// checkRoundTrip writes, reads, lists and deletes a small object, and reports whether all steps succeeded.
func (ck *checker) checkRoundTrip(ctx context.Context, check string, b backends.Bucket) bool {
	limit := time.Duration(ck.config.Timeouts.Write)
	p := &probe{writer: b, reader: b, dir: testPrefix(ck.config) + "/doctor"}
	name := p.newName()
	var times []string
	slow := false
	for _, step := range p.roundTrip(name) {
		start := time.Now()
		stepCtx, cancel := context.WithTimeout(ctx, 5*limit)
		err := step.run(stepCtx)
		cancel()
		elapsed := time.Since(start)
		if err != nil {
			_ = runStep(context.WithoutCancel(ctx), p.deleteAll)
			ck.fail(check, remedyFor(err), "%s %s: %v", step.name, name, err)
			return false
		}
		times = append(times, fmt.Sprintf("%s %v", step.name, elapsed.Round(10*time.Microsecond)))
		slow = slow || elapsed > limit
	}
	if slow {
		ck.warn(check, "investigate the bucket's latency, or increase timeouts.write",
			"works, but exceeds timeouts.write (%v): %s", limit, strings.Join(times, ", "))
		return true
	}
	ck.pass(check, "works: %s", strings.Join(times, ", "))
	return true
}

// checkGCSRules checks a GCS bucket's lifecycle, soft delete and versioning settings.
func (ck *checker) checkGCSRules(check string, r gcs.Rules) {
	const remove = "remove the lifecycle rule; the daemon deletes expired objects"
	for _, age := range r.Expirations {
		if retention := time.Duration(ck.config.Retention); age < retention {
			ck.fail(check, remove, "risk of data loss: a lifecycle rule deletes objects after %v, but retention is %v",
				age, retention)
		} else {
			ck.warn(check, remove, "risk of data loss for RF=1 topics: a lifecycle rule deletes objects after %v", age)
		}
	}
	if r.SoftDeleteRetention > 0 {
		ck.warn(check, "disable soft delete", "deleted objects are retained and billed for %v", r.SoftDeleteRetention)
	}
	if r.Versions {
		ck.warn(check, "disable object versioning", "deleted objects are retained and billed as noncurrent versions")
	}
}

type step struct {
	name string
	run  func(context.Context) error
}

func (p *probe) roundTrip(name string) []step {
	content := []byte("walbridge doctor")
	var w backends.Writer
	return []step{
		{"create", func(ctx context.Context) (err error) {
			w, err = p.writer.Create(ctx, name)
			return err
		}},
		{"append", func(ctx context.Context) error {
			err := w.Append(ctx, content, backends.Checksum(content))
			return errors.Join(err, w.Close(ctx))
		}},
		{"read", func(ctx context.Context) error {
			return p.expectContent(ctx, name, content, 0)
		}},
		{"list", func(ctx context.Context) error { return p.expectListed(ctx, name, true) }},
		{"delete", p.deleteAll},
	}
}

func remedyFor(err error) string {
	switch {
	case errors.Is(err, errViolation):
		return "do not use this store: it can lose or corrupt data"
	case errors.Is(err, errInterrupted):
		return "run the command again; if it timed out, increase --timeout"
	case errors.Is(err, backends.ErrDenied):
		return "grant this permission to the daemon's user or role"
	case errors.Is(err, backends.ErrThrottled):
		return "requests are throttled: reduce the load, or request a higher limit"
	case errors.Is(err, context.DeadlineExceeded):
		return "the request timed out: check the network and the bucket's load"
	}
	return "restore access to the bucket; the daemon continues while a quorum is available"
}
