package inlinepolicy

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/server/relay/cost"
)

const ms = time.Millisecond

var (
	express  = New(cost.Storage{Class: cost.Zonal}, 0, time.Hour)
	standard = New(cost.Storage{Class: cost.Regional}, 0, time.Hour)
	azure    = New(cost.Storage{Prices: cost.Prices{cost.CrossZone: {}}}, 0, time.Hour)
)

func TestInterval(t *testing.T) {
	typical := Latency{Write: 7 * ms, Round: 9 * ms}
	for _, c := range []struct {
		name    string
		policy  Policy
		latency Latency
		load    Load
		want    time.Duration
	}{
		{"idle", express, Latency{}, Load{}, 25 * ms},
		{"lower bound", express, typical, Load{20e6, 2, 2}, 10 * ms},
		{"fast storage uses the rest of the target", express, Latency{5 * ms, 9 * ms}, Load{20e6, 2, 2}, 12 * ms},
		{"slow storage", express, Latency{14 * ms, 15 * ms}, Load{20e6, 2, 2}, 10 * ms},
		{"expensive at a low rate", express, typical, Load{8e6, 2, 2}, 24 * ms},
		{"expensive with RF=2", express, typical, Load{20e6, 1, 1}, 18700 * time.Microsecond},
		{"expensive with many readers", express, typical, Load{30e6, 2, 60}, 15700 * time.Microsecond},
		{"an object fills first", standard, Latency{60 * ms, 60 * ms}, Load{30e6, 2, 2}, 104200 * time.Microsecond},
		{"cross-AZ traffic is free", azure, typical, Load{20e6, 2, 2}, 25 * ms},
	} {
		assert.InDelta(t, c.want, c.policy.Interval(c.latency, c.load), float64(ms/10), c.name)
	}
}

func TestScaledPolicyKeepsSizes(t *testing.T) {
	const factor = 5
	for _, p := range []Policy{express, standard} {
		scaled := p.Scaled(factor)
		for _, rate := range []float64{3e6, 10e6, 30e6, 200e6} {
			load, scaledLoad := Load{rate, 2, 2}, Load{rate / factor, 2, 2}
			assert.Equal(t, p.ObjectSize(load), scaled.ObjectSize(scaledLoad))
			assert.InEpsilon(t, factor*p.Interval(Latency{5 * ms, 6 * ms}, load),
				scaled.Interval(Latency{factor * 5 * ms, factor * 6 * ms}, scaledLoad), 1e-6)
		}
		assert.Equal(t, p.Coalescing(), scaled.Coalescing())
		assert.Equal(t, p.FetchBytes(), scaled.FetchBytes())
		assert.Equal(t, factor*p.Timeout(1e6), scaled.Timeout(1e6))
		assert.Equal(t, factor*p.HedgeDelay(7*ms, 1e6), scaled.HedgeDelay(factor*7*ms, 1e6))
		assert.Equal(t, factor*p.Withhold(), scaled.Withhold())
	}
}

func TestIsWorthStoring(t *testing.T) {
	for _, c := range []struct {
		name   string
		policy Policy
		upload Upload
		want   bool
	}{
		{"RF=3", express, Upload{52e3, 104e3, 1, 2, 1}, true},
		{"RF=3, too small", express, Upload{47e3, 94e3, 1, 2, 1}, false},
		{"RF=2 needs larger objects", express, Upload{90e3, 90e3, 1, 1, 1}, false},
		{"failed writes count", express, Upload{52e3, 104e3, 1.2, 2, 1.2}, false},
		{"S3 Standard needs larger objects", standard, Upload{128 << 10, 256 << 10, 1, 2, 1}, false},
		{"no followers", express, Upload{1e6, 0, 1, 0, 1}, false},
		{"cross-AZ traffic is free", azure, Upload{1e9, 2e9, 1, 2, 1}, false},
	} {
		assert.Equal(t, c.want, c.policy.IsWorthStoring(c.upload), c.name)
	}
}

func TestCanAffordHedge(t *testing.T) {
	marginal, large := Upload{52e3, 104e3, 1, 2, 1}, Upload{100e3, 200e3, 1, 2, 1}
	assert.False(t, express.CanAffordHedge(marginal, Load{1.5e6, 2, 2}))
	assert.True(t, express.CanAffordHedge(marginal, Load{express.MinRate(Load{Followers: 2}), 2, 2}))
	assert.True(t, express.CanAffordHedge(large, Load{}))
}

// The relay guide lists these rates.
func TestMinRate(t *testing.T) {
	assert.InDelta(t, 2.9e6, express.MinRate(Load{Followers: 2}), 0.05e6)
	assert.InDelta(t, 6.9e6, express.MinRate(Load{Followers: 1}), 0.05e6)
	assert.InDelta(t, 1.1e6, standard.MinRate(Load{Followers: 2}), 0.05e6)
	assert.InDelta(t, 2.1e6, standard.MinRate(Load{Followers: 1}), 0.05e6)
	gcp, err := cost.ListPrices().Cloud("gcp")
	require.NoError(t, err)
	rapid := New(cost.Storage{Class: cost.Zonal, Prices: gcp.Prices[cost.Zonal]}, 0, 5*time.Minute)
	assert.InDelta(t, 7.5e6, rapid.MinRate(Load{Followers: 2}), 0.05e6)
	assert.InDelta(t, 28e6, rapid.MinRate(Load{Followers: 1}), 0.5e6)
	assert.True(t, math.IsInf(azure.MinRate(Load{Followers: 2}), 1))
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
