package registry

import (
	"context"

	"github.com/walbridge/walbridge/backends"
)

// RouteCheck returns the check of the network path from this host to the bucket. It returns nil if the bucket has no such
// check: only buckets in AWS have one.
func (l Location) RouteCheck() backends.RouteCheck {
	if l.checkRoute == nil {
		return nil
	}
	return func(ctx context.Context) backends.Route {
		route := l.checkRoute(ctx)
		proxy := l.Proxy(ctx)
		if route.Kind != backends.RouteFree || proxy == "" {
			return route
		}
		// The host's own route is unrelated to the route of the proxy.
		route.Kind = backends.RouteMayCharge
		route.Finding = ProxyFinding(proxy)
		return route
	}
}

// ProxyFinding returns the warning for a bucket whose requests use an HTTP proxy; see [Location.Proxy].
func ProxyFinding(proxy string) backends.Finding {
	return backends.Finding{
		Verdict: backends.Warning,
		Check:   "proxy",
		Detail: "in this environment, bucket requests use the HTTP proxy " + proxy +
			"; its route is not checked, and traffic to another AZ is charged",
		Remedy: "add the buckets' domain to NO_PROXY in the daemon's environment",
	}
}
