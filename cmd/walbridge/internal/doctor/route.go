package doctor

import (
	"context"
	"slices"
	"sync"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/backends/s3"
)

// startRouteChecks checks the network path to every bucket in the background, because instance metadata requests
// time out outside EC2. The returned function waits for the findings, and adds each distinct one.
func (ck *checker) startRouteChecks(ctx context.Context) (wait func()) {
	buckets := ck.config.Buckets()
	findings := make([][]backends.Finding, len(buckets))
	var group sync.WaitGroup
	for i, z := range buckets {
		group.Go(func() {
			findings[i] = diagnoseRoute(ctx, z.URL, z.Name == ck.config.LocalZone && len(ck.config.Zones) > 1)
		})
	}
	return func() {
		group.Wait()
		for _, f := range slices.Concat(findings...) {
			if !slices.Contains(ck.findings, f) {
				ck.findings = append(ck.findings, f)
			}
		}
	}
}

// diagnoseRoute also checks the route if there is a proxy, because the daemon's environment may differ.
func diagnoseRoute(ctx context.Context, bucketURL string, isLocal bool) (findings []backends.Finding) {
	if o, err := s3.ParseURL(bucketURL); err == nil {
		findings = append(findings, s3.DiagnoseRoute(ctx, o, isLocal))
	}
	location, _ := registry.Parse(bucketURL) // validated by config.Load
	if proxy := location.Proxy(ctx); proxy != "" {
		findings = append(findings, backends.Finding{
			Verdict: backends.Warning, Check: "proxy",
			Detail: "in this environment, bucket requests use the HTTP proxy " + proxy +
				"; its route is not checked, and traffic to another AZ is charged",
			Remedy: "add the buckets' domain to NO_PROXY in the daemon's environment",
		})
	}
	return findings
}
