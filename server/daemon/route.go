package daemon

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/internal/sleep"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

const (
	// routeCheckInterval is the time between two checks of the routes. A check makes two EC2 requests per bucket, which
	// count towards a rate limit that the whole AWS account shares.
	routeCheckInterval = 5 * time.Minute
	// suspendedCheckInterval replaces routeCheckInterval while a NAT route suspends the relay, so that a repair soon takes
	// effect.
	suspendedCheckInterval = time.Minute
	// routeCheckTimeout limits one check, and thereby the time for which the relay is suspended at startup.
	routeCheckTimeout = 10 * time.Second
)

const (
	routeChecking   = walbridgev1.BucketRouteState_BUCKET_ROUTE_STATE_CHECKING
	routeFree       = walbridgev1.BucketRouteState_BUCKET_ROUTE_STATE_FREE
	routeUnverified = walbridgev1.BucketRouteState_BUCKET_ROUTE_STATE_UNVERIFIED
	routeNAT        = walbridgev1.BucketRouteState_BUCKET_ROUTE_STATE_NAT
	routeNATAllowed = walbridgev1.BucketRouteState_BUCKET_ROUTE_STATE_NAT_ALLOWED
)

// bucketRouteMonitor checks the network path from this host to the zones' buckets, at startup and then periodically. Its result
// suspends the relay behind a NAT gateway, and appears in the status, the log and a metric.
//
// The backup continues on any route, because acks may wait for it. An unknown route does not suspend the relay, because most
// EKS pods cannot read their route, and would never relay.
type bucketRouteMonitor struct {
	checks    []backends.RouteCheck
	allowsNAT bool
	// fixedInterval, if not zero, replaces the default intervals.
	fixedInterval time.Duration
	logger        *slog.Logger
	gauge         *prometheus.GaugeVec

	// routes holds the route of each check. Only run uses it.
	routes []backends.Route
	// summary is nil if no bucket's route is checked.
	summary atomic.Pointer[walbridgev1.BucketRoute]
}

func newBucketRouteMonitor(opts Options) *bucketRouteMonitor {
	m := &bucketRouteMonitor{
		checks:        opts.RouteChecks,
		allowsNAT:     opts.Config.Relay.AllowNATRoute,
		fixedInterval: opts.RouteCheckInterval,
		logger:        opts.Logger,
		routes:        make([]backends.Route, len(opts.RouteChecks)),
	}
	m.gauge = promauto.With(opts.Registerer).NewGaugeVec(prometheus.GaugeOpts{
		Name: "walbridge_bucket_route",
		Help: "1 for the state of this host's network path to its AWS buckets: checking, free, unverified, nat or " +
			"nat_allowed. All states are 0 for other stores.",
	}, []string{"state"})
	m.setGauge(walbridgev1.BucketRouteState_BUCKET_ROUTE_STATE_UNSPECIFIED)
	if len(m.checks) > 0 {
		m.publish(&walbridgev1.BucketRoute{State: routeChecking, Detail: "the daemon is checking its route to the buckets"})
	}
	return m
}

// current returns the latest summary, or nil if no route is checked. It is safe for concurrent use.
func (m *bucketRouteMonitor) current() *walbridgev1.BucketRoute { return m.summary.Load() }

// run repeats the checks until ctx is done.
func (m *bucketRouteMonitor) run(ctx context.Context) {
	if len(m.checks) == 0 {
		return
	}
	for {
		m.checkAll(ctx)
		if ctx.Err() != nil {
			return
		}
		m.publish(summarizeRoutes(m.routes, m.allowsNAT))
		if sleep.For(ctx, m.interval()) != nil {
			return
		}
	}
}

func (m *bucketRouteMonitor) interval() time.Duration {
	switch {
	case m.fixedInterval > 0:
		return m.fixedInterval
	case m.current().GetState() == routeNAT:
		return suspendedCheckInterval
	default:
		return routeCheckInterval
	}
}

// checkAll runs the checks in parallel, and updates m.routes.
func (m *bucketRouteMonitor) checkAll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, routeCheckTimeout)
	defer cancel()
	var checks sync.WaitGroup
	for i, check := range m.checks {
		checks.Go(func() { m.routes[i] = nextRoute(m.routes[i], check(ctx)) })
	}
	checks.Wait()
}

// nextRoute returns a bucket's route after another check. A failed check does not clear a known NAT route, because an outage
// of the EC2 API would otherwise resume the relay.
func nextRoute(previous, checked backends.Route) backends.Route {
	if checked.Kind == backends.RouteUnknown && previous.Kind == backends.RouteNAT {
		return previous
	}
	return checked
}

// summarizeRoutes describes the host by its worst route, because the relay may use any bucket. It returns nil if the check
// applies to none of the buckets.
func summarizeRoutes(routes []backends.Route, allowsNAT bool) *walbridgev1.BucketRoute {
	var worst backends.Route
	for _, route := range routes {
		if route.Kind > worst.Kind {
			worst = route
		}
	}
	summary := &walbridgev1.BucketRoute{Detail: worst.Finding.Detail, Remedy: worst.Finding.Remedy}
	switch {
	case worst.Kind == backends.RouteNotApplicable:
		return nil
	case worst.Kind == backends.RouteFree:
		summary.State = routeFree
	case worst.Kind == backends.RouteNAT && allowsNAT:
		summary.State = routeNATAllowed
	case worst.Kind == backends.RouteNAT:
		summary.State = routeNAT
	default:
		summary.State = routeUnverified
	}
	return summary
}

// publish replaces the summary, which may be nil. It logs and exports a change of the state.
func (m *bucketRouteMonitor) publish(summary *walbridgev1.BucketRoute) {
	previous := m.summary.Swap(summary)
	if summary.GetState() == previous.GetState() {
		return
	}
	m.setGauge(summary.GetState())
	if summary == nil {
		return
	}

	logger := m.logger.With("detail", summary.GetDetail())
	switch summary.GetState() {
	case routeFree:
		logger.Info("the route to the buckets is free of charge")
	case routeUnverified:
		logger.Warn("cannot verify that the route to the buckets is free; the reported savings may be wrong",
			"remedy", summary.GetRemedy())
	case routeNAT:
		logger.Error("the buckets are reached through a NAT gateway; the relay is suspended, and the backup continues",
			"remedy", summary.GetRemedy())
	case routeNATAllowed:
		logger.Warn("the buckets are reached through a NAT gateway; the relay runs because relay.allow_nat_route is true",
			"remedy", summary.GetRemedy())
	}
}

// setGauge sets the series of the current state to 1, and those of the other states to 0.
func (m *bucketRouteMonitor) setGauge(current walbridgev1.BucketRouteState) {
	for _, state := range []walbridgev1.BucketRouteState{routeChecking, routeFree, routeUnverified, routeNAT, routeNATAllowed} {
		value := 0.0
		if state == current {
			value = 1
		}
		m.gauge.WithLabelValues(stateLabel(state)).Set(value)
	}
}

// stateLabel returns a state's name in the metric, such as nat_allowed.
func stateLabel(state walbridgev1.BucketRouteState) string {
	return strings.ToLower(strings.TrimPrefix(state.String(), "BUCKET_ROUTE_STATE_"))
}
