package quorum

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const ms = time.Millisecond

var (
	dead  = faulty.Faults{Fail: 1}
	hangs = faulty.Faults{Hang: 1}
)

var (
	appendTo   = backendtest.Append[[]byte]
	mustAppend = backendtest.MustAppend[[]byte]
	mustClose  = backendtest.MustClose
	stored     = backendtest.Stored
)

func takes(d time.Duration) faulty.Faults { return faulty.Faults{Latency: faulty.Constant(d)} }

// cluster is a Bucket over zones with injected faults, and direct access to their content.
type cluster struct {
	*Bucket
	t        *testing.T
	real     []*mem.Bucket
	plans    []*faulty.Plan
	registry *prometheus.Registry
}

// newCluster returns a cluster of three zones in which every operation takes 5 ms.
func newCluster(t *testing.T, opts Options) *cluster {
	t.Helper()
	c := &cluster{t: t, registry: prometheus.NewRegistry()}
	opts.Registerer = c.registry
	var stores []backends.Bucket
	for i := range 3 {
		c.real = append(c.real, mem.New(mem.Options{}))
		c.plans = append(c.plans, faulty.NewPlan(uint64(i)))
		c.plans[i].Set(takes(5 * ms))
		stores = append(stores, faulty.Wrap(c.real[i], c.plans[i]))
	}
	c.Bucket = newTest(t, opts, stores...)
	return c
}

// inBubble runs f with a cluster in a synctest bubble, and closes it.
func inBubble(t *testing.T, opts Options, f func(t *testing.T, c *cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, opts)
		f(t, c)
		require.NoError(t, c.Close())
	})
}

// running runs Run until the end of the test.
func (c *cluster) running(t *testing.T) {
	done := make(chan error, 1)
	go func() { done <- c.Run(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, <-done) })
}

func (c *cluster) create(name string) backends.Writer {
	c.t.Helper()
	return backendtest.MustCreate(c.t, c, name)
}

func (c *cluster) put(name string, p []byte) {
	c.t.Helper()
	backendtest.Put(c.t, c, name, p)
}

// setAll sets the faults of all zones.
func (c *cluster) setAll(f faulty.Faults, ops ...faulty.Op) {
	for _, plan := range c.plans {
		plan.Set(f, ops...)
	}
}

// breakZone starts an outage of zone i, and writes n objects so that it is detected.
func (c *cluster) breakZone(i, n int) {
	c.plans[i].Outage(dead)
	for j := range n {
		c.put(fmt.Sprintf("dead/%d", j), frame(j))
	}
}

// wantDown checks whether zone i is down, in which case it must have an error, and returns its status.
func (c *cluster) wantDown(i int, down bool) ZoneStatus {
	c.t.Helper()
	s := c.Status().Zones[i]
	require.Equal(c.t, down, s.Down, "%+v", s)
	require.False(c.t, down && s.LastError == nil, "%+v", s)
	return s
}

// frame returns the n-th frame of a test.
func frame(n int) []byte { return fmt.Appendf(nil, "frame %d;", n) }

// wantStored checks which frames zone i has; none means that the object is missing.
func (c *cluster) wantStored(i int, name string, frames ...int) {
	c.t.Helper()
	var want []byte
	for _, n := range frames {
		want = append(want, frame(n)...)
	}
	require.Equal(c.t, string(want), string(stored(c.t, c.real[i], name)), "%s in zone %d", name, i)
}

func (c *cluster) zoneStatus(name string) ZoneStatus {
	return c.zones[slices.IndexFunc(c.zones, func(z *zone) bool { return z.name == name })].status()
}

func (c *cluster) metric(name string, labels ...string) float64 {
	c.t.Helper()
	return metric(c.t, c.registry, name, labels...)
}

// metric returns the sum of a metric over all label sets that include labels.
func metric(t *testing.T, registry *prometheus.Registry, name string, labels ...string) float64 {
	t.Helper()
	families, err := registry.Gather()
	require.NoError(t, err)
	sum, found := 0.0, false
	for _, family := range families {
		if family.GetName() != "walbridge_quorum_"+name {
			continue
		}
		for _, m := range family.GetMetric() {
			values := make(map[string]bool)
			for _, l := range m.GetLabel() {
				values[l.GetValue()] = true
			}
			if slices.ContainsFunc(labels, func(label string) bool { return !values[label] }) {
				continue
			}
			sum, found = sum+m.GetCounter().GetValue()+m.GetGauge().GetValue(), true
		}
	}
	require.True(t, found, "no metric %s %q", name, labels)
	return sum
}

func (c *cluster) wantMetric(want float64, name string, labels ...string) {
	c.t.Helper()
	require.Equal(c.t, want, c.metric(name, labels...), "%s %q", name, labels)
}

// took checks that f takes exactly want.
func took(t *testing.T, want time.Duration, f func()) {
	t.Helper()
	start := time.Now()
	f()
	require.Equal(t, want, time.Since(start))
}

// wantUnknownOutcome checks that err wraps neither a sentinel nor the error of a context.
func wantUnknownOutcome(t *testing.T, err error) {
	t.Helper()
	backendtest.WantError(t, err, backendtest.ErrUnknown)
	require.NotErrorIs(t, err, context.DeadlineExceeded)
	require.NotErrorIs(t, err, context.Canceled)
}
