package status

import (
	"fmt"
	"maps"
	"slices"

	"github.com/walbridge/walbridge/internal/shell"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
)

// bucketRouteNotice is the message about a route to the buckets that costs money, or may do so.
type bucketRouteNotice struct {
	label, text, remedy string
}

// addBucketRoutes adds a notice for each route to the buckets that is not known to be free. Brokers with the same notice
// share its lines.
func (v *statusView) addBucketRoutes(h *walbridgev1.RelayHealth, wholeCluster bool) {
	var notices []bucketRouteNotice
	brokers := map[bucketRouteNotice][]int32{}
	for _, broker := range slices.Sorted(maps.Keys(h.GetBucketRoutes())) {
		route := h.GetBucketRoutes()[broker]
		notice, hasNotice := describeBucketRoute(route)
		isNAT := route.GetState() == walbridgev1.BucketRouteState_BUCKET_ROUTE_STATE_NAT
		if !hasNotice || (isNAT && hasProblem(h, broker, health.NATRoute)) {
			continue
		}
		if brokers[notice] == nil {
			notices = append(notices, notice)
		}
		brokers[notice] = append(brokers[notice], broker)
	}

	for _, notice := range notices {
		text := notice.text
		if wholeCluster {
			text = fmt.Sprintf("brokers %v: %s", brokers[notice], text)
		}
		v.add(notice.label, "%s", text)
		if notice.remedy != "" {
			v.add("", "%s", shell.Comment(notice.remedy))
		}
	}
}

// describeBucketRoute returns the notice for a route, and reports whether the route needs a notice.
func describeBucketRoute(route *walbridgev1.BucketRoute) (bucketRouteNotice, bool) {
	notice := bucketRouteNotice{label: "WARNING", remedy: route.GetRemedy()}
	switch route.GetState() {
	case walbridgev1.BucketRouteState_BUCKET_ROUTE_STATE_CHECKING:
		notice.label = "route"
		notice.text = route.GetDetail()
	case walbridgev1.BucketRouteState_BUCKET_ROUTE_STATE_UNVERIFIED:
		notice.label = "unverified"
		notice.text = "the savings assume a free route to the buckets; " + route.GetDetail()
	case walbridgev1.BucketRouteState_BUCKET_ROUTE_STATE_NAT:
		notice.text = "the relay cannot run, and the backup pays the gateway's charge: " + route.GetDetail()
	case walbridgev1.BucketRouteState_BUCKET_ROUTE_STATE_NAT_ALLOWED:
		notice.text = "relay.allow_nat_route is true, and the savings omit the gateway's charge: " + route.GetDetail()
	default:
		return bucketRouteNotice{}, false
	}
	return notice, true
}
