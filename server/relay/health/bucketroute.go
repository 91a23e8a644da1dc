package health

import walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"

// addBucketRoute records a broker's network path to its buckets, unless route is nil. A NAT route is a problem if the
// broker has the relay enabled, even while the broker leads no traffic, because it cannot use the relay as a follower.
func addBucketRoute(h *walbridgev1.RelayHealth, broker int32, route *walbridgev1.BucketRoute, isRelayEnabled bool) {
	if route == nil {
		return
	}
	if h.BucketRoutes == nil {
		h.BucketRoutes = map[int32]*walbridgev1.BucketRoute{}
	}
	h.BucketRoutes[broker] = route

	if isRelayEnabled && route.GetState() == walbridgev1.BucketRouteState_BUCKET_ROUTE_STATE_NAT {
		cause := &walbridgev1.RelayCause{Reason: string(NATRoute), Detail: route.GetDetail(), Remedy: route.GetRemedy()}
		addProblem(h, cause, []int32{broker}, nil)
	}
}
