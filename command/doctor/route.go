package doctor

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/server/config"
)

// startRouteChecks checks the network path to every bucket. It does so in the background, because requests for the instance
// metadata time out outside EC2. The returned function waits for the findings, and adds each distinct finding once.
func (ck *checker) startRouteChecks(ctx context.Context) (wait func()) {
	buckets := ck.config.Buckets()
	findings := make([][]backends.Finding, len(buckets))
	var checks sync.WaitGroup
	for i, zone := range buckets {
		checks.Go(func() { findings[i] = diagnoseRoute(ctx, ck.config, zone) })
	}
	return func() {
		checks.Wait()
		for _, finding := range slices.Concat(findings...) {
			if !slices.Contains(ck.findings, finding) {
				ck.findings = append(ck.findings, finding)
			}
		}
	}
}

// diagnoseRoute returns the findings about the network path to one zone's bucket.
func diagnoseRoute(ctx context.Context, c *config.Config, zone config.Zone) []backends.Finding {
	var findings []backends.Finding
	location := parseLocation(zone)
	if check := location.RouteCheck(); check != nil {
		route := check(ctx)
		if route.Kind == backends.RouteNAT && c.Relay.AllowNATRoute {
			route.Finding.Verdict = backends.Warning
			route.Finding.Detail += "; relay.allow_nat_route accepts that"
		}
		findings = append(findings, route.Finding)

		isLocalZonalBucket := zone.Name == c.LocalZone && location.ZoneID != ""
		if isLocalZonalBucket && route.HostZoneID != "" && route.HostZoneID != location.ZoneID {
			findings = append(findings, diagnoseRemoteBucket(c, location.ZoneID, route.HostZoneID))
		}
	}
	if proxy := location.Proxy(ctx); proxy != "" {
		findings = append(findings, registry.ProxyFinding(proxy))
	}
	return findings
}

// diagnoseRemoteBucket describes a local zone whose bucket is in another AZ than this host. That is a mistake only if a
// bucket in the host's AZ is configured. Many AZs cannot have a bucket, because they lack S3 Express.
func diagnoseRemoteBucket(c *config.Config, bucketZoneID, hostZoneID string) backends.Finding {
	for _, zone := range c.Zones {
		if parseLocation(zone).ZoneID == hostZoneID {
			return backends.Finding{
				Verdict: backends.Problem,
				Check:   "route",
				Detail: fmt.Sprintf("the local zone's bucket is in %s, but this host and the bucket of zone %s are in %s",
					bucketZoneID, zone.Name, hostZoneID),
				Remedy: "correct local_zone, or give each zone the bucket with its AZ ID; AZ names differ between accounts",
			}
		}
	}
	return backends.Finding{
		Verdict: backends.OK,
		Check:   "route",
		Detail:  fmt.Sprintf("this host is in %s, which has no bucket, so it prefers the bucket in %s", hostZoneID, bucketZoneID),
	}
}

// parseLocation returns the properties of a zone's bucket. It cannot fail, because config.Load has validated the URL.
func parseLocation(zone config.Zone) registry.Location {
	location, _ := registry.Parse(zone.URL)
	return location
}
