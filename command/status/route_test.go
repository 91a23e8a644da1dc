package status

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// With --cluster, brokers with the same route share one notice, and a free route has none.
func TestClusterStatusMarksUnverifiedRoutes(t *testing.T) {
	unverified := &walbridgev1.BucketRoute{
		State: walbridgev1.BucketRouteState_BUCKET_ROUTE_STATE_UNVERIFIED, Detail: "no metadata", Remedy: "check the route table",
	}
	free := &walbridgev1.BucketRoute{State: walbridgev1.BucketRouteState_BUCKET_ROUTE_STATE_FREE, Detail: "an endpoint"}
	var view statusView
	view.startFields()
	view.addBucketRoutes(&walbridgev1.RelayHealth{
		BucketRoutes: map[int32]*walbridgev1.BucketRoute{1: unverified, 2: free, 3: unverified},
	}, true)
	var text strings.Builder
	require.NoError(t, view.print(&text))
	require.Equal(t,
		"unverified brokers [1 3]: the savings assume a free route to the buckets; no metadata # check the route table",
		strings.Join(strings.Fields(text.String()), " "))
}
