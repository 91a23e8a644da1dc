package backends

import "context"

// RouteCheck checks the network path from this host to one bucket. It returns soon after ctx is done. It reports a failure
// as a route of the kind [RouteUnknown].
type RouteCheck func(ctx context.Context) Route

// RouteKind classifies the network path from this host to a bucket by its price.
type RouteKind int

// The kinds of routes. They are ordered from the best to the worst.
const (
	// RouteNotApplicable means that the backend has no route check for this bucket, because the bucket is not in AWS.
	RouteNotApplicable RouteKind = iota
	// RouteFree means that the route has no charge per GB.
	RouteFree
	// RouteUnknown means that the check failed, for example for lack of a permission. An earlier result may still apply.
	RouteUnknown
	// RouteMayCharge means that the check found a route whose price is unknown or moderate, such as a firewall.
	RouteMayCharge
	// RouteNAT means that the route leads through a NAT gateway or a transit gateway. Both charge more per GB than the
	// relay saves.
	RouteNAT
)

// Route is the result of checking the network path from this host to a bucket.
type Route struct {
	Kind RouteKind
	// Finding describes the route to an operator.
	Finding Finding
	// HostZoneID is the ID of this host's availability zone, such as use1-az4. It is empty if the zone is unknown.
	HostZoneID string
}
