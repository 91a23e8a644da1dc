package costmodel

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/server/cost"
)

const ms = time.Millisecond

var (
	express  = New(cost.Storage{Class: cost.Zonal}, 0, time.Hour)
	standard = New(cost.Storage{Class: cost.Regional}, 0, time.Hour)
	azure    = New(cost.Storage{Prices: cost.Prices{cost.CrossZone: {}}}, 0, time.Hour)
)

// loadOf returns a load with 16 KB batches and followers in other zones, each of which has some brokers.
func loadOf(rate float64, zones, brokers int) Load {
	f := Flow{Rate: rate, Partitions: 333 * brokers, Followers: map[int32]int{}}
	for id := range int32(zones * brokers) {
		f.Followers[id] = 333
	}
	return NewLoad([]Flow{f}, 1)
}

func TestPlan(t *testing.T) {
	typical, smallBatches := Latency{Write: 7 * ms, Round: 9 * ms}, loadOf(30e6, 2, 30)
	smallBatches.batchesPerByte *= 8
	for _, c := range []struct {
		name      string
		policy    Policy
		latency   Latency
		load      Load
		interval  time.Duration
		perReader bool
	}{
		{"idle", express, Latency{}, Load{}, 25 * ms, false},
		{"lower bound", express, typical, loadOf(20e6, 2, 1), 10 * ms, false},
		{"fast storage uses the rest of the target", express, Latency{5 * ms, 9 * ms}, loadOf(20e6, 2, 1), 12 * ms, false},
		{"slow storage", express, Latency{14 * ms, 15 * ms}, loadOf(20e6, 2, 1), 10 * ms, false},
		{"expensive at a low rate", express, typical, loadOf(8e6, 2, 1), 25 * ms, false},
		{"expensive with RF=2", express, typical, loadOf(20e6, 1, 1), 19 * ms, false},
		{"expensive with many readers", express, typical, loadOf(30e6, 2, 30), 13 * ms, false},
		{"many readers of small batches", express, typical, smallBatches, 25 * ms, true},
		{"an object fills first", standard, Latency{60 * ms, 60 * ms}, loadOf(30e6, 2, 1), 104 * ms, false},
		{"cross-AZ traffic is free", azure, typical, loadOf(20e6, 2, 1), 25 * ms, false},
	} {
		plan := c.policy.Plan(c.latency, c.load)
		assert.InEpsilon(t, c.interval, plan.Interval, 0.05, c.name)
		assert.Equal(t, c.perReader, plan.PerReader, c.name)
	}
}

func TestScaledPolicyKeepsSizes(t *testing.T) {
	const factor = 5
	for _, p := range []Policy{express, standard} {
		scaled := p.Scaled(factor)
		for _, rate := range []float64{3e6, 10e6, 30e6, 200e6} {
			plan := p.Plan(Latency{5 * ms, 6 * ms}, loadOf(rate, 2, 4))
			slow := scaled.Plan(Latency{factor * 5 * ms, factor * 6 * ms}, loadOf(rate/factor, 2, 4))
			assert.InEpsilon(t, plan.ObjectSize, slow.ObjectSize, 1e-4)
			assert.InEpsilon(t, factor*plan.Interval, slow.Interval, 1e-4)
		}
		assert.Equal(t, p.Coalescing(), scaled.Coalescing())
		assert.Equal(t, factor*p.Timeout(1e6), scaled.Timeout(1e6))
		assert.Equal(t, factor*p.HedgeDelay(7*ms, 1e6), scaled.HedgeDelay(factor*7*ms, 1e6))
		assert.Equal(t, factor*p.Withhold(), scaled.Withhold())
	}
}

func upload(bytes, followers, attempts float64) Upload {
	return Upload{Bytes: bytes, Fetched: bytes * followers, Writes: attempts, Reads: followers, Attempts: attempts}
}

func TestIsWorthStoring(t *testing.T) {
	tiny := upload(52e3, 2, 1)
	tiny.Sections, tiny.Pointers = 250, 500
	for _, c := range []struct {
		name   string
		policy Policy
		upload Upload
		want   bool
	}{
		{"RF=3", express, upload(52e3, 2, 1), true},
		{"RF=3, too small", express, upload(45e3, 2, 1), false},
		{"RF=2 needs larger objects", express, upload(90e3, 1, 1), false},
		{"failed writes count", express, upload(52e3, 2, 1.2), false},
		{"pointers count", express, tiny, false},
		{"S3 Standard needs larger objects", standard, upload(128<<10, 2, 1), false},
		{"no followers", express, upload(1e6, 0, 1), false},
		{"cross-AZ traffic is free", azure, upload(1e9, 2, 1), false},
	} {
		assert.Equal(t, c.want, c.policy.IsWorthStoring(c.upload), c.name)
	}
	assert.False(t, express.CanAffordHedge(upload(52e3, 2, 1)))
	assert.True(t, express.CanAffordHedge(upload(100e3, 2, 1)))
}

// The sizing guide lists these rates.
func TestMinRate(t *testing.T) {
	assert.InDelta(t, 2.7e6, express.MinRate(loadOf(1, 2, 1)), 0.1e6)
	assert.InDelta(t, 6.5e6, express.MinRate(loadOf(1, 1, 1)), 0.1e6)
	assert.InDelta(t, 2.1e6, standard.MinRate(loadOf(1, 1, 1)), 0.1e6)
	gcp, err := cost.ListPrices().Cloud("gcp")
	require.NoError(t, err)
	rapid := New(cost.Storage{Class: cost.Zonal, Prices: gcp.Prices[cost.Zonal]}, 0, 5*time.Minute)
	assert.InDelta(t, 4.2e6, rapid.MinRate(loadOf(1, 2, 1)), 0.1e6)
	assert.True(t, math.IsInf(azure.MinRate(loadOf(1, 2, 1)), 1))
}

func TestSizing(t *testing.T) {
	for _, c := range []struct {
		policy  Policy
		rate    float64
		brokers int // per zone
		want    string
	}{
		{express, 30e6, 30, ""},
		{express, 20e6, 1, ""},
		{express, 30e6, 1, "set num.replica.fetchers=4"},
		{express, 30e6, 50, "while another bucket is down"},
		{express, 200e6, 30, "times the bucket's default limit"},
		{express, 300e6, 1, "multiply num.replica.fetchers by 2"},
		{standard, 30e6, 100, ""},
		{standard, 100e6, 4, "raise relay.buffer_size to 191MiB"},
	} {
		plan := c.policy.Plan(Latency{Write: c.policy.Target / 3, Round: c.policy.Target / 3}, loadOf(c.rate, 2, c.brokers))
		warnings := c.policy.Sizing([][]Plan{{}, slices.Repeat([]Plan{plan}, c.brokers)}, DefaultBufferSize).Warnings
		assert.Contains(t, strings.Join(warnings, ""), c.want)
		assert.Equal(t, c.want == "", len(warnings) == 0, "%v", warnings)
	}
}

func TestHedgeBudget(t *testing.T) {
	var b HedgeBudget
	hedged := 0
	for range 1000 {
		var ok bool
		if b, ok = b.Earn().Spend(); ok {
			hedged++
		}
	}
	assert.InDelta(t, 110, hedged, 1)
}

func TestMedianIgnoresOutliers(t *testing.T) {
	m := Median(0).Observe(time.Second)
	for i := range 500 {
		m = m.Observe([]time.Duration{5 * ms, 6 * ms, time.Minute}[i%3])
	}
	assert.InDelta(t, 6*ms, time.Duration(m), float64(ms/2))
}
