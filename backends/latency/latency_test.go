package latency_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/latency"
)

func TestSample(t *testing.T) {
	r, samples := rand.New(rand.NewPCG(1, 1)), make([]time.Duration, 20_000)
	for i := range samples {
		samples[i] = latency.Standard.Put.Sample(r, 2e6)
	}
	slices.Sort(samples)
	require.Equal(t, 50*time.Millisecond, latency.Standard.Put.Median(2e6))
	require.InEpsilon(t, 50*time.Millisecond, samples[len(samples)/2], 0.05)
	require.InEpsilon(t, 220*time.Millisecond, samples[len(samples)*99/100], 0.1)
	require.Equal(t, time.Second, latency.Model{Base: time.Second}.Sample(nil, 1e6))
	require.Zero(t, latency.Model{}.Sample(nil, 1e6))
}
